package recording

import (
	"encoding/binary"

	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// precisionNanos is the precision of all timestamps in a recording.
	precisionNanos = 10_000
	spanIDBytes    = 8
)

// compactor removes the random digits that make up most of a compressed recording. It keeps trace IDs,
// because samplers depend on their randomness and log texts quote them.
type compactor struct {
	traces map[string]*traceNumbers
}

// traceNumbers has the number of a trace and the numbers of its spans, in order of first mention.
type traceNumbers struct {
	trace uint32
	spans map[string]uint32
}

// compact truncates the timestamps and renumbers the span IDs of an OTLP message and its descendants.
func (c *compactor) compact(m protoreflect.Message) {
	fields := m.Descriptor().Fields()

	for i := range fields.Len() {
		field := fields.Get(i)
		if !m.Has(field) {
			continue
		}

		switch value := m.Get(field); field.Name() {
		case "time_unix_nano", "start_time_unix_nano", "end_time_unix_nano", "observed_time_unix_nano":
			m.Set(field, protoreflect.ValueOfUint64(value.Uint()/precisionNanos*precisionNanos))
		case "span_id", "parent_span_id":
			traceID := m.Get(fields.ByName("trace_id")).Bytes()
			m.Set(field, protoreflect.ValueOfBytes(c.renumber(traceID, value.Bytes())))
		case "attributes": // numerous, and without such fields
		default:
			c.compactChildren(field, value)
		}
	}
}

func (c *compactor) compactChildren(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch {
	case field.Message() == nil:
	case field.IsList():
		for i := range value.List().Len() {
			c.compact(value.List().Get(i).Message())
		}
	default:
		c.compact(value.Message())
	}
}

// renumber returns the new ID of a span. An invalid ID stays invalid.
func (c *compactor) renumber(traceID, spanID []byte) []byte {
	if len(spanID) != spanIDBytes || binary.BigEndian.Uint64(spanID) == 0 {
		return spanID
	}

	numbers := c.traces[string(traceID)]
	if numbers == nil {
		numbers = &traceNumbers{trace: uint32(len(c.traces)), spans: map[string]uint32{}}
		c.traces[string(traceID)] = numbers
	}
	if numbers.spans[string(spanID)] == 0 {
		numbers.spans[string(spanID)] = uint32(len(numbers.spans) + 1)
	}

	id := binary.BigEndian.AppendUint32(nil, numbers.trace)
	return binary.BigEndian.AppendUint32(id, numbers.spans[string(spanID)])
}
