package model

import (
	"encoding/binary"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// maxOutlineSpans bounds an outline. Larger traces are aggregated from their stored spans.
const maxOutlineSpans = 500

// SpanOutline holds the span fields that most aggregations need.
type SpanOutline struct {
	// Group is an index into TraceSummary.Groups.
	Group        uint64
	Kind, Status uint8
	// The start is in Unix nanoseconds and the duration in nanoseconds.
	Start    int64
	Duration uint64
}

// outline encodes each span as
//
//	group, status × 8 + kind, start relative to the trace, duration
//
// It returns nil if the trace has too many spans.
func (tv *TraceView) outline(summary *TraceSummary) (b []byte) {
	if summary.MoreGroups || len(tv.Entries) > maxOutlineSpans {
		return nil
	}

	begin := summary.Start().UnixNano()
	b = make([]byte, 0, 16*len(tv.Entries))
	for i := range tv.Entries {
		e := &tv.Entries[i]
		b = binary.AppendUvarint(b, uint64(tv.spanGroup[i]))
		b = append(b, ValidEnum(e.Status, otlp.StatusError)<<3|ValidEnum(e.Kind, otlp.KindConsumer))
		b = binary.AppendVarint(b, EventTime(e.Start, e.End, begin)-begin)
		b = binary.AppendUvarint(b, SpanDuration(e.Start, e.End))
	}
	return b
}

// ReadOutline decodes one span of the outline of a trace that starts at begin.
func ReadOutline(r *codec.Reader, begin int64) (o SpanOutline) {
	o.Group = r.Uvarint()
	packed := r.Byte()
	o.Status, o.Kind = packed>>3, packed&7
	o.Start, o.Duration = begin+r.Varint(), r.Uvarint()
	return o
}

// ValidEnum returns the OTLP enum value n, or 0 if it exceeds last.
func ValidEnum(n, last uint8) uint8 {
	if n > last {
		return 0
	}
	return n
}

// EventTime returns the first nonzero of a span's start, its end and the trace's start.
func EventTime(start, end uint64, begin int64) int64 {
	switch {
	case start != 0:
		return int64(start)
	case end != 0:
		return int64(end)
	}
	return begin
}

// SpanDuration returns end - start, or 0 if the timestamps are missing or reversed.
func SpanDuration(start, end uint64) uint64 {
	if start == 0 || end < start {
		return 0
	}
	return end - start
}
