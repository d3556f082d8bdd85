package otlp

import (
	"iter"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Span is a view of one span.
type Span struct {
	Trace id.Trace
	ID    id.Span
	// Parent is zero for a root span.
	Parent id.Span
	// Start and End are in Unix nanoseconds.
	Start, End uint64
	// Name and TraceState locate strings.
	Name, TraceState Range
	// Raw is the Span message, without its tag and length.
	Raw Range
	// Flags holds the W3C trace flags in bits 0-7 and the remote parent flags in bits 8 and 9.
	Flags uint32
	// Resource and Scope are indexes into the Traces that this view belongs to.
	Resource, Scope int32
	// Keys is a filter of the attribute keys.
	Keys KeyFilter
	// Attrs, Events and Links are element counts.
	Attrs, Events, Links uint32
	// Kind and Status are OTLP enum values, or 0 if above 255.
	Kind, Status uint8
	// Ordered is set if the fields up to the end time come first, in field number order and without
	// duplicates, as ScanHead requires.
	Ordered bool
	// Violation is the first violation found, or zero.
	Violation Violation
}

// Traces is a view of an ExportTraceServiceRequest or the wire-compatible TracesData. The zero
// value is ready to use. Concurrent reads are safe, but Scan requires exclusive access.
type Traces struct {
	Groups
	// Spans has every span, in order.
	Spans []Span
}

// Scan indexes b, which must not change while t is in use. The error is a *MalformedError.
func (t *Traces) Scan(b []byte, level Level) error {
	t.Spans = t.Spans[:0]
	return t.scan(schema.TracesRequest, b, level, t)
}

func (t *Traces) add(scope int32, rng Range) (int, wire.Status) {
	t.Spans = append(t.Spans, Span{Raw: rng, Resource: int32(len(t.Resources)) - 1, Scope: scope})
	return t.Spans[len(t.Spans)-1].scan(t.Bytes, t.level)
}

func (t *Traces) count() int { return len(t.Spans) }

func (t *Traces) invalidate(from int, f Violation) {
	for i := from; i < len(t.Spans); i++ {
		t.Spans[i].Violation = worse(t.Spans[i].Violation, f)
	}
}

// SpanAttr finds an attribute of a span. It allocates nothing.
func (t *Traces) SpanAttr(s *Span, key string) (Value, bool) {
	if !s.Keys.MayContain(key) {
		return Value{}, false
	}
	return findAttr(t.Bytes, s.Raw, 9, key)
}

// SpanAttrs yields the attributes of a span. The keys alias t.Bytes.
func (t *Traces) SpanAttrs(s *Span) iter.Seq2[[]byte, Value] {
	return attrs(t.Bytes, s.Raw, 9)
}

// StatusMessage returns a copy of the span's status message.
func (t *Traces) StatusMessage(s *Span) string { return t.Text(t.statusMessage(s)) }

// StatusMessageBytes returns the span's status message, which aliases t.Bytes.
func (t *Traces) StatusMessageBytes(s *Span) []byte { return t.BytesOf(t.statusMessage(s)) }

func (t *Traces) statusMessage(s *Span) Range {
	message := Range{}
	for c := wire.NewCursor(t.Bytes, s.Raw); c.Next(); {
		if c.Num != 15 || c.Type != wire.Bytes {
			continue
		}

		for m := wire.NewCursor(t.Bytes, c.Range()); m.Next(); {
			if m.Num == 2 && m.Type == wire.Bytes {
				message = m.Range()
			}
		}
	}
	return message
}

// EventOrLink is a view of a span event or a span link.
type EventOrLink struct {
	// Name and Time (Unix nanoseconds) are set for events only.
	Name Range
	Time uint64
	// Raw is the encoded message.
	Raw Range

	attrs uint32 // field number of the attributes
}

// Events yields the events of a span.
func (t *Traces) Events(s *Span) iter.Seq[EventOrLink] { return t.eventsOrLinks(s, 11, 3) }

// Links yields the links of a span.
func (t *Traces) Links(s *Span) iter.Seq[EventOrLink] { return t.eventsOrLinks(s, 13, 4) }

func (t *Traces) eventsOrLinks(s *Span, num, attrs uint32) iter.Seq[EventOrLink] {
	return func(yield func(EventOrLink) bool) {
		for c := wire.NewCursor(t.Bytes, s.Raw); c.Next(); {
			if c.Num != num || c.Type != wire.Bytes {
				continue
			}

			p := EventOrLink{Raw: c.Range(), attrs: attrs}
			for m := wire.NewCursor(t.Bytes, p.Raw); num == 11 && m.Next(); {
				switch {
				case m.Num == 1 && m.Type == wire.Fixed64:
					p.Time = m.Val
				case m.Num == 2 && m.Type == wire.Bytes:
					p.Name = m.Range()
				}
			}
			if !yield(p) {
				return
			}
		}
	}
}

// LinkTarget returns the IDs of the linked span. An ID of the wrong length is returned as zero.
func (t *Traces) LinkTarget(link EventOrLink) (trace id.Trace, span id.Span) {
	for c := wire.NewCursor(t.Bytes, link.Raw); c.Next(); {
		switch {
		case c.Num == 1 && c.Type == wire.Bytes && len(c.Value()) == len(trace):
			trace = id.Trace(c.Value())
		case c.Num == 2 && c.Type == wire.Bytes && len(c.Value()) == len(span):
			span = id.Span(c.Value())
		}
	}
	return trace, span
}

// EventOrLinkAttr looks up an attribute of an event or link.
func (t *Traces) EventOrLinkAttr(p EventOrLink, key string) (Value, bool) {
	return findAttr(t.Bytes, p.Raw, p.attrs, key)
}

// EventOrLinkAttrs yields the attributes of an event or link. The keys alias t.Bytes.
func (t *Traces) EventOrLinkAttrs(p EventOrLink) iter.Seq2[[]byte, Value] {
	return attrs(t.Bytes, p.Raw, p.attrs)
}
