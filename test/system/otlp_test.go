package system

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"

	"github.com/stretchr/testify/require"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// payload is an encoded OTLP request. Bodies with the same path can be concatenated.
type payload struct {
	path string
	body []byte
}

func newPayload(path string, m proto.Message) payload {
	body, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return payload{path, body}
}

func spanPayload(r *resourcepb.Resource, spans ...*tracepb.Span) payload {
	return newPayload("/v1/traces", &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{
		{Resource: r, ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}}},
	}})
}

func logPayload(r *resourcepb.Resource, records ...*logspb.LogRecord) payload {
	return newPayload("/v1/logs", &logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{
		{Resource: r, ScopeLogs: []*logspb.ScopeLogs{{LogRecords: records}}},
	}})
}

func metricPayload(r *resourcepb.Resource, metrics ...*metricspb.Metric) payload {
	return newPayload("/v1/metrics", &metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{
		{Resource: r, ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: metrics}}},
	}})
}

func gaugeMetric(name string, unixNano uint64, value float64) *metricspb.Metric {
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{
		DataPoints: []*metricspb.NumberDataPoint{{TimeUnixNano: unixNano, Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: value}}},
	}}}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func anyString(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}

// keyValues converts alternating keys and values to attributes.
func keyValues(pairs ...string) (attrs []*commonpb.KeyValue) {
	for i := 0; i < len(pairs); i += 2 {
		attrs = append(attrs, &commonpb.KeyValue{Key: pairs[i], Value: anyString(pairs[i+1])})
	}
	return attrs
}

func resourceWith(pairs ...string) *resourcepb.Resource {
	return &resourcepb.Resource{Attributes: keyValues(pairs...)}
}

// postOTLP sends a request over OTLP/HTTP and returns the response and its body.
func (s *system) postOTLP(p payload) (*http.Response, string) {
	s.t.Helper()
	resp, err := http.Post(s.otlpHTTP+p.path, "application/x-protobuf", bytes.NewReader(p.body))
	require.NoError(s.t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp, string(body)
}
