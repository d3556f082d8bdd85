package dataset

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// resource identifies a sender. Only service is required.
type resource struct{ service, pod, version string }

// metric describes how to convert a column.
type metric struct {
	name, unit string
	// scale converts the column to unit. Zero means 1.
	scale float64
	// attributes holds alternating keys and values.
	attributes []string
}

func (m metric) with(attributes ...string) metric {
	m.attributes = slices.Concat(m.attributes, attributes)
	return m
}

func serverDuration() metric { return metric{name: "http.server.request.duration", unit: "s"} }

func requestRate() metric           { return metric{name: "http.server.request.rate", unit: "{request}/s"} }
func percentage(name string) metric { return metric{name: name, unit: "1", scale: 0.01} }

// builder groups items into one request per signal and period, like a Collector's batch processor.
type builder struct {
	period     time.Duration
	groups     map[groupKey]*group
	start, end time.Time
}

type groupKey struct {
	batch  int64
	signal otlp.Signal
	resource
}

type group struct {
	spans   []*tracepb.Span
	logs    []*logspb.LogRecord
	metrics []*metricspb.Metric
}

func newBuilder(period time.Duration) *builder {
	return &builder{period: period, groups: make(map[groupKey]*group)}
}

func (b *builder) group(signal otlp.Signal, r resource, at time.Time) *group {
	if b.start.IsZero() || at.Before(b.start) {
		b.start = at
	}
	if at.After(b.end) {
		b.end = at
	}

	key := groupKey{at.UnixNano() / int64(b.period), signal, r}
	if b.groups[key] == nil {
		b.groups[key] = new(group)
	}
	return b.groups[key]
}

func (b *builder) span(r resource, s *tracepb.Span) {
	g := b.group(otlp.SignalTraces, r, time.Unix(0, int64(s.GetEndTimeUnixNano())))
	g.spans = append(g.spans, s)
}

func (b *builder) log(r resource, l *logspb.LogRecord) {
	g := b.group(otlp.SignalLogs, r, time.Unix(0, int64(l.GetTimeUnixNano())))
	g.logs = append(g.logs, l)
}

// gauge adds a point, unless value is NaN.
func (b *builder) gauge(r resource, m metric, at time.Time, value float64) {
	if math.IsNaN(value) {
		return
	}

	g := b.group(otlp.SignalMetrics, r, at)
	i := slices.IndexFunc(g.metrics, func(other *metricspb.Metric) bool { return other.GetName() == m.name })
	if i < 0 {
		i = len(g.metrics)
		g.metrics = append(g.metrics, &metricspb.Metric{Name: m.name, Unit: m.unit, Data: &metricspb.Metric_Gauge{Gauge: new(metricspb.Gauge)}})
	}

	gauge := g.metrics[i].GetGauge()
	gauge.DataPoints = append(gauge.DataPoints, m.point(at, value))
}

// counter adds a point of a cumulative sum.
func (b *builder) counter(r resource, m metric, start, at time.Time, total float64) {
	point := m.point(at, total)
	point.StartTimeUnixNano = uint64(start.UnixNano())
	g := b.group(otlp.SignalMetrics, r, at)
	g.metrics = append(g.metrics, &metricspb.Metric{Name: m.name, Unit: m.unit, Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
		AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		IsMonotonic:            true, DataPoints: []*metricspb.NumberDataPoint{point},
	}}})
}

func (m metric) point(at time.Time, value float64) *metricspb.NumberDataPoint {
	return &metricspb.NumberDataPoint{
		TimeUnixNano: uint64(at.UnixNano()), Attributes: keyValues(m.attributes...),
		Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: value * cmp.Or(m.scale, 1)},
	}
}

// finish encodes the requests in time order. The range of truth defaults to that of the items.
func (b *builder) finish(truth grade.Truth) (*Data, error) {
	truth.Start, truth.End = cmp.Or(truth.Start, b.start), cmp.Or(truth.End, b.end)
	d := &Data{Truth: truth}
	keys := slices.SortedFunc(maps.Keys(b.groups), func(x, y groupKey) int {
		return cmp.Or(cmp.Compare(x.batch, y.batch), cmp.Compare(x.signal, y.signal),
			cmp.Compare(x.service, y.service), cmp.Compare(x.pod, y.pod), cmp.Compare(x.version, y.version))
	})
	for i, key := range keys {
		if i == 0 || key.batch != keys[i-1].batch || key.signal != keys[i-1].signal {
			d.Requests = append(d.Requests, Request{Signal: key.signal, ContentType: "application/x-protobuf"})
		}

		encoded, err := proto.Marshal(b.groups[key].message(key))
		if err != nil {
			return nil, err
		}

		last := &d.Requests[len(d.Requests)-1]
		last.Body = append(last.Body, encoded...) // concatenation merges protobuf messages
	}
	return d, nil
}

func (g *group) message(key groupKey) proto.Message {
	r := &resourcepb.Resource{Attributes: keyValues("service.name", key.service, "k8s.pod.name", key.pod, "service.version", key.version)}
	switch key.signal {
	case otlp.SignalTraces:
		return &tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{Resource: r, ScopeSpans: []*tracepb.ScopeSpans{{Spans: g.spans}}}}}
	case otlp.SignalLogs:
		return &logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{{Resource: r, ScopeLogs: []*logspb.ScopeLogs{{LogRecords: g.logs}}}}}
	}
	return &metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{{Resource: r, ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: g.metrics}}}}}
}

// keyValues converts alternating keys and values, omitting empty values.
func keyValues(pairs ...string) []*commonpb.KeyValue {
	var list []*commonpb.KeyValue
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			list = append(list, &commonpb.KeyValue{Key: pair[0], Value: stringValue(pair[1])})
		}
	}
	return list
}

func stringValue(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}

func traceID(text string) []byte { return decodeID(text, 16) }
func spanID(text string) []byte  { return decodeID(text, 8) }

// decodeID decodes a hexadecimal ID of the given size, and hashes any other text that is not empty.
func decodeID(text string, sizeBytes int) []byte {
	if id, err := hex.DecodeString(text); text == "" || err == nil && len(id) == sizeBytes {
		return id
	}

	hash := sha256.Sum256([]byte(text))
	return hash[:sizeBytes]
}

// inferKinds sets the span kinds, which the data sets omit, from the service boundaries.
func inferKinds(spans []*tracepb.Span, resources []resource) {
	byID := make(map[string]int)
	for i, s := range spans {
		byID[string(s.GetTraceId())+string(s.GetSpanId())] = i
		s.Kind = tracepb.Span_SPAN_KIND_INTERNAL
	}

	for i, s := range spans {
		parent, found := byID[string(s.GetTraceId())+string(s.GetParentSpanId())]
		if found && resources[parent].service == resources[i].service {
			continue
		}

		s.Kind = tracepb.Span_SPAN_KIND_SERVER
		if found && spans[parent].GetKind() == tracepb.Span_SPAN_KIND_INTERNAL {
			spans[parent].Kind = tracepb.Span_SPAN_KIND_CLIENT
		}
	}
}
