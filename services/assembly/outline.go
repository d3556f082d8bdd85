package assembly

import (
	"cmp"
	"encoding/binary"

	"github.com/triflow/triflow/pkg/otlp"
)

// maxOutlineSpans bounds an outline. Larger traces are aggregated from their stored spans.
const maxOutline = 500

// SpanOutline holds the span fields that most aggregations need.
type outlined struct {
	// Group is an index into TraceSummary.Groups.
	group        uint64
	kind, status uint8
	// The start is in Unix nanoseconds and the duration in nanoseconds.
	start    int64
	duration uint64
}

// outline encodes each span as
//
//	group, status × 8 + kind, start relative to the trace, duration
//
// It returns nil if the trace has too many spans.
func (p *picture) outline(row *Row) (b []byte) {
	if row.More || len(p.entries) > maxOutline {
		return nil
	}
	begin := row.start().UnixNano()
	b = make([]byte, 0, 16*len(p.entries))
	for i := range p.entries {
		e := &p.entries[i]
		b = binary.AppendUvarint(b, uint64(p.group[i]))
		b = append(b, known(e.status, otlp.StatusError)<<3|known(e.kind, otlp.KindConsumer))
		b = binary.AppendVarint(b, filed(e.start, e.end, begin)-begin)
		b = binary.AppendUvarint(b, lasted(e.start, e.end))
	}
	return b
}

// ReadOutline decodes one span of the outline of a trace that starts at begin.
func readOutlined(r *reader, begin int64) (o outlined) {
	o.group = r.uvarint()
	marks := r.flags()
	o.status, o.kind = marks>>3, marks&7
	o.start, o.duration = begin+r.varint(), r.uvarint()
	return o
}

// ValidEnum returns the OTLP enum value n, or 0 if it exceeds last.
func known(n, last uint8) uint8 {
	if n > last {
		return 0
	}
	return n
}

// EventTime returns the first nonzero of a span's start, its end and the trace's start.
func filed(start, end uint64, begin int64) int64 {
	if at := cmp.Or(start, end); at != 0 {
		return int64(at)
	}
	return begin
}

// SpanDuration returns end - start, or 0 if the timestamps are missing or reversed.
func lasted(start, end uint64) uint64 {
	if start == 0 || end < start {
		return 0
	}
	return end - start
}
