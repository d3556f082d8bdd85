package metricstore

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.uber.org/goleak"
	"pgregory.net/rapid"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var baseTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func open(t testing.TB, dir string, maxSeries int) *Store {
	s, err := Open(Options{Dir: dir, Log: slog.New(slog.DiscardHandler), Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: maxSeries})
	require.NoError(t, err)
	return s
}

// batch builds metrics for instance c1 of the cart service.
type batch struct {
	pmetric.Metrics
	metrics pmetric.MetricSlice
}

func newBatch() batch {
	m := pmetric.NewMetrics()
	r := m.ResourceMetrics().AppendEmpty()
	r.Resource().Attributes().PutStr("service.name", "cart")
	r.Resource().Attributes().PutStr("service.instance.id", "c1")
	r.Resource().Attributes().PutStr("host.name", "h1")
	return batch{m, r.ScopeMetrics().AppendEmpty().Metrics()}
}

func (b batch) sum(name, unit string, temporality pmetric.AggregationTemporality, at time.Duration, value float64) {
	m := b.metrics.AppendEmpty()
	m.SetName(name)
	m.SetUnit(unit)
	m.SetDescription("about " + name)
	m.SetEmptySum().SetIsMonotonic(true)
	m.Sum().SetAggregationTemporality(temporality)
	p := m.Sum().DataPoints().AppendEmpty()
	p.SetTimestamp(pcommon.NewTimestampFromTime(baseTime.Add(at)))
	p.SetDoubleValue(value)
	p.Attributes().PutStr("http.route", "/cart")
}

// histogram adds a scale-0 exponential histogram with one observation in each of n buckets.
func (b batch) histogram(name string, temporality pmetric.AggregationTemporality, at time.Duration, n int) {
	m := b.metrics.AppendEmpty()
	m.SetName(name)
	m.SetUnit("s")
	m.SetEmptyExponentialHistogram().SetAggregationTemporality(temporality)
	p := m.ExponentialHistogram().DataPoints().AppendEmpty()
	p.SetTimestamp(pcommon.NewTimestampFromTime(baseTime.Add(at)))
	p.SetCount(uint64(n))
	p.SetSum(float64(n))
	for range n {
		p.Positive().BucketCounts().Append(1)
	}
	e := p.Exemplars().AppendEmpty()
	e.SetTimestamp(p.Timestamp())
	e.SetDoubleValue(1.5)
	e.SetTraceID(pcommon.TraceID{1})
}

func write(t testing.TB, s *Store, b batch, at time.Duration) Counts {
	stats, err := s.Write(context.Background(), Batch{Metrics: b.Metrics, Received: baseTime.Add(at)})
	require.NoError(t, err)
	return stats
}

// evaluate runs an instant query and returns the formatted result.
func evaluate(t testing.TB, s *Store, query string, at time.Duration) string {
	q, err := s.InstantQuery(context.Background(), query, baseTime.Add(at), 0)
	require.NoError(t, err)
	defer q.Close()
	result := q.Exec(context.Background())
	require.NoError(t, result.Err)
	return result.String()
}

func TestPrometheusNaming(t *testing.T) {
	s := open(t, t.TempDir(), 100)
	defer func() { require.NoError(t, s.Close()) }()
	b := newBatch()
	b.sum("http.server.requests", "{request}", pmetric.AggregationTemporalityCumulative, 0, 7)
	b.sum("io", "By", pmetric.AggregationTemporalityCumulative, 0, 8)
	b.histogram("http.server.duration", pmetric.AggregationTemporalityCumulative, 0, 3)
	require.Equal(t, Counts{Stored: 3}, write(t, s, b, 0))
	require.Equal(t, `{__name__="http_server_requests_total", http_route="/cart", instance="c1", job="cart"} => 7 @[1767225600000]`, evaluate(t, s, "http_server_requests_total", 0))
	require.Contains(t, evaluate(t, s, "io_bytes_total", 0), "=> 8")
	require.Contains(t, evaluate(t, s, "target_info", 0), `host_name="h1", instance="c1", job="cart"`)
	require.Contains(t, evaluate(t, s, "histogram_count(http_server_duration_seconds)", 0), "=> 3")
	families := s.Families(t.Context(), "", 10)
	require.Equal(t, "counter", string(s.Families(t.Context(), "io_bytes_total", 10)[0].Type))
	require.Equal(t, "about io", s.Families(t.Context(), "io_bytes_total", 10)[0].Help)
	require.Len(t, families, 4)

	expr, err := s.Parse("rate(http_server_duration_seconds[1m])")
	require.NoError(t, err)
	exemplars, err := s.Exemplars(context.Background(), expr, time.Time{}, time.Time{})
	require.NoError(t, err)
	require.Equal(t, "01000000000000000000000000000000", exemplars[0].Exemplars[0].Labels.Get("trace_id"))
}

func TestDeltasAccumulateOnceAcrossRestarts(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		dir := t.TempDir()
		s := open(t, dir, 100)
		defer func() { require.NoError(t, s.Close()) }()
		var want float64
		var sent []batch
		for i := range rapid.IntRange(1, 12).Draw(r, "points") {
			b, n := newBatch(), rapid.IntRange(1, 9).Draw(r, "added")
			want += float64(n)
			at := time.Duration(i+1) * time.Minute
			b.sum("requests", "", pmetric.AggregationTemporalityDelta, at, float64(n))
			b.histogram("duration", pmetric.AggregationTemporalityDelta, at, n)
			sent = append(sent, b)
			write(t, s, b, at)
			if rapid.Bool().Draw(r, "restart") {
				require.NoError(t, s.Close())
				s = open(t, dir, 100)
			}
			write(t, s, sent[rapid.IntRange(0, i).Draw(r, "again")], at)
			require.Contains(r, evaluate(t, s, "requests_total", at), fmt.Sprintf("=> %v @", want))
			require.Contains(r, evaluate(t, s, "histogram_count(duration_seconds)", at), fmt.Sprintf("=> %v @", want))
		}
	})
}

// Copying the directory of an open store simulates a process crash.
func TestWritesSurviveCrash(t *testing.T) {
	dir, snapshot := t.TempDir(), t.TempDir()
	s := open(t, dir, 100)
	defer func() { require.NoError(t, s.Close()) }()
	for i := range 10 {
		b, at := newBatch(), time.Duration(i)*time.Minute
		b.sum("requests", "", pmetric.AggregationTemporalityDelta, at, 1)
		b.histogram("duration", pmetric.AggregationTemporalityDelta, at, 1)
		write(t, s, b, at)
	}
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(dir)))
	after := open(t, snapshot, 100)
	defer func() { require.NoError(t, after.Close()) }()
	for _, query := range []string{"requests_total[10m]", "duration_seconds[10m]", "target_info"} {
		require.NotEmpty(t, evaluate(t, s, query, 9*time.Minute))
		require.Equal(t, evaluate(t, s, query, 9*time.Minute), evaluate(t, after, query, 9*time.Minute))
	}
}

func TestListSeriesAndLabels(t *testing.T) {
	s := open(t, t.TempDir(), 100)
	defer func() { require.NoError(t, s.Close()) }()
	b := newBatch()
	for i := range 4 {
		b.sum(fmt.Sprint("m", i), "", pmetric.AggregationTemporalityCumulative, 0, 1)
	}
	write(t, s, b, 0)
	matchers, err := s.ParseSelectors([]string{`m1_total`, `{__name__=~"m[0-9]_total"}`})
	require.NoError(t, err)
	found, warnings, err := s.Series(t.Context(), Selection{Matchers: matchers, Limit: 10})
	require.NoError(t, err)
	require.Empty(t, warnings)
	require.Len(t, found, 4)
	found, warnings, err = s.Series(t.Context(), Selection{Matchers: matchers, Limit: 3})
	require.NoError(t, err)
	require.Equal(t, []string{"results truncated due to limit"}, warnings)
	require.Len(t, found, 3)
	names, _, err := s.LabelNames(t.Context(), Selection{Matchers: matchers, Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []string{"__name__", "http_route", "instance", "job"}, names)
	values, _, err := s.LabelValues(t.Context(), "__name__", Selection{Limit: 2})
	require.NoError(t, err)
	require.Equal(t, []string{"m0_total", "m1_total"}, values)
	none, _, err := s.LabelNames(t.Context(), Selection{Start: baseTime.Add(5 * time.Hour), Limit: 10})
	require.NoError(t, err)
	require.Empty(t, none)
}

func TestQueryCancellation(t *testing.T) {
	s := open(t, t.TempDir(), 100)
	defer func() { require.NoError(t, s.Close()) }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	q, err := s.InstantQuery(ctx, "vector(1)", baseTime, 0)
	if err == nil { // the semaphore was acquired before cancellation was noticed
		defer q.Close()
		err = q.Exec(ctx).Err
	}
	require.ErrorContains(t, err, "cancel")
}

func BenchmarkWrite(b *testing.B) {
	s := open(b, b.TempDir(), 100_000)
	defer func() { require.NoError(b, s.Close()) }()
	const metrics = 1000
	var at time.Duration
	for b.Loop() {
		b.StopTimer()
		at += time.Second
		batch := newBatch()
		for i := range metrics {
			batch.sum(fmt.Sprint("http.server.m", i), "s", pmetric.AggregationTemporalityCumulative, at, float64(i))
		}
		b.StartTimer()
		write(b, s, batch, at)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*metrics), "ns/point")
}

// The first occurrence of an error creates a series that starts above zero.
func TestRateIncludesInitialValue(t *testing.T) {
	s := open(t, t.TempDir(), 100)
	defer func() { require.NoError(t, s.Close()) }()
	for i, value := range []float64{25, 30} {
		b := newBatch()
		b.sum("sent", "", pmetric.AggregationTemporalityCumulative, time.Duration(i+1)*time.Minute, value)
		b.sum("added", "", pmetric.AggregationTemporalityDelta, time.Duration(i+1)*time.Minute, value-25*float64(i))
		b.sum("queued", "", pmetric.AggregationTemporalityCumulative, time.Duration(i+1)*time.Minute, value)
		b.metrics.At(2).Sum().SetIsMonotonic(false)
		for j, start := range []time.Duration{0, time.Duration(i) * time.Minute, 0} {
			b.metrics.At(j).Sum().DataPoints().At(0).SetStartTimestamp(pcommon.NewTimestampFromTime(baseTime.Add(start)))
		}
		require.Equal(t, Counts{Stored: 3}, write(t, s, b, time.Duration(i+1)*time.Minute))
	}
	for query, want := range map[string]string{
		"increase(sent_total[2m1s])": "=> 30 @", "increase(added_total[2m1s])": "=> 30 @", "min_over_time(queued[2m1s])": "=> 25 @",
	} {
		require.Contains(t, evaluate(t, s, "round("+query+")", 2*time.Minute), want, query)
	}
}
