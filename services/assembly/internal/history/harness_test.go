package history

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/spanview"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

var (
	// writeTime is when the harness writes. It is not aligned to a window.
	writeTime  = time.Date(2026, 1, 10, 12, 0, 2, 0, time.UTC)
	lastMinute = Range{Window: time.Minute}
)

const allStatistics = assemblyv1.StatisticsView_STATISTICS_VIEW_UNSPECIFIED

// harness is a Reader of a real metric store.
type harness struct {
	Reader
	t       *testing.T
	store   *metricstore.Store
	elapsed atomic.Int64 // nanoseconds since writeTime

	flushMu  sync.Mutex // guards sums and sequence during the concurrent reads of a query
	sums     increments.Accumulator
	sequence uint64
}

func newHarness(t *testing.T) *harness {
	h := &harness{t: t}
	now := func() time.Time { return writeTime.Add(time.Duration(h.elapsed.Load())) }
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Now: now,
		Retention: time.Hour, MaxBytes: 1 << 30, MaxSeries: 1000, View: spanview.New(spanview.Options{}),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	h.store = store
	h.Reader = Reader{Series: h, Now: now}
	return h
}

func (h *harness) ReadIncrements(ctx context.Context, in *anomalyv1.ReadIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.ReadIncrementsResponse, error) {
	h.flush()
	matchers, err := h.store.ParseSelectors(in.GetSelectors())
	require.NoError(h.t, err)
	found, err := h.store.ReadIncrements(ctx, metricstore.NewIncrementQuery(in, matchers))
	return &anomalyv1.ReadIncrementsResponse{Series: found}, err
}

func (h *harness) flush() {
	h.flushMu.Lock()
	defer h.flushMu.Unlock()

	for _, e := range h.sums.Flush(h.sequence) {
		req := new(anomalyv1.AddIncrementsRequest)
		require.NoError(h.t, proto.Unmarshal(e.Data, req))
		req.Source, req.Sequence, h.sequence = "test", e.Sequence, e.Sequence
		require.NoError(h.t, h.store.AddIncrements(h.t.Context(), req))
	}
}

// windowAt returns the window at an offset from writeTime.
func windowAt(offset time.Duration) int64 {
	return eventtime.WindowEnd(uint64(writeTime.Add(offset).UnixNano()))
}

func (h *harness) observe(name string, at, duration time.Duration, labels ...string) {
	h.sums.Observe(increments.NewSeries(tenant.Default, name, labels...), windowAt(at), uint64(duration), 1)
}

func (h *harness) count(name string, at time.Duration, value float64, labels ...string) {
	h.sums.Add(increments.NewSeries(tenant.Default, name, labels...), windowAt(at), value)
}

type request struct {
	service, instance, version string
	at, duration               time.Duration
	failed                     bool
}

// serve records a request that makes one call to the database "db".
func (h *harness) serve(r request) {
	status, failed := "STATUS_CODE_UNSET", ""
	if r.failed {
		status, failed = "STATUS_CODE_ERROR", spanseries.True
	}
	h.observe(spanseries.Spans, r.at, r.duration, spanseries.Service, r.service, spanseries.Version, r.version,
		spanseries.SpanName, "GET /", spanseries.SpanKind, "SPAN_KIND_SERVER", spanseries.StatusCode, status)
	h.observe(spanseries.InstanceRequests, r.at, r.duration,
		spanseries.Service, r.service, spanseries.Version, r.version, spanseries.Instance, r.instance, spanseries.Failed, failed)
	h.observe(spanseries.EdgeClient, r.at, r.duration/2,
		spanseries.Client, r.service, spanseries.Server, "db", spanseries.ServerKind, "database", spanseries.Failed, failed)
	h.count(spanseries.InFlight, r.at, r.duration.Seconds(), spanseries.Service, r.service)
}

// serveSteadily records n requests at one per second, the last at r.at.
func (h *harness) serveSteadily(n int, r request) {
	for range n {
		h.serve(r)
		r.at -= time.Second
	}
}

func (h *harness) service(id string, r Range) *assemblyv1.GetServiceResponse {
	resp, err := h.Service(h.t.Context(), id, r)
	require.NoError(h.t, err)
	return resp
}

func (h *harness) promQL(query string, at time.Time) float64 {
	q, err := h.store.InstantQuery(h.t.Context(), query, at, 0)
	require.NoError(h.t, err)
	defer q.Close()

	vector, err := q.Exec(h.t.Context()).Vector()
	require.NoError(h.t, err)
	require.Len(h.t, vector, 1, query)
	return vector[0].F
}
