package otlpfile

import (
	"bytes"
	"encoding/binary"
	"iter"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
)

// Field numbers. The first three are the same for all signals.
const (
	resourcesField = 1
	scopesField    = 2
	itemsField     = 2

	spanIDField          = 2
	spanStartField       = 7
	spanEndField         = 8
	logTimeField         = 1
	logObservedTimeField = 11
	metricNameField      = 1
	gaugeField           = 5  // the first data type
	summaryField         = 11 // the last data type
	pointsField          = 1
	pointTimeField       = 3
)

// protobufSignal returns the signal of a request, which only the wire types of its items reveal.
func protobufSignal(request []byte) otlp.Signal {
	signal := otlp.SignalLogs
	for item := range items(request) {
		if fixed64(item, spanStartField) != 0 {
			return otlp.SignalTraces
		}

		// In a span without a start time, this field is the trace ID.
		for name := range fields(item, metricNameField, protowire.BytesType) {
			if isTraceID(name) {
				return otlp.SignalTraces
			}

			signal = otlp.SignalMetrics
		}
	}
	return signal
}

func isTraceID(b []byte) bool {
	const traceIDBytes = 16

	return len(b) == traceIDBytes && (!utf8.Valid(b) || bytes.ContainsFunc(b, unicode.IsControl))
}

// fields yields the values of a field, without length prefixes. It stops at malformed input.
func fields(message []byte, number protowire.Number, wireType protowire.Type) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := message; len(rest) > 0; {
			n, t, size := protowire.ConsumeField(rest)
			if size < 0 {
				return
			}

			_, _, tagSize := protowire.ConsumeTag(rest)
			value := rest[tagSize:size]
			if t == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if n == number && t == wireType && !yield(value) {
				return
			}

			rest = rest[size:]
		}
	}
}

// items yields the spans, log records or metrics of a request.
func items(request []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for resource := range fields(request, resourcesField, protowire.BytesType) {
			for scope := range fields(resource, scopesField, protowire.BytesType) {
				for item := range fields(scope, itemsField, protowire.BytesType) {
					if !yield(item) {
						return
					}
				}
			}
		}
	}
}

func fixed64(message []byte, number protowire.Number) uint64 {
	for value := range fields(message, number, protowire.Fixed64Type) {
		return binary.LittleEndian.Uint64(value)
	}
	return 0
}
