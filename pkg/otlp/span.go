package otlp

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// OTLP SpanKind and StatusCode values.
const (
	KindUnspecified uint8 = 0
	KindInternal    uint8 = 1
	KindServer      uint8 = 2
	KindClient      uint8 = 3
	KindProducer    uint8 = 4
	KindConsumer    uint8 = 5

	StatusOK    uint8 = 1
	StatusError uint8 = 2
)

// scan decodes the message at s.Raw. As in protobuf, the last occurrence of a field wins.
func (s *Span) scan(b []byte, level Level) (int, wire.Status) {
	traceLen, spanLen, parentLen, last := 0, 0, 0, uint32(0)
	s.Keys, s.Ordered = KeyFilter{low: filterInitialized}, true
	c := wire.NewCursor(b, s.Raw)
	if n := s.fastHead(b[s.Raw.Off : s.Raw.Off+s.Raw.Len]); n > 0 {
		s.Trace, traceLen, spanLen, last = id.Trace(b[c.Pos+2:]), len(s.Trace), len(s.ID), lastHeadField
		c.Pos += n
	}

	for c.Next() {
		if c.Num <= lastHeadField {
			s.Ordered = s.Ordered && c.Num > last
		}

		last = min(c.Num, lastHeadField+1)
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 1<<3 | wire.Bytes:
			traceLen = copyID(s.Trace[:], c.Value())
		case 2<<3 | wire.Bytes:
			spanLen = copyID(s.ID[:], c.Value())
		case 3<<3 | wire.Bytes:
			s.TraceState = c.Range()
		case 4<<3 | wire.Bytes:
			parentLen = copyID(s.Parent[:], c.Value())
		case 5<<3 | wire.Bytes:
			s.Name = c.Range()
		case 6<<3 | wire.Varint:
			s.Kind = enumByte(c.Val)
		case 7<<3 | wire.Fixed64:
			s.Start = c.Val
		case 8<<3 | wire.Fixed64:
			s.End = c.Val
		case 9<<3 | wire.Bytes:
			if level == LevelFraming { // single-pass readers do not need the key filter
				s.Attrs += 1 + c.SkipRun()
				s.Keys = KeyFilter{}
			} else {
				s.Attrs += s.Keys.addRun(&c)
			}
		case 11<<3 | wire.Bytes:
			s.Events++
		case 13<<3 | wire.Bytes:
			s.Links++
		case 15<<3 | wire.Bytes:
			if at, status := s.scanStatus(b, c.Range()); status != wire.OK {
				return at, status
			}
		case 16<<3 | wire.Fixed32:
			s.Flags = uint32(c.Val)
		}
	}

	switch {
	case c.Status != wire.OK || level == LevelFraming:
	case level == LevelAll:
		return s.validate(b)
	case traceLen != len(s.Trace) || s.Trace.IsZero():
		s.Violation = ViolationTraceID
	case spanLen != len(s.ID) || s.ID.IsZero():
		s.Violation = ViolationSpanID
	case parentLen != 0 && parentLen != len(s.Parent):
		s.Violation = ViolationParentID
	case !validText(b, s.Name) || !validText(b, s.TraceState):
		s.Violation = ViolationUTF8
	}
	return c.Start, c.Status
}

// lastHeadField is the field number of end_time_unix_nano. The fields up to it are the span's head.
const lastHeadField = 8

// ScanHead decodes only the span ID, parent ID, tracestate, name, kind and timestamps from s.Raw.
// An earlier scan must have reported the span as Ordered.
func (g *Groups) ScanHead(s *Span) {
	if s.fastHead(g.Bytes[s.Raw.Off:s.Raw.Off+s.Raw.Len]) > 0 {
		return
	}

	for c := wire.NewCursor(g.Bytes, s.Raw); c.Next() && c.Num <= lastHeadField; {
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 2<<3 | wire.Bytes:
			copyID(s.ID[:], c.Value())
		case 3<<3 | wire.Bytes:
			s.TraceState = c.Range()
		case 4<<3 | wire.Bytes:
			copyID(s.Parent[:], c.Value())
		case 5<<3 | wire.Bytes:
			s.Name = c.Range()
		case 6<<3 | wire.Varint:
			s.Kind = enumByte(c.Val)
		case 7<<3 | wire.Fixed64:
			s.Start = c.Val
		case 8<<3 | wire.Fixed64:
			s.End = c.Val
		}
	}
}

// fastHead decodes a typical head, which has short strings and omits at most the tracestate and
// parent ID. It returns the number of bytes read, or 0 for any other layout.
func (s *Span) fastHead(b []byte) int {
	const ids = 2 + 16 + 2 + 8
	if len(b) < ids+2 {
		return 0
	}

	hasTraceID := b[0] == 1<<3|wire.Bytes && b[1] == 16
	hasSpanID := b[18] == 2<<3|wire.Bytes && b[19] == 8
	if !hasTraceID || !hasSpanID {
		return 0
	}

	var state, name Range
	var parent id.Span
	p := ids
	if b[p] == 3<<3|wire.Bytes && b[p+1] < 0x80 {
		state = Range{Off: s.Raw.Off + uint32(p) + 2, Len: uint32(b[p+1])}
		p += 2 + int(b[p+1])
	}

	if len(b)-p >= 2+8+2 && b[p] == 4<<3|wire.Bytes && b[p+1] == 8 {
		parent = id.Span(b[p+2 : p+10])
		p += 2 + 8
	}

	if len(b)-p < 2 || b[p] != 5<<3|wire.Bytes || b[p+1] >= 0x80 {
		return 0
	}

	name = Range{Off: s.Raw.Off + uint32(p) + 2, Len: uint32(b[p+1])}
	p += 2 + int(b[p+1])
	if len(b)-p < 2+9+9 {
		return 0
	}

	rest := b[p : p+2+9+9]
	hasKind := rest[0] == 6<<3 && rest[1] < 0x80
	hasTimes := rest[2] == 7<<3|wire.Fixed64 && rest[11] == 8<<3|wire.Fixed64
	if !hasKind || !hasTimes {
		return 0
	}

	s.ID = id.Span(b[20:28])
	s.TraceState = state
	s.Parent = parent
	s.Name = name
	s.Kind = rest[1]
	s.Start, s.End = binary.LittleEndian.Uint64(rest[3:]), binary.LittleEndian.Uint64(rest[12:])
	return p + len(rest)
}

// validate applies the same checks as Request.
func (s *Span) validate(b []byte) (at int, status wire.Status) {
	if _, ok := fastSpan(b[s.Raw.Off : s.Raw.Off+s.Raw.Len]); !ok {
		s.Violation, at, status = findViolation(b, schema.Span, s.Raw)
	}
	return at, status
}

func validText(b []byte, r Range) bool { return utf8.Valid(b[r.Off : r.Off+r.Len]) }

func (s *Span) scanStatus(b []byte, r Range) (int, wire.Status) {
	c := wire.NewCursor(b, r)
	for c.Next() {
		if c.Num == 3 && c.Type == wire.Varint {
			s.Status = enumByte(c.Val)
		}
	}
	return c.Start, c.Status
}

// enumByte narrows an enum value, mapping values above 255 to 0.
func enumByte(v uint64) uint8 {
	if uint32(v) > 255 {
		return 0
	}
	return uint8(v)
}
