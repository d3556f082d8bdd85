package soak

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	collectorlogs "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectormetrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectortrace "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

type signal int

const (
	traces signal = iota
	logs
	metrics
	numSignals
)

// export is an encoded request whose items carry sequence numbers that can be rewritten in place:
// in the span ID of spans and log records, and in the value of data points. It is not safe for
// concurrent use.
type export struct {
	signal  signal
	body    []byte
	offsets []int // positions of the sequence numbers in body
}

// newExport returns an export whose items each carry textBytes of random text.
func newExport(s signal, items, textBytes int) (*export, error) {
	random := rand.New(rand.NewPCG(1, uint64(items)))
	placeholders := make([][]byte, items)
	words := make([]string, items)
	for i := range placeholders {
		placeholders[i] = binary.BigEndian.AppendUint64(nil, random.Uint64()|1) // nonzero and unique within the body
		word := make([]byte, textBytes)
		for j := range word {
			word[j] = byte('a' + random.IntN(26))
		}

		words[i] = string(word)
	}

	body, err := proto.Marshal(messageOf(s, placeholders, words))
	if err != nil {
		return nil, fmt.Errorf("encode export: %w", err)
	}

	e := &export{signal: s, body: body}
	for at := 0; len(placeholders) > 0; placeholders = placeholders[1:] {
		at += bytes.Index(body[at:], placeholders[0])
		e.offsets = append(e.offsets, at)
	}
	return e, nil
}

func messageOf(s signal, placeholders [][]byte, words []string) proto.Message {
	trace := bytes.Repeat([]byte{7}, 16)
	switch s {
	case traces:
		scope := &tracev1.ScopeSpans{}
		for i, id := range placeholders {
			scope.Spans = append(scope.Spans, &tracev1.Span{
				TraceId: trace, SpanId: id, Name: "work", StartTimeUnixNano: 1, EndTimeUnixNano: 2, Attributes: attribute(words[i]),
			})
		}
		return &collectortrace.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{scope}}}}
	case logs:
		scope := &logsv1.ScopeLogs{}
		for i, id := range placeholders {
			scope.LogRecords = append(scope.LogRecords, &logsv1.LogRecord{TraceId: trace, SpanId: id, TimeUnixNano: 1, Attributes: attribute(words[i])})
		}
		return &collectorlogs.ExportLogsServiceRequest{ResourceLogs: []*logsv1.ResourceLogs{{ScopeLogs: []*logsv1.ScopeLogs{scope}}}}
	default:
		gauge := &metricsv1.Gauge{}
		for i, id := range placeholders {
			gauge.DataPoints = append(gauge.DataPoints, &metricsv1.NumberDataPoint{
				TimeUnixNano: 1, Attributes: attribute(words[i]), Value: &metricsv1.NumberDataPoint_AsInt{AsInt: int64(binary.LittleEndian.Uint64(id))},
			})
		}

		scope := &metricsv1.ScopeMetrics{Metrics: []*metricsv1.Metric{{Name: "load", Data: &metricsv1.Metric_Gauge{Gauge: gauge}}}}
		return &collectormetrics.ExportMetricsServiceRequest{ResourceMetrics: []*metricsv1.ResourceMetrics{{ScopeMetrics: []*metricsv1.ScopeMetrics{scope}}}}
	}
}

func attribute(text string) []*commonv1.KeyValue {
	return []*commonv1.KeyValue{{Key: "text", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}}}
}

func (e *export) items() int { return len(e.offsets) }

// renumber assigns consecutive sequence numbers starting at first, which must be positive.
func (e *export) renumber(first uint64) {
	for i, at := range e.offsets {
		binary.BigEndian.PutUint64(e.body[at:], first+uint64(i))
	}
}

func (e *export) clone() *export {
	return &export{signal: e.signal, body: slices.Clone(e.body), offsets: e.offsets}
}

// paths holds the protobuf field path from a request to its sequence numbers.
var paths = [numSignals][]protowire.Number{
	traces:  {1, 2, 2, 2},
	logs:    {1, 2, 2, 10},
	metrics: {1, 2, 2, 5, 1, 6},
}

// appendSequenceNumbers appends the sequence numbers of all items in payload to dst.
func appendSequenceNumbers(dst []uint64, s signal, payload []byte) ([]uint64, error) {
	return appendFields(dst, paths[s], payload)
}

func appendFields(dst []uint64, path []protowire.Number, b []byte) ([]uint64, error) {
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}

		size := protowire.ConsumeFieldValue(field, kind, b[n:])
		if size < 0 {
			return nil, protowire.ParseError(size)
		}

		value := b[n : n+size]
		b = b[n+size:]
		if field != path[0] {
			continue
		}
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if len(path) > 1 {
			var err error
			if dst, err = appendFields(dst, path[1:], value); err != nil {
				return nil, err
			}
			continue
		}
		if len(value) != 8 {
			return nil, fmt.Errorf("sequence number must be 8 bytes, got %d", len(value))
		}

		dst = append(dst, binary.BigEndian.Uint64(value))
	}
	return dst, nil
}
