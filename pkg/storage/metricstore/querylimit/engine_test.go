package querylimit

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

const (
	// With this limit, a query may use 6 MiB.
	testLimitBytes = 32 << 20
	// The test data has a sample every minute from time 0 to testRange.
	testRange = 200 * time.Minute
	testPods  = 100
)

// seriesList is a storage.Queryable.
type seriesList []promql.Series

func (l seriesList) Querier(int64, int64) (storage.Querier, error) {
	return &storage.MockQuerier{SelectMockFunction: l.selectSeries}, nil
}

func (l seriesList) selectSeries(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	var found []storage.Series
	for _, s := range l {
		if labels.Selector(matchers).Matches(s.Metric) {
			found = append(found, promql.NewStorageSeries(s))
		}
	}
	return pointdb.NewSeriesSet(found)
}

func floatSeries(slope float64, pairs ...string) promql.Series {
	s := promql.Series{Metric: labels.FromStrings(pairs...)}
	for i := range int64(testRange/time.Minute) + 1 {
		s.Floats = append(s.Floats, promql.FPoint{T: i * time.Minute.Milliseconds(), F: 1 + slope*float64(i)})
	}
	return s
}

func histogramSeries(buckets int, pairs ...string) promql.Series {
	h := &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Length: uint32(buckets)}}, PositiveBuckets: make([]float64, buckets)}

	s := promql.Series{Metric: labels.FromStrings(pairs...)}
	for _, p := range floatSeries(0).Floats {
		s.Histograms = append(s.Histograms, promql.HPoint{T: p.T, H: h})
	}
	return s
}

func testData() (all seriesList) {
	for i := range testPods {
		pod := fmt.Sprint("pod-", i)
		node := fmt.Sprint("node-", i%20)

		all = append(all,
			floatSeries(float64(i+1), "__name__", "cpu_total", "pod", pod, "namespace", strconv.Itoa(i%5)),
			floatSeries(0, "__name__", "pod_info", "pod", pod, "node", node),
			floatSeries(1, "__name__", "latency_bucket", "pod", fmt.Sprint("pod-", i/10), "le", strconv.Itoa(i%10)))

		// Each of these series exists for one sample.
		for j := range 20 {
			job := floatSeries(0, "__name__", "job_info", "job", fmt.Sprint(i, "-", j), "node", node)
			job.Floats = job.Floats[i : i+1]
			all = append(all, job)
		}
	}

	for i := range 10 {
		pod := fmt.Sprint("pod-", i)
		all = append(all, histogramSeries(20, "__name__", "narrow", "pod", pod), histogramSeries(500, "__name__", "wide", "pod", pod))
	}
	return all
}

func testOptions() promql.EngineOpts {
	return promql.EngineOpts{
		MaxSamples: 100_000, Timeout: time.Minute, EnableAtModifier: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return time.Minute.Milliseconds() },
	}
}

// evaluate returns the result of a range query as text.
func evaluate(ctx context.Context, engine promql.QueryEngine, data storage.Queryable, text string) (string, error) {
	q, err := engine.NewRangeQuery(ctx, data, nil, text, time.Unix(0, 0), time.Unix(0, 0).Add(testRange), time.Minute)
	if err != nil {
		return "", err
	}
	defer q.Close()

	result := q.Exec(ctx)
	return result.String(), result.Err
}

func evaluateWithin(t *testing.T, limitBytes int64, data storage.Queryable, text string) (result string, err error) {
	err = membudget.New(limitBytes).RunQuery(t.Context(), func(ctx context.Context) (err error) {
		result, err = evaluate(ctx, NewEngine(testOptions()), data, text)
		return err
	})
	return result, err
}

func TestDashboardQueriesHaveUnchangedResults(t *testing.T) {
	data := testData()

	for _, text := range []string{
		`1 + 1`,
		`sum by (namespace) (rate(cpu_total{pod=~"pod-\\d{1,3}|other"}[5m]))`,
		`sum by (node) (rate(cpu_total[5m]) * on (pod) group_left (node) pod_info)`,
		`cpu_total * on (pod) group_left (node) topk by (pod) (1, max by (pod, node) (pod_info))`,
		`pod_info * on (pod) group_right (node) cpu_total`,
		`histogram_quantile(0.9, sum by (le) (rate(latency_bucket[5m])))`,
		`histogram_count(sum(rate(narrow[5m])))`,
		`histogram_count(rate(wide[5m]))`,
		`sum by (id) (label_replace(cpu_total, "id", "$1", "pod", "pod-(.*)"))`,
		`label_join(pod_info, "both", "/", "node", "pod")`,
		`count_values("version", pod_info)`,
		`count by (node) (job_info)`,
		`max_over_time(sum(rate(cpu_total[5m]))[1h:])`,
		`cpu_total / ignoring (namespace) sum without (namespace) (cpu_total @ end()) > scalar(count(pod_info))`,
		`absent(missing{job="a"}) or absent_over_time(pod_info[5m]) or vector(0)`,
		`time() - timestamp(pod_info) unless on (pod) narrow`,
	} {
		want, err := evaluate(t.Context(), promql.NewEngine(testOptions()), data, text)
		require.NoError(t, err, text)

		got, err := evaluateWithin(t, testLimitBytes, data, text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
}

// Each query needs a few megabytes that the sample limit does not count.
func TestMemoryBeyondSamplesIsLimited(t *testing.T) {
	data := testData()
	long := strings.Repeat("x", 40_000)

	for name, text := range map[string]string{
		"joined labels":       `count(label_join(cpu_total, "a", "` + long + `", "pod", "pod", "pod"))`,
		"replaced labels":     `count(label_replace(cpu_total or pod_info, "a", "` + long + `", "", ""))`,
		"included labels":     `count(cpu_total * on () group_left (a) label_replace(vector(1), "a", "` + long + `", "", ""))`,
		"steps of a subquery": `last_over_time(missing[5d:1s])`,
		"sparse series":       `count(abs(job_info))`,
		"series from values":  `count(count_values("a", cpu_total{namespace="1"}))`,
		"series from a join":  `count(cpu_total * on () group_left (node) topk(1, pod_info))`,
		"histograms":          `sum(rate(wide[5m]))`,
		"regular expression":  `cpu_total{pod=~"[a-z]{1000}[0-9]{1000}"}`,
		"many selectors":      strings.Repeat(`count(job_info @ 0) + `, 9) + `1`,
	} {
		_, err := evaluateWithin(t, testLimitBytes, data, text)
		require.ErrorIs(t, err, membudget.ErrQueryTooLarge, name)

		_, err = evaluateWithin(t, 32*testLimitBytes, data, text)
		require.NoError(t, err, name)
	}
}

func TestReservationFollowsTheLifetimeOfSeries(t *testing.T) {
	options := testOptions()
	options.MaxSamples = 10_000_000

	var longLived seriesList
	for i := range 20 * testPods {
		longLived = append(longLived, floatSeries(0, "__name__", "job_info", "job", strconv.Itoa(i)))
	}

	for _, text := range []string{`count(job_info)`, `count(last_over_time(job_info[5m]))`} {
		run := func(data seriesList) error {
			return membudget.New(testLimitBytes).RunQuery(t.Context(), func(ctx context.Context) error {
				_, err := evaluate(ctx, NewEngine(options), data, text)
				return err
			})
		}

		require.NoError(t, run(testData()), text)
		require.ErrorIs(t, run(longLived), membudget.ErrQueryTooLarge, text)
	}
}

func TestSampleLimitIsNamed(t *testing.T) {
	_, err := evaluateWithin(t, 0, testData(), `last_over_time(cpu_total[1h:5s])`)
	require.ErrorAs(t, err, new(promql.ErrTooManySamples))
	require.ErrorContains(t, err, "the limit is 100000 samples")
}

func TestWorkBetweenCancellationChecksIsLimited(t *testing.T) {
	// The metric does not exist, so the engine would have nothing to do.
	_, err := evaluateWithin(t, 0, seriesList{}, `quantile_over_time(0.5, missing[10d:1s])`)
	require.ErrorIs(t, err, ErrTooMuchWork)

	_, err = evaluateWithin(t, 0, seriesList{}, `quantile_over_time(0.5, missing[30d:1m])`)
	require.NoError(t, err)
}

func TestCancellationEndsASeriesWithAnError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	it := meteredSeries{promql.NewStorageSeries(floatSeries(0)), &selection{query: &query{ctx: ctx}}}.Iterator(nil)
	require.Equal(t, chunkenc.ValFloat, it.Next())

	cancel()
	require.Equal(t, chunkenc.ValNone, it.Next())
	require.ErrorIs(t, it.Err(), context.Canceled)
}

func TestCheckText(t *testing.T) {
	for text, want := range map[string]string{
		strings.Repeat(" ", maxTextBytes+1):                "must be 1 to 100000 bytes, got 100001",
		strings.Repeat("a+", maxOperators+1) + "a":         "must have at most 1000 operators and opening brackets, got 1001",
		`{a=~"` + strings.Repeat("[a-z]{1000}", 10) + `"}`: "the regular expressions exceed the limit of 32 MiB when compiled",
	} {
		require.EqualError(t, CheckText(t.Context(), text), want)
	}

	// Grafana expands a variable with many values like this.
	require.NoError(t, CheckText(t.Context(), `up{instance=~"`+strings.Repeat(`10\\.0\\.0\\.1:9100|`, 4000)+`"}`))
	require.NoError(t, CheckText(t.Context(), `up{a=~"(", b="`), "the parser reports syntax errors")
}
