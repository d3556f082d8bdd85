package assembly

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tail"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// tailClient reads a live tail.
type tailClient struct {
	t *testing.T
	grpc.ServerStreamingClient[assemblyv1.TailSpansResponse]
}

// openTail calls TailSpans on the first replica.
func (cl *cluster) openTail(t *testing.T, spans *assemblyv1.SearchTracesRequest) tailClient {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)

	stream, err := assemblyv1.NewAssemblyServiceClient(cl.conns[cl.nodes[0].node]).TailSpans(ctx, &assemblyv1.TailSpansRequest{Spans: spans})
	require.NoError(t, err)
	return tailClient{t, stream}
}

// awaitMissing reads until exactly the given replicas are missing.
func (c tailClient) awaitMissing(addresses ...string) {
	for {
		resp, err := c.Recv()
		require.NoError(c.t, err)
		if fmt.Sprint(resp.GetMissingReplicas()) == fmt.Sprint(addresses) {
			return
		}
	}
}

// read reads until at least n spans have been received or dropped.
func (c tailClient) read(n int) (names []string, dropped int) {
	for len(names)+dropped < n {
		resp, err := c.Recv()
		require.NoError(c.t, err)

		dropped += int(resp.GetDropped())
		for _, s := range resp.GetSpans() {
			names = append(names, s.GetName())
		}
	}
	return names, dropped
}

// namedSpans returns n spans of one trace.
func namedSpans(trace uint64, name string, n int) *tracev1.ResourceSpans {
	var spans []*tracev1.Span
	for i := range n {
		spans = append(spans, NewSpan(trace, uint64(i+1), 0, name, KindServer, 0, 1))
	}
	return ServiceSpans("front", spans...)
}

func (h *harness) subscribe(tenant string) *tail.Subscription {
	queue, err := h.tails.Subscribe(tracestore.Query{Tenant: tenant})
	require.NoError(h.t, err)
	return queue
}

func (h *harness) take(queue *tail.Subscription) ([]*assemblyv1.SpanSummary, uint64) {
	spans, dropped, err := queue.Take()
	require.NoError(h.t, err)
	return spans, dropped
}

func TestTailAppliesConditionsToSingleSpans(t *testing.T) {
	type request = assemblyv1.SearchTracesRequest
	tests := []struct {
		spans *request
		want  []string
	}{
		{spans: nil, want: []string{"GET /", "call cart", "cart.get", "SELECT"}},
		{spans: &request{Service: "cart"}, want: []string{"cart.get", "SELECT"}},
		{spans: &request{Operation: "call cart"}, want: []string{"call cart"}},
		{spans: &request{Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR}, want: []string{"cart.get"}},
		{spans: &request{MinDuration: durationpb.New(70 * time.Millisecond)}, want: []string{"GET /", "call cart"}},
		{spans: &request{Attribute: []string{"server.address=orders"}}, want: []string{"SELECT"}},
		{spans: &request{Query: "duration<60ms kind=client"}, want: []string{"SELECT"}},
		{spans: &request{Query: "service!=cart"}, want: []string{"GET /", "call cart"}},
		{spans: &request{Query: "service=cart status=ok"}, want: []string{"SELECT"}},
		{spans: &request{Query: "timeout"}, want: []string{"cart.get"}},
	}

	for _, test := range tests {
		t.Run(test.spans.String(), func(t *testing.T) {
			cl := newCluster(t, 1)
			defer cl.close()

			stream := cl.openTail(t, test.spans)
			stream.awaitMissing()

			trace := unwanted(ShopTrace(1)...)
			WithError(trace[1].GetScopeSpans()[0].GetSpans()[0], "timeout")
			cl.nodes[0].push(1, trace...)

			names, _ := stream.read(1) // the spans of a batch are in one response
			require.Equal(t, test.want, names)
		})
	}
}

func TestTailRejectsInvalidConditions(t *testing.T) {
	cl := newCluster(t, 1)
	defer cl.close()

	for query, want := range map[string]string{
		"duration>5":                          "spans.query",
		"root.service=front":                  "root span",
		"NOT root.operation=GET*":             "root span",
		"status=error OR root.operation=cart": "root span",
	} {
		_, err := cl.openTail(t, &assemblyv1.SearchTracesRequest{Query: query}).Recv()
		require.Equal(t, codes.InvalidArgument, status.Code(err), query)
		require.ErrorContains(t, err, want)
	}
}

func TestTailMergesReplicas(t *testing.T) {
	cl := newCluster(t, 3)
	defer cl.close()

	late := cl.nodes[2].node
	cl.conns[late].set(true, false)
	stream := cl.openTail(t, nil)
	stream.awaitMissing(late)

	cl.conns[late].set(false, false)
	stream.awaitMissing()

	for i, h := range cl.nodes {
		h.push(1, namedSpans(uint64(i+1), h.node, 1))
	}

	names, _ := stream.read(len(cl.nodes))
	require.ElementsMatch(t, cl.addresses, names)

	// Spans that a peer drops are reported too.
	cl.nodes[1].push(2, namedSpans(4, "burst", tail.MaxQueueSpans+7))
	names, dropped := stream.read(tail.MaxQueueSpans + 7)
	require.Len(t, names, tail.MaxQueueSpans)
	require.Equal(t, 7, dropped)

	cl.nodes[2].tails.Close()
	stream.awaitMissing(late)

	cl.setMembers(cl.addresses[:2])
	stream.awaitMissing()

	cl.nodes[0].tails.Close()

	_, err := stream.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestTailOmitsOtherTenantsAndReplays(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	queue := h.subscribe("acme")
	now := h.clock.read()
	batches := []struct {
		name string
		handoff.Batch
	}{
		{name: "other tenant", Batch: handoff.Batch{Position: 1, ReceiveTime: now}},
		{name: "backlog", Batch: handoff.Batch{Position: 2, Tenant: "acme", ReceiveTime: now.Add(-time.Second)}},
		{name: "failover", Batch: handoff.Batch{Position: 3, Tenant: "acme", ReceiveTime: now, Progress: handoff.Progress{Counted: true}}},
		{name: "live", Batch: handoff.Batch{Position: 4, Tenant: "acme", ReceiveTime: now}},
		{name: "retry", Batch: handoff.Batch{Position: 4, Tenant: "acme", ReceiveTime: now}},
	}
	for _, b := range batches {
		b.Sender = "ingestion-1"
		b.Signal = handoffv1.Signal_SIGNAL_TRACES
		b.Items = 1
		b.Payload = EncodeRequest(t, namedSpans(b.Position, b.name, 1))
		b.Done = func() {}
		require.NoError(t, h.Push(t.Context(), b.Batch))
	}

	spans, _ := h.take(queue)
	require.Len(t, spans, 1)
	require.Equal(t, "live", spans[0].GetName())
}

func TestTailQueueIsBoundedInBytes(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	const total = 200
	large := namedSpans(1, "large", total)

	for _, s := range large.GetScopeSpans()[0].GetSpans() {
		for i := range 40 {
			WithAttrs(s, StringAttr(fmt.Sprint("key", i), strings.Repeat("€", 100)))
		}
	}

	queue := h.subscribe(tenant.Default)
	h.push(1, large)
	spans, dropped := h.take(queue)
	require.Positive(t, dropped)
	require.Equal(t, total, len(spans)+int(dropped))
	require.Less(t, proto.Size(&assemblyv1.TailSpansResponse{Spans: spans[1:]}), tail.MaxQueueBytes+1000)
	require.Len(t, spans[0].GetAttributes(), 32)
	require.Equal(t, strings.Repeat("€", 85), spans[0].GetAttributes()["key0"])

	h.push(2, namedSpans(2, "next", 1))
	spans, dropped = h.take(queue)
	require.Len(t, spans, 1)
	require.Zero(t, dropped)
}

func TestTailsAreLimited(t *testing.T) {
	cl := newCluster(t, 1)
	defer cl.close()

	h := cl.nodes[0]
	var last *tail.Subscription
	for range tail.MaxPerTenant {
		last = h.subscribe(tenant.Default)
	}

	_, err := cl.openTail(t, nil).Recv()
	require.Equal(t, codes.ResourceExhausted, status.Code(err))

	for i := range tail.MaxTotal - tail.MaxPerTenant {
		h.subscribe(fmt.Sprint("tenant-", i))
	}

	_, err = h.tails.Subscribe(tracestore.Query{Tenant: "acme"})
	require.ErrorIs(t, err, tail.ErrTooMany)

	h.tails.Unsubscribe(last)
	cl.openTail(t, nil).awaitMissing()
}
