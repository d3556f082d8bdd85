package processor

import (
	"slices"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// Attribute keys for sequence numbers; see the package documentation.
const (
	StreamKey = attribute.Key("triflow.sequence.stream")
	FirstKey  = attribute.Key("triflow.sequence.first")
	CountKey  = attribute.Key("triflow.sequence.count")
)

// sequencer assigns the sequence numbers of a stream. Every dequeued or dropped span consumes one.
type sequencer struct {
	stream  string
	next    int64
	skipped uint64
}

// skip consumes a number for each span dropped since the last call. dropped is cumulative.
func (s *sequencer) skip(dropped uint64) {
	s.next += int64(dropped - s.skipped)
	s.skipped = dropped
}

// take reserves count numbers and returns the first.
func (s *sequencer) take(count int) (first int64) {
	first = s.next
	s.next += int64(count)
	return first
}

// sequencedSpan embeds ReadOnlySpan because that interface has an unexported method.
type sequencedSpan struct {
	sdktrace.ReadOnlySpan
	attributes []attribute.KeyValue
}

// withSequence wraps s with the sequence attributes. It does not modify s, which other processors
// share.
func withSequence(s sdktrace.ReadOnlySpan, stream string, first int64, count int) sequencedSpan {
	return sequencedSpan{s, append(slices.Clip(s.Attributes()), StreamKey.String(stream), FirstKey.Int64(first), CountKey.Int(count))}
}

func (s sequencedSpan) Attributes() []attribute.KeyValue { return s.attributes }
