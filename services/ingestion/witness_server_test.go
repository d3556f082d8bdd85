package ingestion

import (
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/delivery/breaker"
	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// signReceipt signs a receipt with the key derived from seed.
func signReceipt(t testing.TB, instance, seed string, number uint64, contents string) receipt.Receipt {
	s, err := receipt.NewSigner(instance, []byte(strings.Repeat(seed, 32)))
	require.NoError(t, err)
	b := receipt.Batch{Stream: "default/cart/" + sdkStream, Sequence: number, Signal: handoffv1.Signal_SIGNAL_TRACES}
	r, _, err := receipt.NewStore(s, receipt.Keyring{}, 1).Sign(time.Now(), b, sha256.Sum256([]byte(contents)))
	require.NoError(t, err)
	return r
}

func TestInvalidReceiptsAreRejected(t *testing.T) {
	all := startInstances(t, "a", "b")
	forged, unknown := signReceipt(t, "b", "x", 1, "lie").Proto(), signReceipt(t, "unknown", "x", 1, "lie").Proto()
	many := make([]*ingestionv1.Receipt, 1001)
	for name, test := range map[string]struct {
		receipts []*ingestionv1.Receipt
		code     codes.Code
		text     string
	}{
		"forged":   {[]*ingestionv1.Receipt{forged}, codes.PermissionDenied, `receipts[0]: receipt of "b" for batch 1 of "default/cart/` + sdkStream + `": invalid signature`},
		"unknown":  {[]*ingestionv1.Receipt{unknown}, codes.PermissionDenied, `receipts[0]: receipt of "unknown": unknown instance`},
		"too many": {many, codes.InvalidArgument, "must have at most 1000 entries, got 1001"},
		"empty":    {many[:1], codes.InvalidArgument, "receipts[0]: instance name must be 1 to 128 bytes, got 0"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := all["a"].client.Compare(t.Context(), &ingestionv1.CompareRequest{Receipts: test.receipts})
			require.Equal(t, test.code, status.Code(err))
			require.ErrorContains(t, err, test.text)
		})
	}
	found := all["a"].faults(t, byzantine)
	require.Len(t, found, 1, "unknown instances are not reported as faults")
	require.Equal(t, []string{"refused", "b"}, []string{found[0].GetKind(), found[0].GetSubject()})
	require.Contains(t, found[0].GetText(), "sent by 127.0.0.1")
	require.EqualValues(t, 2, all["a"].counterSum(t, "triflow.ingestion.attestation.rejected"))
	out, err := all["a"].client.Compare(t.Context(), &ingestionv1.CompareRequest{})
	require.NoError(t, err)
	require.Empty(t, out.GetContradictions())
}

func TestCompareFailsWhenDisabled(t *testing.T) {
	r := start(t, smallConfig(), t.TempDir(), newSink())
	_, err := (&witnessServer{s: r.Service}).Compare(t.Context(), &ingestionv1.CompareRequest{})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}

func TestContradictionReachesBothInstances(t *testing.T) {
	all := startInstances(t, "a", "b")
	_, err := all["a"].Export(t, request(t, numberedSpans(7, span(1))...))
	require.NoError(t, err)
	exchanged := func() bool { return all["a"].receiptCount(t, "collector/a", "collector/b") == 1 }
	require.Eventually(t, exchanged, 20*time.Second, 5*time.Millisecond)
	_, err = all["b"].Export(t, request(t, numberedSpans(7, span(2))...))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(all["a"].faults(t, byzantine)) == 1 }, 20*time.Second, 5*time.Millisecond)
	require.Len(t, all["b"].faults(t, byzantine), 1)
}

// fakePeer returns a fixed response.
type fakePeer struct {
	out *ingestionv1.CompareResponse
	err error
}

func (a fakePeer) Compare(context.Context, *ingestionv1.CompareRequest, ...grpc.CallOption) (*ingestionv1.CompareResponse, error) {
	return a.out, a.err
}

func TestPeerErrorsAreReported(t *testing.T) {
	forged := signReceipt(t, "b", "x", 1, "lie").Proto()
	for name, test := range map[string]struct {
		answer     fakePeer
		class      ingestionv1.FaultClass
		kind, text string
		lost, left int
	}{
		"rejects":        {fakePeer{err: status.Error(codes.PermissionDenied, "not known")}, response, "refused", "not known", 1, 0},
		"unimplemented":  {fakePeer{err: status.Error(codes.Unimplemented, "unknown service")}, response, "refused", "unknown service", 1, 0},
		"unreachable":    {fakePeer{err: errors.New("no route")}, crash, "unreachable", "no route", 0, 1},
		"forged receipt": {fakePeer{out: &ingestionv1.CompareResponse{Contradictions: []*ingestionv1.Receipt{forged}}}, response, "validation", "signature", 0, 0},
		"too many receipts": {
			fakePeer{out: &ingestionv1.CompareResponse{Contradictions: []*ingestionv1.Receipt{forged, forged}}},
			response, "validation",
			"more receipts than were sent", 0, 0,
		},
		"malformed receipt": {fakePeer{out: &ingestionv1.CompareResponse{Contradictions: make([]*ingestionv1.Receipt, 1)}}, response, "validation", "instance name must be", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := startInstances(t, "a", "b")["a"]
			p := s.attestor.peers["b"]
			fake := &peerClient{attestor: s.attestor, name: "b", client: test.answer, breaker: breaker.New(breaker.Settings{Failures: 1})}
			fake.enqueue(signReceipt(t, "a", "a", 1, "x"))
			require.Equal(t, test.answer.err == nil, fake.send(t.Context()))
			found := s.faults(t, test.class)
			require.Len(t, found, 1)
			require.Equal(t, []string{test.kind, p.name}, []string{found[0].GetKind(), found[0].GetSubject()})
			require.Contains(t, found[0].GetText(), test.text)
			require.EqualValues(t, test.lost, fake.lost.Load())
			require.Len(t, fake.pending, test.left)
			require.False(t, fake.send(t.Context()), "the queue is empty or the breaker is open")
			require.Len(t, fake.pending, test.left)
		})
	}
}

func TestPeerQueueDropsOldest(t *testing.T) {
	p := &peerClient{}
	r := signReceipt(t, "a", "a", 1, "x")
	for n := range uint64(maxPending + 1) {
		r.Sequence = n
		p.enqueue(r)
	}
	require.EqualValues(t, maxReceiptsPerCall, p.lost.Load())
	require.Len(t, p.pending, maxPending-maxReceiptsPerCall+1)
	some := p.dequeue()
	require.Len(t, some, maxReceiptsPerCall)
	require.EqualValues(t, maxReceiptsPerCall, some[0].Sequence)
	for n := range uint64(maxReceiptsPerCall) {
		r.Sequence = maxPending + 1 + n
		p.enqueue(r)
	}
	p.requeue(some)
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
	cut := numberedSpans(1, span(1), span(2))[:1]
	joined := append(numberedSpans(1, span(1)), span(2))
	for name, test := range map[string]struct {
		body []byte
		want uint64
	}{
		"no sequence numbers": {request(t, span(1)), 0},
		"split":               {request(t, cut...), 1},
		"merged":              {request(t, joined...), 1},
		"all rejected":        {request(t, numberedSpans(1, span(0))...), 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := startInstances(t, "a", "b")["a"]
			_, err := s.Export(t, test.body)
			require.NoError(t, err)
			require.Equal(t, test.want, s.attestor.skipped.Load())
			require.Empty(t, s.attestor.queue)
			require.Zero(t, s.attestor.signed.Load())
		})
	}
}

func TestSigningQueueIsBounded(t *testing.T) {
	bufs := &buffers{MaxIdleBytes: 1 << 20}
	n := &notary{queue: make(chan signRequest, 2)}
	var r otlp.Request
	body := request(t, numberedSpans(1, span(1))...)
	require.NoError(t, r.Scan(otlp.SignalTraces, body, nil))
	offer := func(size int) *buffer {
		b := bufs.Get(size)
		b.Bytes = append(b.Bytes, body...)
		n.Offer("default", &r, b, otlpProtobuf)
		return b
	}
	require.EqualValues(t, 2, offer(1).refs.Load())
	require.EqualValues(t, 1, offer(maxQueuedBytes+1).refs.Load(), "byte limit")
	require.EqualValues(t, 2, offer(1).refs.Load())
	require.EqualValues(t, 1, offer(1).refs.Load(), "length limit")
	require.EqualValues(t, 2, n.dropped.Load())
	require.EqualValues(t, 2<<minClass, n.queuedBytes.Load())
	n.Offer("default", &r, bufs.Get(1), otlpJSON)
	require.EqualValues(t, 1, n.skipped.Load(), "transcoded requests are not signed")
}

func TestParseStream(t *testing.T) {
	for stream, want := range map[string][3]string{
		"acme/cart/" + sdkStream:      {"acme", "cart", sdkStream},
		"acme/shop/cart/" + sdkStream: {"acme", "shop/cart", sdkStream},
		"short":                       {"short", "", ""},
		"":                            {"", "", ""},
	} {
		tenant, service, id := parseStream(stream)
		require.Equal(t, want, [3]string{tenant, service, id}, stream)
	}
}

func BenchmarkOffer(b *testing.B) {
	var r otlp.Request
	spans := numberedSpans(1, span(1))
	body := request(b, spans...)
	require.NoError(b, r.Scan(otlp.SignalTraces, body, nil))
	buf := (&buffers{MaxIdleBytes: 1 << 20}).Get(len(body))
	for name, n := range map[string]*notary{"without peers": nil, "with peers": {queue: make(chan signRequest, 1)}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				n.Offer("default", &r, buf, otlpProtobuf)
				if n != nil {
					q := <-n.queue
					q.buffer.Release()
					n.queuedBytes.Store(0)
				}
			}
		})
	}
}
