package metricstore

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.uber.org/goleak"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	day        = 24 * time.Hour
	cumulative = pmetric.AggregationTemporalityCumulative
	delta      = pmetric.AggregationTemporalityDelta
)

// Tests give times relative to baseTime.
var baseTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func stamp(at time.Duration) pcommon.Timestamp { return pcommon.NewTimestampFromTime(baseTime.Add(at)) }

type attrs = map[string]any

// harness drives a store as the tenant of ctx. Batches are received ten days after baseTime.
type harness struct {
	*Store
	t        require.TestingT
	ctx      context.Context
	position uint64
	elapsed  atomic.Int64 // added to the wall clock
}

func newHarness(t testing.TB, maxSeries int) *harness {
	h := &harness{t: t, ctx: t.Context()}
	h.open(Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: day, MaxBytes: 1 << 30, MaxSeries: maxSeries,
		Now: func() time.Time { return time.Now().Add(time.Duration(h.elapsed.Load())) }, // TSDB blocks record the real time
	})
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return h
}

func (h *harness) open(o Options) {
	s, err := Open(o)
	require.NoError(h.t, err)
	s.stop() // tests run maintenance themselves
	h.Store = s
}

func (h *harness) restart() {
	require.NoError(h.t, h.Close())
	h.open(h.opts)
}

// wait advances the wall clock and runs maintenance.
func (h *harness) wait(d time.Duration) {
	h.elapsed.Add(int64(d))
	require.NoError(h.t, h.maintain(h.ctx))
}

func (h *harness) deliver(b batch) (Counts, error) {
	return h.Write(h.ctx, Batch{Metrics: metricdatatest.FromPdata(b.Metrics), Received: baseTime.Add(10 * day), Sender: "wal", Position: h.position})
}

func (h *harness) write(b batch) Counts {
	h.position++
	counts, err := h.deliver(b)
	require.NoError(h.t, err)
	return counts
}

// add sends increments twice, as after a lost response.
func (h *harness) add(series ...*anomalyv1.IncrementSeries) {
	h.position++
	for range 2 {
		require.NoError(h.t, h.AddIncrements(h.ctx, &anomalyv1.AddIncrementsRequest{Source: "outbox", Sequence: h.position, Series: incrementstest.Encode(series)}))
	}
}

func (h *harness) read(selector string, from, to, step time.Duration) []*anomalyv1.IncrementSeries {
	matchers, err := h.ParseSelectors([]string{selector})
	require.NoError(h.t, err)
	found, err := h.ReadIncrements(h.ctx, IncrementQuery{Matchers: matchers, Start: baseTime.Add(from), End: baseTime.Add(to), Step: step})
	require.NoError(h.t, err)
	return found
}

// text returns the formatted result of an instant query.
func (h *harness) text(query string, at time.Duration) string {
	q, err := h.InstantQuery(h.ctx, query, baseTime.Add(at), 0)
	require.NoError(h.t, err)
	defer q.Close()

	result := q.Exec(h.ctx)
	require.NoError(h.t, result.Err, query)
	return result.String()
}

// expect checks the values of an instant vector, in any order.
func (h *harness) expect(query string, at time.Duration, want ...float64) {
	q, err := h.InstantQuery(h.ctx, query, baseTime.Add(at), 0)
	require.NoError(h.t, err)
	defer q.Close()

	vector, err := q.Exec(h.ctx).Vector()
	require.NoError(h.t, err, query)
	var got []float64
	for _, s := range vector {
		got = append(got, s.F)
	}
	require.ElementsMatch(h.t, want, got, "%s at %v", query, at)
}

func (h *harness) names() []string {
	names, _, err := h.LabelValues(h.ctx, "__name__", Selection{Limit: 100})
	require.NoError(h.t, err)
	return names
}

func (h *harness) ledger() Ledger {
	l, err := h.Ledger(h.ctx)
	require.NoError(h.t, err)
	return l
}

// exemplars returns the trace IDs of the exemplars that a query selects.
func (h *harness) exemplars(query string) (ids []string) {
	expr, err := h.Parse(query)
	require.NoError(h.t, err)
	found, err := h.Exemplars(h.ctx, expr, time.Time{}, time.Time{})
	require.NoError(h.t, err)

	for _, series := range found {
		for _, e := range series.Exemplars {
			ids = append(ids, e.Labels.Get("trace_id"))
		}
	}
	return ids
}

// spans returns n observations of 0.1 s in the histogram span_seconds.
func spans(service string, at time.Duration, n float64) *anomalyv1.IncrementSeries {
	return &anomalyv1.IncrementSeries{Name: "span_seconds", Labels: map[string]string{"service_id": service}, Increments: []*anomalyv1.Increment{{
		Time: baseTime.Add(at).UnixMilli(), Count: n,
		Distribution: &anomalyv1.Distribution{Sum: n / 10, BucketIndexes: []int32{-53}, BucketCounts: []float64{n}},
	}}}
}

// batch builds the metrics of one resource and scope.
type batch struct {
	pmetric.Metrics
	scope pmetric.ScopeMetrics
}

func batchOf(resource attrs) batch {
	m := pmetric.NewMetrics()
	r := m.ResourceMetrics().AppendEmpty()
	r.Resource().Attributes().FromRaw(resource)
	return batch{m, r.ScopeMetrics().AppendEmpty()}
}

func newBatch() batch {
	return batchOf(attrs{"service.name": "cart", "service.instance.id": "c1", "os.type": "linux"})
}

func (b batch) metric(name string) pmetric.Metric {
	m := b.scope.Metrics().AppendEmpty()
	m.SetName(name)
	return m
}

func (b batch) last() pmetric.Metric { return b.scope.Metrics().At(b.scope.Metrics().Len() - 1) }

func (b batch) gauge(name string, at time.Duration, value float64, attributes attrs) batch {
	p := b.metric(name).SetEmptyGauge().DataPoints().AppendEmpty()
	p.SetTimestamp(stamp(at))
	p.SetDoubleValue(value)
	p.Attributes().FromRaw(attributes)
	return b
}

func (b batch) sum(name string, temporality pmetric.AggregationTemporality, start, at time.Duration, value float64) batch {
	sum := b.metric(name).SetEmptySum()
	sum.SetIsMonotonic(true)
	sum.SetAggregationTemporality(temporality)
	p := sum.DataPoints().AppendEmpty()
	p.SetStartTimestamp(stamp(start))
	p.SetTimestamp(stamp(at))
	p.SetDoubleValue(value)
	return b
}

// histograms adds NAME_classic and NAME_native with n observations of 1.5 and an exemplar.
func (b batch) histograms(name string, temporality pmetric.AggregationTemporality, start, at time.Duration, n uint64) batch {
	classic := b.metric(name + ".classic").SetEmptyHistogram()
	classic.SetAggregationTemporality(temporality)
	c := classic.DataPoints().AppendEmpty()
	c.SetStartTimestamp(stamp(start))
	c.SetTimestamp(stamp(at))
	c.SetCount(n)
	c.SetSum(1.5 * float64(n))
	c.ExplicitBounds().Append(1, 2)
	c.BucketCounts().Append(0, n, 0)
	e := c.Exemplars().AppendEmpty()
	e.SetDoubleValue(1.5)
	e.SetTraceID(pcommon.TraceID{1})

	native := b.metric(name + ".native").SetEmptyExponentialHistogram()
	native.SetAggregationTemporality(temporality)
	p := native.DataPoints().AppendEmpty()
	p.SetStartTimestamp(stamp(start))
	p.SetTimestamp(stamp(at))
	p.SetCount(n)
	p.SetSum(c.Sum())
	p.Positive().BucketCounts().Append(n)
	return b
}
