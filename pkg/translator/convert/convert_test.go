package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/triflow/triflow/pkg/otlp"
)

// convert returns the requests for some documents as one.
func convert(t *testing.T, documents ...string) (request []byte) {
	w := NewWriter(func(_ otlp.Signal, body []byte) error {
		request = append(request, body...)
		return nil
	})
	for _, document := range documents {
		require.NoError(t, w.WriteJSON([]byte(document)))
	}
	require.NoError(t, w.Flush())
	return request
}

// The Tempo documents follow "Query" and "Query V2" in https://grafana.com/docs/tempo/latest/api_docs/.
func TestTraceFormatsGiveTheSameSpan(t *testing.T) {
	const (
		jaegerTrace = `{"traceID":"ab","processes":{"p1":{"serviceName":"cart"}},"spans":[{"traceID":"ab","spanID":"02","processID":"p1",
			"references":[{"refType":"CHILD_OF","traceID":"ab","spanID":"01"}],"operationName":"GET","startTime":1767225600000001,"duration":5,
			"tags":[{"key":"span.kind","type":"string","value":"server"},{"key":"error","type":"bool","value":true},
			{"key":"http.status_code","type":"int64","value":503},{"key":"user.id","type":"string","value":"7"}]}]}`
		resources = `[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"cart"}}]},%q:[{"spans":[{%s,"name":"GET",
			"startTimeUnixNano":1767225600000001000,"endTimeUnixNano":"1767225600000006000","status":{"code":"STATUS_CODE_ERROR"},
			"attributes":[{"key":"http.status_code","value":{"intValue":"503"}},{"key":"user.id","value":{"stringValue":"7"}}]}]}]}]`
		hexIDs    = `"traceId":"000000000000000000000000000000ab","spanId":"0000000000000002","parentSpanId":"0000000000000001","kind":2`
		base64IDs = `"traceId":"AAAAAAAAAAAAAAAAAAAAqw==","spanId":"AAAAAAAAAAI=","parentSpanId":"AAAAAAAAAAE=","kind":"SPAN_KIND_SERVER"`
		row       = `{"Timestamp":"2026-01-01 00:00:00.000001000","TraceId":"ab","SpanId":"02","ParentSpanId":"01","SpanName":"GET","ServiceName":"cart",`
		mapRow    = row + `"SpanKind":"SPAN_KIND_SERVER","StatusCode":"STATUS_CODE_ERROR","Duration":"5000","SpanAttributes":{"http.status_code":"503","user.id":"7"}}`
	)

	for name, document := range map[string]string{
		"Jaeger UI":               `{"data":[` + jaegerTrace + `],"errors":null}`,
		"Jaeger trace":            jaegerTrace,
		"Jaeger 1 API v3":         fmt.Sprintf(`{"result":{"resourceSpans":`+resources+`}}`, "instrumentationLibrarySpans", base64IDs),
		"Jaeger 2 API v3":         fmt.Sprintf(`{"result":{"resourceSpans":`+resources+`}}`, "scopeSpans", hexIDs),
		"Tempo v1":                fmt.Sprintf(`{"batches":`+resources+`}`, "scopeSpans", base64IDs),
		"Tempo v2":                fmt.Sprintf(`{"trace":{"resourceSpans":`+resources+`},"metrics":{}}`, "scopeSpans", base64IDs),
		"ClickHouse JSONEachRow":  mapRow,
		"ClickHouse JSON":         `{"meta":[],"data":[` + mapRow + `],"rows":1}`,
		"ClickHouse JSON columns": row + `"SpanKind":"Server","StatusCode":"Error","Duration":5000,"SpanAttributes":{"http":{"status_code":503},"user":{"id":"7"}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			traces, err := new(ptrace.ProtoUnmarshaler).UnmarshalTraces(convert(t, document, document))
			require.NoError(t, err)
			require.Equal(t, 1, traces.SpanCount(), "the duplicate is dropped")

			resource := traces.ResourceSpans().At(0)
			require.Equal(t, map[string]any{"service.name": "cart"}, resource.Resource().Attributes().AsRaw())

			s := resource.ScopeSpans().At(0).Spans().At(0)
			require.Equal(t, map[string]any{"http.status_code": int64(503), "user.id": "7"}, s.Attributes().AsRaw())
			require.Equal(t, "000000000000000000000000000000ab 0000000000000002 0000000000000001 GET Server Error 1767225600000001000 1767225600000006000",
				fmt.Sprintf("%s %s %s %s %s %s %d %d", s.TraceID(), s.SpanID(), s.ParentSpanID(), s.Name(), s.Kind(), s.Status().Code(), s.StartTimestamp(), s.EndTimestamp()))
		})
	}
}

func TestKubernetesEventRowRegainsItsMap(t *testing.T) {
	logs, err := new(plog.ProtoUnmarshaler).UnmarshalLogs(convert(t,
		`{"Timestamp":"2026-01-01T00:00:00Z","Body":"{\"object\":{\"count\":2}}","LogAttributes":{"k8s.resource.name":"events"}}`))
	require.NoError(t, err)

	body := logs.ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0).Body()
	require.Equal(t, map[string]any{"object": map[string]any{"count": int64(2)}}, body.AsRaw())
}

func convertMatrix(t *testing.T, series ...string) pmetric.ResourceMetricsSlice {
	document := `{"status":"success","data":{"resultType":"matrix","result":[` + strings.Join(series, ",") + `]}}`

	metrics, err := new(pmetric.ProtoUnmarshaler).UnmarshalMetrics(convert(t, document))
	require.NoError(t, err)
	return metrics.ResourceMetrics()
}

func firstMetric(resources pmetric.ResourceMetricsSlice) pmetric.Metric {
	return resources.At(0).ScopeMetrics().At(0).Metrics().At(0)
}

func TestClassicHistogramBecomesOnePoint(t *testing.T) {
	m := firstMetric(convertMatrix(t,
		`{"metric":{"__name__":"d_bucket","le":"+Inf"},"values":[[10,"9"]]}`,
		`{"metric":{"__name__":"d_bucket","le":"10"},"values":[[10,"8"]]}`,
		`{"metric":{"__name__":"d_bucket","le":"2"},"values":[[10,"5"]]}`,
		`{"metric":{"__name__":"d_sum"},"values":[[10,"40"]]}`))
	require.Equal(t, "d", m.Name())

	p := m.Histogram().DataPoints().At(0)
	require.Equal(t, []float64{2, 10}, p.ExplicitBounds().AsRaw())
	require.Equal(t, []uint64{5, 3, 1}, p.BucketCounts().AsRaw())
	require.EqualValues(t, 9, p.Count())
	require.EqualValues(t, 40, p.Sum())
}

func TestNativeHistogramBecomesExponential(t *testing.T) {
	p := firstMetric(convertMatrix(t, `{"metric":{"__name__":"d"},"histograms":[[10,{"count":"6","sum":"5","buckets":[
		[3,"-0.001","0.001","1"],[0,"0.5","0.7071067811865475","2"],[0,"1","1.414213562373095","3"]]}]]}`)).ExponentialHistogram().DataPoints().At(0)

	require.EqualValues(t, 1, p.Scale())
	require.EqualValues(t, 1, p.ZeroCount())
	require.EqualValues(t, -2, p.Positive().Offset())
	require.Equal(t, []uint64{2, 0, 3}, p.Positive().BucketCounts().AsRaw())
}

func TestResourceFollowsTargetInfoThroughARollback(t *testing.T) {
	const target = `{"metric":{"job":"shop/cart","instance":"a",`

	resources := convertMatrix(t,
		target+`"__name__":"requests_total"},"values":[[10,"1"],[20,"2"],[30,"3"]]}`,
		target+`"__name__":"target_info","service_version":"2"},"values":[[20,"1"]]}`,
		target+`"__name__":"target_info","service_version":"1"},"values":[[10,"1"],[30,"1"]]}`)
	require.True(t, firstMetric(resources).Sum().IsMonotonic())

	for i, version := range []string{"1", "2", "1"} {
		want := map[string]any{"service.namespace": "shop", "service.name": "cart", "service.instance.id": "a", "service.version": version}
		require.Equal(t, want, resources.At(i).Resource().Attributes().AsRaw())
	}
}

func TestUnusableDocuments(t *testing.T) {
	for document, want := range map[string]string{
		`{"data":{"a":1}}`: "not an OTLP export request, or an export of",
		`[{"metric":{"__name__":"up"},"value":[1,"1"]}]`: "export a range",
		`[[[[[[]]]]]]`: "not an OTLP export request",
		`{"data":{"resultType":"vector","result":[]}}`:              "must be matrix",
		`{"data":{"resultType":"matrix","result":[{"metric":{}}]}}`: "export raw series",
		`{"SpanName":"GET","Duration":1}`:                           "Timestamp or TimeUnix is required",
		`{"SpanName":"GET","Timestamp":"2026-01-01 00:00:00"}`:      "Duration is required",
		`{"SpanName":"GET","Timestamp":"noon"}`:                     `got "noon"`,
	} {
		require.ErrorContains(t, NewWriter(nil).WriteJSON([]byte(document)), want)
	}
}
