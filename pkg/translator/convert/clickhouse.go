package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/otlp"
)

// row has the columns of all tables of the clickhouseexporter. Pointers and slices are nil if the table
// lacks the column.
type row struct {
	ServiceName, ScopeName, ScopeVersion string
	ResourceAttributes                   attributeColumn
	Timestamp                            dateTime
	TraceID, SpanID                      string

	SpanName                           *string
	ParentSpanID, TraceState, SpanKind string
	StatusCode, StatusMessage          string
	Duration                           *quotedUint
	SpanAttributes                     attributeColumn
	EventTimes                         []dateTime        `json:"Events.Timestamp"`
	EventNames                         []string          `json:"Events.Name"`
	EventAttributes                    []attributeColumn `json:"Events.Attributes"`
	LinkTraceIDs                       []string          `json:"Links.TraceId"`
	LinkSpanIDs                        []string          `json:"Links.SpanId"`
	LinkAttributes                     []attributeColumn `json:"Links.Attributes"`

	Body, SeverityText, EventName string
	SeverityNumber                int32
	TraceFlags                    uint32
	LogAttributes                 attributeColumn

	MetricName, MetricUnit                     string
	Attributes                                 attributeColumn
	StartTimeUnix, TimeUnix                    dateTime
	Flags                                      uint32
	AggregationTemporality                     metricsv1.AggregationTemporality
	IsMonotonic                                *bool
	Value                                      *float64
	Sum                                        float64
	Count, ZeroCount                           quotedUint
	BucketCounts                               []quotedUint
	ExplicitBounds                             []float64
	Scale, PositiveOffset, NegativeOffset      int32
	PositiveBucketCounts, NegativeBucketCounts []quotedUint
	Quantiles                                  []float64 `json:"ValueAtQuantiles.Quantile"`
	QuantileValues                             []float64 `json:"ValueAtQuantiles.Value"`
}

// WriteRow converts one row of a table of the clickhouseexporter, in the format JSONEachRow. Times
// without a zone are read as UTC.
func (w *Writer) WriteRow(text []byte) error {
	var r row
	if err := unmarshalExact(text, &r); err != nil {
		return fmt.Errorf("ClickHouse row: %w", err)
	}
	if r.Timestamp == 0 && r.TimeUnix == 0 {
		return errors.New("ClickHouse row: the column Timestamp or TimeUnix is required")
	}
	if len(r.ResourceAttributes) == 0 && r.ServiceName != "" {
		r.ResourceAttributes = attributeColumn{"service.name": r.ServiceName}
	}

	from, err := newOrigin(r.ResourceAttributes.otlp(), &commonv1.InstrumentationScope{Name: r.ScopeName, Version: r.ScopeVersion})
	if err != nil {
		return err
	}

	switch {
	case r.SpanName != nil && r.Duration == nil:
		return errors.New("ClickHouse row: the column Duration is required")
	case r.SpanName != nil:
		return w.writeSpan(from, r.span())
	case r.MetricName == "":
		return w.write(otlp.SignalLogs, from, time.Unix(0, int64(r.Timestamp)), r.logRecord())
	}

	metric := r.metric()
	if metric.Data == nil { // ClickHouse writes NaN as null
		return nil
	}
	return w.write(otlp.SignalMetrics, from, time.Unix(0, int64(r.TimeUnix)), metric)
}

func (r *row) span() *tracev1.Span {
	span := &tracev1.Span{
		TraceId:           hexID(r.TraceID, traceIDBytes),
		SpanId:            hexID(r.SpanID, spanIDBytes),
		ParentSpanId:      hexID(r.ParentSpanID, spanIDBytes),
		TraceState:        r.TraceState,
		Name:              *r.SpanName,
		Kind:              tracev1.Span_SpanKind(enumValue(tracev1.Span_SpanKind_value, "SPAN_KIND_", r.SpanKind)),
		StartTimeUnixNano: uint64(r.Timestamp),
		EndTimeUnixNano:   uint64(r.Timestamp) + uint64(*r.Duration),
		Attributes:        r.SpanAttributes.otlp(),
		Status: &tracev1.Status{
			Code:    tracev1.Status_StatusCode(enumValue(tracev1.Status_StatusCode_value, "STATUS_CODE_", r.StatusCode)),
			Message: r.StatusMessage,
		},
	}

	for i := range min(len(r.EventTimes), len(r.EventNames), len(r.EventAttributes)) {
		span.Events = append(span.Events, &tracev1.Span_Event{
			TimeUnixNano: uint64(r.EventTimes[i]), Name: r.EventNames[i], Attributes: r.EventAttributes[i].otlp(),
		})
	}

	for i := range min(len(r.LinkTraceIDs), len(r.LinkSpanIDs), len(r.LinkAttributes)) {
		span.Links = append(span.Links, &tracev1.Span_Link{
			TraceId: hexID(r.LinkTraceIDs[i], traceIDBytes), SpanId: hexID(r.LinkSpanIDs[i], spanIDBytes), Attributes: r.LinkAttributes[i].otlp(),
		})
	}
	return span
}

// enumValue accepts "Server" as well as "SPAN_KIND_SERVER", which older exporters write.
func enumValue(values map[string]int32, prefix, name string) int32 {
	return values[prefix+strings.TrimPrefix(strings.ToUpper(name), prefix)]
}

func (r *row) logRecord() *logsv1.LogRecord {
	return &logsv1.LogRecord{
		TimeUnixNano:   uint64(r.Timestamp),
		TraceId:        hexID(r.TraceID, traceIDBytes),
		SpanId:         hexID(r.SpanID, spanIDBytes),
		Flags:          r.TraceFlags,
		SeverityText:   r.SeverityText,
		SeverityNumber: logsv1.SeverityNumber(r.SeverityNumber),
		EventName:      r.EventName,
		Body:           r.body(),
		Attributes:     r.LogAttributes.otlp(),
	}
}

// body restores the maps of the Collector's k8sobjects receiver, which the exporter stores as JSON.
func (r *row) body() *commonv1.AnyValue {
	var object map[string]any
	if r.LogAttributes["k8s.resource.name"] != nil && unmarshalExact([]byte(r.Body), &object) == nil {
		return anyValue(object)
	}
	return stringValue(r.Body)
}

// metric returns a metric with one point, or without data if the row has no value.
func (r *row) metric() *metricsv1.Metric {
	m := &metricsv1.Metric{Name: r.MetricName, Unit: r.MetricUnit}
	attributes := r.Attributes.otlp()
	start, end := uint64(r.StartTimeUnix), uint64(r.TimeUnix)

	switch {
	case r.BucketCounts != nil:
		m.Data = histogramData(r.AggregationTemporality, &metricsv1.HistogramDataPoint{
			Attributes: attributes, StartTimeUnixNano: start, TimeUnixNano: end, Flags: r.Flags,
			Count: uint64(r.Count), Sum: &r.Sum, BucketCounts: counts(r.BucketCounts), ExplicitBounds: r.ExplicitBounds,
		})
	case r.PositiveBucketCounts != nil:
		m.Data = exponentialData(r.AggregationTemporality, &metricsv1.ExponentialHistogramDataPoint{
			Attributes: attributes, StartTimeUnixNano: start, TimeUnixNano: end, Flags: r.Flags,
			Count: uint64(r.Count), Sum: &r.Sum, Scale: r.Scale, ZeroCount: uint64(r.ZeroCount),
			Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: r.PositiveOffset, BucketCounts: counts(r.PositiveBucketCounts)},
			Negative: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: r.NegativeOffset, BucketCounts: counts(r.NegativeBucketCounts)},
		})
	case r.Quantiles != nil:
		p := &metricsv1.SummaryDataPoint{
			Attributes: attributes, StartTimeUnixNano: start, TimeUnixNano: end, Flags: r.Flags, Count: uint64(r.Count), Sum: r.Sum,
		}
		for i := range min(len(r.Quantiles), len(r.QuantileValues)) {
			p.QuantileValues = append(p.QuantileValues, &metricsv1.SummaryDataPoint_ValueAtQuantile{Quantile: r.Quantiles[i], Value: r.QuantileValues[i]})
		}

		m.Data = summaryData(p)
	case r.Value != nil:
		points := []*metricsv1.NumberDataPoint{{
			Attributes: attributes, StartTimeUnixNano: start, TimeUnixNano: end, Flags: r.Flags,
			Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: *r.Value},
		}}
		if r.IsMonotonic == nil {
			m.Data = &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: points}}
		} else {
			m.Data = &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{DataPoints: points, AggregationTemporality: r.AggregationTemporality, IsMonotonic: *r.IsMonotonic}}
		}
	}
	return m
}

// quotedUint is a UInt64, which ClickHouse quotes depending on its version and settings.
type quotedUint uint64

// UnmarshalJSON implements json.Unmarshaler.
func (q *quotedUint) UnmarshalJSON(text []byte) error {
	n, err := strconv.ParseUint(strings.Trim(string(text), `"`), 10, 64)
	if err != nil {
		return fmt.Errorf("a duration or count must be a non-negative integer, got %.40s", text)
	}

	*q = quotedUint(n)
	return nil
}

func counts(column []quotedUint) []uint64 {
	out := make([]uint64, len(column))
	for i, n := range column {
		out[i] = uint64(n)
	}
	return out
}

// dateTime is a DateTime or DateTime64 in Unix nanoseconds.
type dateTime uint64

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *dateTime) UnmarshalText(text []byte) error {
	for _, layout := range []string{time.DateTime, time.RFC3339} {
		if t, err := time.Parse(layout, string(text)); err == nil {
			*d = dateTime(max(t.UnixNano(), 0))
			return nil
		}
	}
	return fmt.Errorf("a time must have the form 2026-01-02 15:04:05 or RFC 3339, got %.40q", text)
}

// attributeColumn is a Map(String, String), or a column of the type JSON, which nests keys at dots.
type attributeColumn map[string]any

// integerKey matches the attributes that are integers in the semantic conventions. Other digits, such
// as those of a version or an ID, remain strings.
var integerKey = regexp.MustCompile(`(^http\..*status_code|grpc\.status_code|[._](port|pid|size|count|length|lineno|line\.number))$`)

func (c attributeColumn) otlp() []*commonv1.KeyValue { return c.appendTo(nil, "") }

func (c attributeColumn) appendTo(dst []*commonv1.KeyValue, prefix string) []*commonv1.KeyValue {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		key := prefix + name
		if nested, ok := c[name].(map[string]any); ok {
			dst = attributeColumn(nested).appendTo(dst, key+".")
			continue
		}

		dst = append(dst, &commonv1.KeyValue{Key: key, Value: anyValue(restoreType(key, c[name]))})
	}
	return dst
}

func restoreType(key string, value any) any {
	text, _ := value.(string)
	if text == "true" || text == "false" {
		return text == "true"
	}

	isDigits := text != "" && strings.Trim(text, "0123456789") == ""
	if isDigits && integerKey.MatchString(key) {
		return json.Number(text)
	}
	return value
}

// anyValue converts a result of unmarshalExact.
func anyValue(value any) *commonv1.AnyValue {
	switch v := value.(type) {
	case string:
		return stringValue(v)
	case bool:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: v}}
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}
		}

		f, _ := v.Float64() // infinite if out of range
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: f}}
	case []any:
		array := new(commonv1.ArrayValue)
		for _, element := range v {
			array.Values = append(array.Values, anyValue(element))
		}
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: array}}
	case map[string]any:
		list := new(commonv1.KeyValueList)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			list.Values = append(list.Values, &commonv1.KeyValue{Key: key, Value: anyValue(v[key])})
		}
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_KvlistValue{KvlistValue: list}}
	}
	return new(commonv1.AnyValue)
}
