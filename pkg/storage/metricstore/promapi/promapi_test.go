package promapi

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/membudget"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// latency returns a cumulative histogram with n observations in each of (1, 2] and (2, 4].
func latency(at time.Time, n uint64) *metricsv1.Metric {
	return &metricsv1.Metric{Name: "latency", Unit: "s", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: &metricsv1.ExponentialHistogram{
		AggregationTemporality: metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		DataPoints: []*metricsv1.ExponentialHistogramDataPoint{{
			TimeUnixNano: uint64(at.UnixNano()), Count: 2 * n, Sum: new(float64(4 * n)),
			Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{BucketCounts: []uint64{n, n}},
		}},
	}}}
}

// The reference is promqltest's storage and engine, loaded with the same series.
func TestQueriesMatchPrometheus(t *testing.T) {
	const load = `
load 1m
  up{job="pay",service_name="pay"} 1x20 0x20 _x5 1x15
  orders_total{job="pay",service_name="pay"} 0+60x30 0+30x30
  latency_seconds{job="pay",service_name="pay"} {{schema:0 count:2 sum:4 offset:1 buckets:[1 1]}}+{{schema:0 count:2 sum:4 offset:1 buckets:[1 1]}}x60
`
	reference, engine := promqltest.LoadedStorage(t, load), promqltest.NewTestEngine(t, false, 5*time.Minute, 1_000_000)
	defer func() { require.NoError(t, reference.Close()) }()

	r := newHarness(t)
	zero := time.Unix(0, 1) // a zero timestamp means unset
	for i := range 61 {
		at := zero.Add(time.Duration(i) * time.Minute)
		metrics := []*metricsv1.Metric{latency(at, uint64(i+1))}
		orders, up := int64(i)*60, 1.0
		if i > 30 {
			orders = int64(i-31) * 30
		}

		metrics = append(metrics, counter("orders", at, orders))

		switch {
		case i > 20 && i <= 41:
			up = 0
		case i > 41 && i <= 46:
			up = -1
		}
		if up >= 0 {
			metrics = append(metrics, gauge("up", at, up))
		}
		r.push(uint64(i+1), metrics...)
	}

	at := zero.Add(58 * time.Minute)
	for _, query := range []string{
		"up", "up == 0", "absent(up)", "absent(nothing)", "1 / 0", "-1 / 0", "0 / 0", `"text"`, "time()", "vector(3)", "nothing",
		"orders_total", "orders_total[5m]", "rate(orders_total[5m])", "increase(orders_total[40m])", "resets(orders_total[1h])",
		"sum by (job) (rate(orders_total[2m])) / on (job) up", "avg_over_time(up[30m])", "max_over_time(rate(orders_total[5m])[1h:1m])",
		"latency_seconds", "latency_seconds[2m]", "histogram_quantile(0.9, rate(latency_seconds[10m]))", "histogram_avg(latency_seconds)",
		"histogram_fraction(0, 2, latency_seconds)", "orders_total offset 30m", "orders_total @ 600", "predict_linear(orders_total[10m], 3600)",
		`label_replace(up, "to", "$1", "job", "(.*)")`, "count_values(\"v\", up)", "orders_total and latency_seconds", "orders_total + latency_seconds",
	} {
		want, err := engine.NewInstantQuery(t.Context(), reference, nil, query, at)
		require.NoError(t, err)

		got := r.data("query?time=3480&query=" + url.QueryEscape(query))
		require.Equal(t, linesOf(want.Exec(t.Context()).Value), linesOfJSON(t, got), query)
		want.Close()
		if strings.HasSuffix(query, "m]") || strings.HasPrefix(query, `"`) {
			continue // valid only as an instant query
		}

		want, err = engine.NewRangeQuery(t.Context(), reference, nil, query, zero, at, 90*time.Second)
		require.NoError(t, err)

		got = r.data("query_range?start=0&end=3480&step=90&query=" + url.QueryEscape(query))
		require.Equal(t, linesOf(want.Exec(t.Context()).Value), linesOfJSON(t, got), query)
		want.Close()
	}
}

// linesOf formats each sample as one line.
func linesOf(v any) (lines []string) {
	float := func(ls labels.Labels, t int64, f float64) { lines = append(lines, fmt.Sprint(ls.Map(), t, f)) }
	distribution := func(ls labels.Labels, t int64, h *histogram.FloatHistogram) {
		line := fmt.Sprint(ls.Map(), t, h.Count, h.Sum)
		for it := h.AllBucketIterator(); it.Next(); {
			if b := it.At(); b.Count != 0 {
				line += fmt.Sprint(" ", b.LowerInclusive, b.Lower, b.Upper, b.UpperInclusive, b.Count)
			}
		}

		lines = append(lines, line)
	}
	switch v := v.(type) {
	case promql.String:
		lines = append(lines, v.V)
	case promql.Scalar:
		float(labels.EmptyLabels(), v.T, v.V)
	case promql.Vector:
		for _, s := range v {
			if s.H != nil {
				distribution(s.Metric, s.T, s.H)
			} else {
				float(s.Metric, s.T, s.F)
			}
		}
	case promql.Matrix:
		for _, s := range v {
			for _, p := range s.Floats {
				float(s.Metric, p.T, p.F)
			}

			for _, p := range s.Histograms {
				distribution(s.Metric, p.T, p.H)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// linesOfJSON is like linesOf for the data of a response, which it decodes as Prometheus clients do.
func linesOfJSON(t *testing.T, text string) (lines []string) {
	var data struct {
		Type   parser.ValueType `json:"resultType"`
		Result json.RawMessage  `json:"result"`
	}
	require.NoError(t, json.Unmarshal([]byte(text), &data))

	decode := func(v any) { require.NoError(t, json.Unmarshal(data.Result, v)) }
	var matrix model.Matrix
	switch data.Type {
	case parser.ValueTypeString:
		var s model.String
		decode(&s)
		return []string{s.Value}
	case parser.ValueTypeScalar:
		var s model.Scalar
		decode(&s)
		matrix = model.Matrix{{Values: []model.SamplePair{{Timestamp: s.Timestamp, Value: s.Value}}}}
	case parser.ValueTypeVector:
		var vector model.Vector
		decode(&vector)

		for _, s := range vector {
			stream := &model.SampleStream{Metric: s.Metric}
			if s.Histogram != nil {
				stream.Histograms = []model.SampleHistogramPair{{Timestamp: s.Timestamp, Histogram: s.Histogram}}
			} else {
				stream.Values = []model.SamplePair{{Timestamp: s.Timestamp, Value: s.Value}}
			}

			matrix = append(matrix, stream)
		}
	default:
		decode(&matrix)
	}

	for _, s := range matrix {
		ls := map[model.LabelName]model.LabelValue(s.Metric)
		for _, p := range s.Values {
			lines = append(lines, fmt.Sprint(ls, int64(p.Timestamp), float64(p.Value)))
		}

		for _, p := range s.Histograms {
			line := fmt.Sprint(ls, int64(p.Timestamp), float64(p.Histogram.Count), float64(p.Histogram.Sum))
			for _, b := range p.Histogram.Buckets {
				// Boundaries encodes which bounds are inclusive: 0 upper, 1 lower, 2 neither, 3 both.
				line += fmt.Sprint(" ", b.Boundaries%2 == 1, float64(b.Lower), float64(b.Upper), b.Boundaries%3 == 0, float64(b.Count))
			}

			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

// Most requests match those sent by Grafana's Prometheus data source.
func TestResponseData(t *testing.T) {
	r := newHarness(t)
	up := gauge("up", begin, 1)
	up.Description = "whether"
	up.GetGauge().DataPoints[0].Exemplars = []*metricsv1.Exemplar{{TraceId: append(make([]byte, 15), 1), Value: &metricsv1.Exemplar_AsDouble{AsDouble: 0.5}}}
	r.push(1, up)
	const (
		hour      = "start=1767222000&end=1767225600"
		instant   = "start=1767225600&end=1767225600"
		ls        = `{"__name__":"up","job":"pay","service_name":"pay"}`
		exemplars = `[{"seriesLabels":` + ls + `,"exemplars":[{"labels":{"trace_id":"00000000000000000000000000000001"},"value":"0.5","timestamp":1767225600}]}]`
	)
	for request, want := range map[string]string{
		"query?query=0.1": `{"resultType":"scalar","result":[1767225600,"0.1"]}`,
		"query?query=0.1&time=2026-01-01T00:00:00.001Z":                  `{"resultType":"scalar","result":[1767225600.001,"0.1"]}`,
		`query?query="a"&time=1e9`:                                       `{"resultType":"string","result":[1000000000,"a"]}`,
		"query?query=up&time=1767226000":                                 `{"resultType":"vector","result":[]}`,
		"query?query=up&time=1767226000&lookback_delta=10m":              `{"resultType":"vector","result":[{"metric":` + ls + `,"value":[1767226000,"1"]}]}`,
		"query_range?query=none&step=15&" + hour:                         `{"resultType":"matrix","result":[]}`,
		"query_range?query=up&step=15&start=1767225600.5&end=1767225616": `{"resultType":"matrix","result":[{"metric":` + ls + `,"values":[[1767225600.5,"1"],[1767225615.5,"1"]]}]}`,
		"label_values?name=__name__&" + hour:                             `["triflow_resource_items_total","up"]`,
		"label_values?name=U__service__name":                             `["pay"]`,
		"label_values?name=none":                                         `[]`,
		"labels?match[]=up&limit=40000&" + instant:                       `["__name__","job","service_name"]`,
		"labels?match[]=none":                                            `[]`,
		"series?match[]=up&match[]=down&" + instant:                      "[" + ls + "]",
		"series?match[]=none":                                            `[]`,
		"metadata?metric=up&limit=40000":                                 `{"up":[{"type":"gauge","unit":"","help":"whether"}]}`,
		"query_exemplars?query=up&" + instant:                            exemplars,
		"query_exemplars?query=up&start=1767222000000&end=1767225600000": exemplars, // the probe for exemplar support
		"query_exemplars?query=none":                                     `[]`,
		"format_query?query=+up+":                                        `"up"`,
	} {
		require.JSONEq(t, want, r.data(request), request)
	}
}

func TestAnnotations(t *testing.T) {
	r := newHarness(t)
	r.push(1, gauge("up", begin.Add(-time.Second), 1), gauge("up", begin, 1))
	out, err := r.get("query?query=quantile(2,rate(up[1m]))")
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(out.GetWarnings()), "quantile value should be between 0 and 1")
	require.Contains(t, fmt.Sprint(out.GetInfos()), "might not be a counter")
	out, err = r.get("labels?limit=1")
	require.NoError(t, err)
	require.Equal(t, []string{"results truncated due to limit"}, out.GetWarnings())
}

func TestErrors(t *testing.T) {
	r := newHarness(t)
	for request, want := range map[string]string{
		"query?query=up{":                               "query: 1:4: parse error: ",
		"query":                                         "query: must be 1 to 100000 bytes, got 0",
		"query?query=up&timeout=0":                      `timeout: must be positive, got "0"`,
		"query?query=up&timeout=soon":                   "timeout: must be seconds or a duration",
		"query?query=up&time=yesterday":                 `time: must be Unix seconds or a time such as 2026-01-02T15:04:05Z, got "yesterday"`,
		"query?query=up&time=NaN":                       "time: must be Unix seconds",
		"query?query=up&time=1e15":                      "time: must be Unix seconds",
		"query?query=up&time=1e16":                      "time: must be Unix seconds",
		"query?query=up&limit=-1":                       "limit: must be between 1 and 100000",
		"query?query=up&lookback_delta=2d":              "lookback_delta: must be between 0s and 24h",
		"query_range?query=up&step=1":                   "start: must not be empty",
		"query_range?query=up&start=0&end=3600":         "step: must be at least 1ms, got 0s",
		"query_range?query=up&start=0&end=86400&step=1": "step: 1s results in 86400 steps",
		"query_range?query=up&start=3600&end=0&step=1":  "end: must not be before start",
		"query_exemplars?query=up&start=1&end=0.999":    "end: must not be before start",
		"series":           "match[]: must have 1 to 100 entries, got 0",
		"label_values":     "name: must not be empty",
		"metadata?limit=x": "limit: must be between 1 and 100000",
	} {
		_, err := r.get(request)
		require.Equal(t, codes.InvalidArgument, status.Code(err), request)
		require.ErrorContains(t, err, want, request)
	}

	codeOf := func(request string) codes.Code {
		_, err := r.get(request)
		return status.Code(err)
	}
	require.Equal(t, codes.NotFound, codeOf("targets"))
	require.Equal(t, codes.OK, codeOf("query?query="+url.QueryEscape("max_over_time(up[1h:1s])")))
	require.Equal(t, codes.DeadlineExceeded, codeOf("query?timeout=1e-9&query="+url.QueryEscape("up + on() group_left() vector(1) + 2 ^ 3")))
	require.NoError(t, r.store.Close())
	require.Equal(t, codes.Unavailable, codeOf("query?query=up"))
}

func TestOversizedResultIsRejected(t *testing.T) {
	short := promql.Series{Floats: make([]promql.FPoint, 1)}
	matrix := promql.Matrix{short, {Floats: make([]promql.FPoint, maxResultValues)}}
	var r request
	_, err := r.encode(t.Context(), matrix, math.MaxInt)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	got, err := r.encode(t.Context(), matrix, 1)
	require.NoError(t, err)
	require.JSONEq(t, `{"resultType":"matrix","result":[{"metric":{},"values":[[0,"0"]]}]}`, string(got))
	require.Equal(t, []string{"results truncated due to limit"}, r.warnings)
}

func TestEndpointsReserveMemory(t *testing.T) {
	r := newHarness(t)
	r.push(1, gauge("queue_length", begin, 1))

	memory := membudget.New(1)
	limit := memory.Share(membudget.Queries) * 3 / 4

	for _, request := range []string{
		"query?query=queue_length", "query_range?query=1&start=0&end=1&step=1", "series?match[]=queue_length",
		"labels", "label_values?name=job", "query_exemplars?query=queue_length", "format_query?query=queue_length",
	} {
		endpoint, parameters, _ := strings.Cut(request, "?")

		for heldBytes, want := range map[int64]error{0: nil, limit: membudget.ErrQueryTooLarge} {
			err := memory.RunQuery(t.Context(), func(ctx context.Context) error {
				require.NoError(t, membudget.Hold(ctx, heldBytes))

				_, err := Serve(ctx, r.store, begin, &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: parameters})
				return err
			})
			require.ErrorIs(t, err, want, request)
		}
	}
}

func TestEncodingReservesMemory(t *testing.T) {
	long := promql.Series{Metric: labels.FromStrings("a", strings.Repeat("x", 1000))}

	for series, want := range map[int]error{100: nil, 2000: membudget.ErrQueryTooLarge} {
		err := membudget.New(1).RunQuery(t.Context(), func(ctx context.Context) error {
			_, err := new(request).encode(ctx, slices.Repeat(promql.Matrix{long}, series), series)
			return err
		})
		require.ErrorIs(t, err, want)
	}
}

func TestEncodingStopsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := new(request).encode(ctx, promql.Matrix{{}}, 1)
	require.ErrorIs(t, err, context.Canceled)
}
