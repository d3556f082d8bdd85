package attestation

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/delivery/breaker"
	"github.com/triflow/triflow/pkg/otlp"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

const (
	crash    = ingestionv1.FaultClass_FAULT_CLASS_CRASH
	response = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE
)

// newTestAttestor returns an Attestor that trusts instance b and is not running.
func newTestAttestor(t *testing.T) *Attestor {
	b, err := receipt.NewSigner("b", bytes.Repeat([]byte("b"), 32))
	require.NoError(t, err)
	ring, err := receipt.NewKeyring(map[string]string{"b": b.PublicKey()})
	require.NoError(t, err)
	return &Attestor{
		deps:  Deps{Now: time.Now, Faults: fault.NewRegistry(10, nil)},
		store: receipt.NewStore(nil, ring, 10),
		queue: make(chan signRequest, 1),
	}
}

func TestCompareFailsWhenDisabled(t *testing.T) {
	_, err := (&server{}).Compare(t.Context(), &ingestionv1.CompareRequest{})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}

// fakePeer returns a fixed response.
type fakePeer struct {
	out *ingestionv1.CompareResponse
	err error
}

func (p fakePeer) Compare(context.Context, *ingestionv1.CompareRequest, ...grpc.CallOption) (*ingestionv1.CompareResponse, error) {
	return p.out, p.err
}

func TestPeerErrorsAreReported(t *testing.T) {
	forged := ingesttest.SignReceipt(t, "b", "x", 1, "lie").Proto()
	for name, test := range map[string]struct {
		peer       fakePeer
		class      ingestionv1.FaultClass
		kind, text string
		lost, left int
	}{
		"rejects":        {fakePeer{err: status.Error(codes.PermissionDenied, "not known")}, response, "rejected", "not known", 1, 0},
		"unimplemented":  {fakePeer{err: status.Error(codes.Unimplemented, "unknown service")}, response, "rejected", "unknown service", 1, 0},
		"unreachable":    {fakePeer{err: errors.New("no route")}, crash, "unreachable", "no route", 0, 1},
		"forged receipt": {fakePeer{out: &ingestionv1.CompareResponse{Conflicts: []*ingestionv1.Receipt{forged}}}, response, "validation", "signature", 0, 0},
		"too many receipts": {
			fakePeer{out: &ingestionv1.CompareResponse{Conflicts: []*ingestionv1.Receipt{forged, forged}}},
			response, "validation",
			"more receipts than were sent", 0, 0,
		},
		"malformed receipt": {fakePeer{out: &ingestionv1.CompareResponse{Conflicts: make([]*ingestionv1.Receipt, 1)}}, response, "validation", "instance name must be", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			a := newTestAttestor(t)
			fake := &peerClient{attestor: a, name: "b", client: test.peer, breaker: breaker.New(breaker.Settings{FailureThreshold: 1})}
			fake.enqueue(ingesttest.SignReceipt(t, "a", "a", 1, "x"))
			require.Equal(t, test.peer.err == nil, fake.send(t.Context()))
			found, _, err := a.deps.Faults.List(fault.Query{Class: test.class, Limit: 10})
			require.NoError(t, err)
			require.Len(t, found, 1)
			require.Equal(t, []string{test.kind, "b"}, []string{found[0].Kind, found[0].Subject})
			require.Contains(t, found[0].Text, test.text)
			require.EqualValues(t, test.lost, fake.lost.Load())
			require.Len(t, fake.pending, test.left)
			require.False(t, fake.send(t.Context()), "the queue is empty or the breaker is open")
			require.Len(t, fake.pending, test.left)
		})
	}
}

func TestPeerQueueDropsOldest(t *testing.T) {
	p := &peerClient{}
	r := ingesttest.SignReceipt(t, "a", "a", 1, "x")
	for n := range uint64(maxPending + 1) {
		r.Sequence = n
		p.enqueue(r)
	}
	require.EqualValues(t, maxReceiptsPerCall, p.lost.Load())
	require.Len(t, p.pending, maxPending-maxReceiptsPerCall+1)
	batch := p.dequeue()
	require.Len(t, batch, maxReceiptsPerCall)
	require.EqualValues(t, maxReceiptsPerCall, batch[0].Sequence)

	for n := range uint64(maxReceiptsPerCall) {
		r.Sequence = maxPending + 1 + n
		p.enqueue(r)
	}
	p.requeue(batch)
	require.Len(t, p.pending, maxPending)
	require.EqualValues(t, maxReceiptsPerCall+1, p.lost.Load())
	require.EqualValues(t, maxReceiptsPerCall+1, p.pending[0].Sequence, "the oldest receipt was dropped")
}

func TestBackoff(t *testing.T) {
	require.Equal(t, baseBackoff/10, backoff(1, 0), "the delay has a lower bound")
	require.Equal(t, baseBackoff/2, backoff(1, 0.5))
	require.Equal(t, 4*baseBackoff, backoff(4, 0.5))
	require.Equal(t, maxBackoff/2, backoff(1000, 0.5))
}

func TestOnlyCompleteBatchesAreSigned(t *testing.T) {
	cut := ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))[:1]
	joined := append(ingesttest.SequencedSpans(1, ingesttest.Span(1)), ingesttest.Span(2))
	for name, test := range map[string]struct {
		body []byte
		want uint64
	}{
		"no sequence numbers": {ingesttest.Request(t, ingesttest.Span(1)), 0},
		"split":               {ingesttest.Request(t, cut...), 1},
		"merged":              {ingesttest.Request(t, joined...), 1},
		"all rejected":        {ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(0))...), 0},
	} {
		t.Run(name, func(t *testing.T) {
			a := newTestAttestor(t)
			var r otlp.Request
			require.NoError(t, r.Scan(otlp.SignalTraces, test.body, nil))
			a.Offer("default", &r, new(buffer.Pool).Adopt(test.body))
			require.Equal(t, test.want, a.skipped.Load())
			require.Empty(t, a.queue)
			require.Zero(t, a.signed.Load())
		})
	}
}

func TestSigningQueueIsBounded(t *testing.T) {
	bufs := &buffer.Pool{}
	n := &Attestor{queue: make(chan signRequest, 2)}
	var r otlp.Request
	body := ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1))...)
	require.NoError(t, r.Scan(otlp.SignalTraces, body, nil))

	retained := func(size int) bool {
		freed := false
		bufs.OnFree = func([]byte) { freed = true }
		b := bufs.Get(size)
		b.Bytes = append(b.Bytes, body...)
		n.Offer("default", &r, b)
		b.Release()
		return !freed
	}
	require.True(t, retained(1))
	require.False(t, retained(maxQueuedBytes+1), "byte limit")
	require.True(t, retained(1))
	require.False(t, retained(1), "length limit")
	require.EqualValues(t, 2, n.dropped.Load())
	require.EqualValues(t, 2*cap(bufs.Get(1).Bytes), n.queuedBytes.Load())
	n.Offer("default", &r, nil)
	require.EqualValues(t, 1, n.skipped.Load(), "transcoded requests are not signed")
}

func TestParseStream(t *testing.T) {
	for stream, want := range map[string][3]string{
		"acme/cart/" + ingesttest.SDKStream:      {"acme", "cart", ingesttest.SDKStream},
		"acme/shop/cart/" + ingesttest.SDKStream: {"acme", "shop/cart", ingesttest.SDKStream},
		"short":                                  {"short", "", ""},
		"":                                       {"", "", ""},
	} {
		tenant, service, id := parseStream(stream)
		require.Equal(t, want, [3]string{tenant, service, id}, stream)
	}
}

func BenchmarkOffer(b *testing.B) {
	var r otlp.Request
	spans := ingesttest.SequencedSpans(1, ingesttest.Span(1))
	body := ingesttest.Request(b, spans...)
	require.NoError(b, r.Scan(otlp.SignalTraces, body, nil))
	buf := (&buffer.Pool{}).Get(len(body))
	for name, n := range map[string]*Attestor{"without peers": nil, "with peers": {queue: make(chan signRequest, 1)}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()

			for b.Loop() {
				n.Offer("default", &r, buf)
				if n != nil {
					q := <-n.queue
					q.buffer.Release()
					n.queuedBytes.Store(0)
				}
			}
		})
	}
}
