package ingestion

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// logBackend is an OTLP server that records the log bodies and counts of each request.
type logBackend struct {
	collectorv1.UnimplementedLogsServiceServer
	got chan []string
}

func (b *logBackend) Export(_ context.Context, r *collectorv1.ExportLogsServiceRequest) (*collectorv1.ExportLogsServiceResponse, error) {
	var all []string
	for _, rl := range r.GetResourceLogs() {
		for _, l := range rl.GetScopeLogs()[0].GetLogRecords() {
			text := l.GetBody().GetStringValue()
			for _, kv := range l.GetAttributes() {
				if kv.GetKey() == "log_count" {
					text += fmt.Sprint(" x", kv.GetValue().GetIntValue())
				}
			}

			all = append(all, text)
		}
	}
	if len(all) > 0 { // empty requests are health probes
		b.got <- all
	}
	return &collectorv1.ExportLogsServiceResponse{}, nil
}

func serveLogBackend(t *testing.T) (*logBackend, string) {
	a := &logBackend{got: make(chan []string, 100)}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	g := grpc.NewServer()
	collectorv1.RegisterLogsServiceServer(g, a)

	ended := make(chan struct{})
	go func() { defer close(ended); _ = g.Serve(l) }()
	t.Cleanup(func() { g.Stop(); <-ended })
	return a, l.Addr().String()
}

func (ts *testService) exportLogs(t testing.TB, bodies ...string) {
	var out []byte
	require.NoError(t, ts.Conn.Invoke(t.Context(), ingesttest.ExportMethods[1], ingesttest.LogRequest(t, bodies...), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
}

// destinations lists the destinations and checks that their counters add up.
func (ts *testService) destinations(t require.TestingT) (all []*ingestionv1.Destination) {
	list, err := ts.api.ListDestinations(context.Background(), nil)
	require.NoError(t, err)

	for _, d := range list.GetDestinations() {
		ingesttest.RequireConserved(t, d, ts.queues[d.GetSignal()-1].WAL().Stats().Total)
	}
	return list.GetDestinations()
}

func TestShutdownFlushesAggregationWindow(t *testing.T) {
	t.Parallel()
	to, at := serveLogBackend(t)
	cfg, dir := routesConfig(t, fmt.Sprintf(`
destinations: [{name: archive, endpoints: [{url: "grpc://%s"}]}]
pipelines:
  - name: repeats
    signal: logs
    stages:
      - filter: {drop: ['log.body == "debug"']}
      - route: {when: ['log.body == "secret"'], to: [service]}
      - route: {to: [service, 'pipeline:archive']}
  - {name: archive, signal: logs, match: 'false', stages: [{aggregate: {window: 1m}}, {route: {to: [archive]}}]}
`, at)), t.TempDir()
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, cfg, dir, sink)
	r.exportLogs(t, "refused", "debug", "refused")
	r.exportLogs(t, "refused", "secret")
	require.Equal(t, 2, (<-sink.Got).Items, "the consuming service gets requests unaggregated")
	require.Equal(t, 2, (<-sink.Got).Items)
	require.Eventually(t, func() bool { return r.router.Streams()[1].Routes()[0].DispatchStats().Pushed == 2 }, 10*time.Second, time.Millisecond)
	r.stop()
	require.Equal(t, []string{"refused x3"}, <-to.got)

	r = start(t, cfg, dir, sink)
	all := r.destinations(t)
	require.EqualValues(t, []uint64{5, 0}, []uint64{all[3].GetDone(), all[3].GetBacklogItems()}, "items flushed at shutdown are not resent")
}

// edgeItems validates the data flow graph and returns the item count of each used edge.
func (ts *testService) edgeItems(t require.TestingT) map[string]uint64 {
	flow, err := ts.api.GetDataFlow(context.Background(), nil)
	require.NoError(t, err)

	known, items := map[string]bool{}, map[string]uint64{}
	for _, n := range flow.GetNodes() {
		require.False(t, known[n.GetId()], n.GetId())
		known[n.GetId()] = true
	}

	for _, e := range flow.GetEdges() {
		require.True(t, known[e.GetFrom()] && known[e.GetTo()], e)
		if e.GetItems() > 0 {
			items[e.GetFrom()+" "+e.GetTo()] += e.GetItems()
			require.Positive(t, e.GetBytes(), e)
		}
	}
	return items
}

// flakyConsumer fails a number of pushes before it succeeds.
type flakyConsumer struct {
	*ingesttest.Sink
	busy int
}

func (c *flakyConsumer) Push(ctx context.Context, b handoff.Batch) error {
	if c.busy--; c.busy >= 0 {
		return fmt.Errorf("busy for %d more pushes", c.busy)
	}
	return c.Sink.Push(ctx, b)
}

func TestRetriesAreCountedOnce(t *testing.T) {
	t.Parallel()
	to, at := serveLogBackend(t)
	cfg := routesConfig(t, fmt.Sprintf(`
destinations: [{name: archive, endpoints: [{url: "grpc://%s"}], split: {items: 1}}]
pipelines:
  - name: tidy
    signal: logs
    stages:
      - filter: {drop: ['log.body == "debug"']}
      - route: {when: ['log.body == "copy"'], to: [service, archive]}
      - aggregate: {by: [log.body]}
`, at))
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := startWith(t, cfg, t.TempDir(), sink, noop.Meter{}, func(d *Deps) { d.Logs = &flakyConsumer{sink, 3} })
	r.exportLogs(t, "debug", "copy", "x", "x", "copy")
	require.Equal(t, 3, (<-sink.Got).Items)
	require.Equal(t, [][]string{{"copy"}, {"copy"}}, [][]string{<-to.got, <-to.got}, "split")
	require.Eventually(t, func() bool {
		all := r.destinations(t)
		return all[1].GetBacklogItems()+all[3].GetBacklogItems() == 0
	}, 10*time.Second, time.Millisecond)
	all := r.destinations(t)
	snapshot := func(d *ingestionv1.Destination) []uint64 {
		return []uint64{d.GetDone(), d.GetDelivered(), d.GetFiltered(), d.GetAggregated(), d.GetRoutedElsewhere(), d.GetDropped()}
	}
	require.Equal(t, []uint64{5, 3, 1, 1, 0, 0}, snapshot(all[1]))
	require.Equal(t, []uint64{5, 2, 1, 1, 1, 0}, snapshot(all[3]))

	want := map[string]uint64{
		"producer/unknown_service received/logs": 5,
		"received/logs pipeline/tidy/0":          5,
		"pipeline/tidy/0 dropped":                1,
		"pipeline/tidy/0 pipeline/tidy/1":        4,
		"pipeline/tidy/1 sink/logs":              2,
		"pipeline/tidy/1 batch/archive":          2,
		"batch/archive sink/archive":             2,
		"pipeline/tidy/1 pipeline/tidy/2":        2,
		"pipeline/tidy/2 aggregated":             1,
		"pipeline/tidy/2 sink/logs":              1,
	}
	// An edge is counted after Push returns, which may be after the acknowledgment.
	require.EventuallyWithT(t, func(t *assert.CollectT) { require.Equal(t, want, r.edgeItems(t)) }, 10*time.Second, time.Millisecond)
}
