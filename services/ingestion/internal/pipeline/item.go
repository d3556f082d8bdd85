package pipeline

import (
	"iter"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/ottlexpr"
)

// item is a span, log record or data point with its resource, scope and metric.
type item = ottlexpr.Item

// decodeItems returns the items of a request in order.
func decodeItems(signal otlp.Signal, payload []byte) (items []item, err error) {
	switch signal {
	case otlp.SignalTraces:
		request, err := new(ptrace.ProtoUnmarshaler).UnmarshalTraces(payload)
		if err != nil {
			return nil, err
		}

		for _, resource := range request.ResourceSpans().All() {
			for _, scope := range resource.ScopeSpans().All() {
				items = appendItems(items, item{Resource: resource, Scope: scope}, scope.Spans().All())
			}
		}
	case otlp.SignalLogs:
		request, err := new(plog.ProtoUnmarshaler).UnmarshalLogs(payload)
		if err != nil {
			return nil, err
		}

		for _, resource := range request.ResourceLogs().All() {
			for _, scope := range resource.ScopeLogs().All() {
				items = appendItems(items, item{Resource: resource, Scope: scope}, scope.LogRecords().All())
			}
		}
	default:
		request, err := new(pmetric.ProtoUnmarshaler).UnmarshalMetrics(payload)
		if err != nil {
			return nil, err
		}

		for _, resource := range request.ResourceMetrics().All() {
			for _, scope := range resource.ScopeMetrics().All() {
				for _, metric := range scope.Metrics().All() {
					items = appendPoints(items, item{Resource: resource, Scope: scope, Metric: metric})
				}
			}
		}
	}
	return items, nil
}

func appendPoints(items []item, parent item) []item {
	switch m := parent.Metric; m.Type() {
	case pmetric.MetricTypeGauge:
		return appendItems(items, parent, m.Gauge().DataPoints().All())
	case pmetric.MetricTypeSum:
		return appendItems(items, parent, m.Sum().DataPoints().All())
	case pmetric.MetricTypeHistogram:
		return appendItems(items, parent, m.Histogram().DataPoints().All())
	case pmetric.MetricTypeExponentialHistogram:
		return appendItems(items, parent, m.ExponentialHistogram().DataPoints().All())
	case pmetric.MetricTypeSummary:
		return appendItems(items, parent, m.Summary().DataPoints().All())
	}
	return items
}

// appendItems appends a copy of it for each element of all.
func appendItems[T interface{ Attributes() pcommon.Map }](items []item, it item, all iter.Seq2[int, T]) []item {
	for _, data := range all {
		it.Data = data
		it.SizeBytes = encodedSize(it.Data)
		items = append(items, it)
	}
	return items
}

func encodedSize(data any) int {
	var metrics pmetric.ProtoMarshaler
	switch data := data.(type) {
	case ptrace.Span:
		return new(ptrace.ProtoMarshaler).SpanSize(data)
	case plog.LogRecord:
		return new(plog.ProtoMarshaler).LogRecordSize(data)
	case pmetric.NumberDataPoint:
		return metrics.NumberDataPointSize(data)
	case pmetric.HistogramDataPoint:
		return metrics.HistogramDataPointSize(data)
	case pmetric.ExponentialHistogramDataPoint:
		return metrics.ExponentialHistogramDataPointSize(data)
	}
	return metrics.SummaryDataPointSize(data.(pmetric.SummaryDataPoint))
}

// builder copies items into a new request. Items that share a resource, scope or metric also share
// its copy.
type builder struct {
	traces  ptrace.Traces
	logs    plog.Logs
	metrics pmetric.Metrics
	copies  map[any]any // by original resource, scope or metric
}

func newBuilder() *builder {
	return &builder{ptrace.NewTraces(), plog.NewLogs(), pmetric.NewMetrics(), map[any]any{}}
}

// add adds a copy of it to the request and returns the copy.
func (b *builder) add(it item) item {
	switch data := it.Data.(type) {
	case ptrace.Span:
		resource := copyParent(b, it.Resource, b.traces.ResourceSpans().AppendEmpty)
		scope := copyParent(b, it.Scope, resource.ScopeSpans().AppendEmpty)
		return item{Resource: resource, Scope: scope, Data: copyData(data, scope.Spans().AppendEmpty()), SizeBytes: it.SizeBytes}
	case plog.LogRecord:
		resource := copyParent(b, it.Resource, b.logs.ResourceLogs().AppendEmpty)
		scope := copyParent(b, it.Scope, resource.ScopeLogs().AppendEmpty)
		return item{Resource: resource, Scope: scope, Data: copyData(data, scope.LogRecords().AppendEmpty()), SizeBytes: it.SizeBytes}
	}

	resource := copyParent(b, it.Resource, b.metrics.ResourceMetrics().AppendEmpty)
	scope := copyParent(b, it.Scope, resource.ScopeMetrics().AppendEmpty)
	m := copyParent(b, it.Metric, scope.Metrics().AppendEmpty)
	point := item{Resource: resource, Scope: scope, Metric: m, SizeBytes: it.SizeBytes}
	switch m.Type() {
	case pmetric.MetricTypeGauge:
		point.Data = copyData(it.Data, m.Gauge().DataPoints().AppendEmpty())
	case pmetric.MetricTypeSum:
		point.Data = copyData(it.Data, m.Sum().DataPoints().AppendEmpty())
	case pmetric.MetricTypeHistogram:
		point.Data = copyData(it.Data, m.Histogram().DataPoints().AppendEmpty())
	case pmetric.MetricTypeExponentialHistogram:
		point.Data = copyData(it.Data, m.ExponentialHistogram().DataPoints().AppendEmpty())
	default:
		point.Data = copyData(it.Data, m.Summary().DataPoints().AppendEmpty())
	}
	return point
}

func copyData[T interface{ CopyTo(T) }](src any, dst T) T {
	src.(T).CopyTo(dst)
	return dst
}

// copyParent returns the copy of a resource, scope or metric, which it creates empty on first use.
func copyParent[T any](b *builder, src any, create func() T) T {
	if dst, ok := b.copies[src]; ok {
		return dst.(T)
	}

	dst := any(create())
	b.copies[src] = dst
	switch src := src.(type) {
	case ottlexpr.ResourceGroup:
		src.Resource().CopyTo(dst.(ottlexpr.ResourceGroup).Resource())
		dst.(ottlexpr.ResourceGroup).SetSchemaUrl(src.SchemaUrl())
	case ottlexpr.ScopeGroup:
		src.Scope().CopyTo(dst.(ottlexpr.ScopeGroup).Scope())
		dst.(ottlexpr.ScopeGroup).SetSchemaUrl(src.SchemaUrl())
	case pmetric.Metric:
		copyMetric(src, dst.(pmetric.Metric))
	}
	return dst.(T)
}

// copyMetric copies everything except the data points.
func copyMetric(src, dst pmetric.Metric) {
	dst.SetName(src.Name())
	dst.SetDescription(src.Description())
	dst.SetUnit(src.Unit())
	src.Metadata().CopyTo(dst.Metadata())

	switch src.Type() {
	case pmetric.MetricTypeGauge:
		dst.SetEmptyGauge()
	case pmetric.MetricTypeSum:
		dst.SetEmptySum().SetAggregationTemporality(temporality(src))
		dst.Sum().SetIsMonotonic(src.Sum().IsMonotonic())
	case pmetric.MetricTypeHistogram:
		dst.SetEmptyHistogram().SetAggregationTemporality(temporality(src))
	case pmetric.MetricTypeExponentialHistogram:
		dst.SetEmptyExponentialHistogram().SetAggregationTemporality(temporality(src))
	default:
		dst.SetEmptySummary()
	}
}

// temporality is unspecified for gauges and summaries.
func temporality(m pmetric.Metric) pmetric.AggregationTemporality {
	switch m.Type() {
	case pmetric.MetricTypeSum:
		return m.Sum().AggregationTemporality()
	case pmetric.MetricTypeHistogram:
		return m.Histogram().AggregationTemporality()
	case pmetric.MetricTypeExponentialHistogram:
		return m.ExponentialHistogram().AggregationTemporality()
	}
	return pmetric.AggregationTemporalityUnspecified
}

// encodeItems returns a request that contains entries.
func encodeItems(signal otlp.Signal, entries []entry) ([]byte, error) {
	b := newBuilder()
	for i := range entries {
		b.add(entries[i].item)
	}

	switch signal {
	case otlp.SignalTraces:
		return new(ptrace.ProtoMarshaler).MarshalTraces(b.traces)
	case otlp.SignalLogs:
		return new(plog.ProtoMarshaler).MarshalLogs(b.logs)
	}
	return new(pmetric.ProtoMarshaler).MarshalMetrics(b.metrics)
}
