package otlp

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Writer builds an export request from copies of items of one signal. Consecutive items with
// identical resources, scopes and metrics share a group. Unknown fields are preserved.
//
// The zero value is ready to use. A Writer is not safe for concurrent use.
type Writer struct {
	out  []byte
	open []openGroup // outermost first
	// tail holds the unknown top-level fields of the source requests, which are written last.
	tail   []byte
	latest int // offset of the most recent addition to tail
}

// openGroup is a container whose length is not yet known.
type openGroup struct {
	num       uint32 // field number
	kind      MetricKind
	start     int // offset in out of the header, which precedes the children
	headerLen int
}

// lengthBytes is the space reserved for a length prefix. Any other size requires moving the
// content.
const lengthBytes = 2

// pathGroup is a group's header and its field number in the parent message.
type pathGroup struct {
	header
	num uint32
}

// Grow reserves capacity for n more bytes.
func (w *Writer) Grow(n int) { w.out = slices.Grow(w.out, n) }

// AddSpan appends a span of v. It uses only s.Raw and s.Scope.
func (w *Writer) AddSpan(v *Traces, s *Span) { w.addToScope(&v.Groups, s.Scope, s.Raw) }

// AddSpanWithTraceState is like AddSpan but replaces the tracestate. It also uses s.TraceState.
func (w *Writer) AddSpanWithTraceState(v *Traces, s *Span, state []byte) {
	w.enterScope(&v.Groups, s.Scope)
	w.out = append(protowire.AppendTag(w.out, 2, protowire.BytesType), "01"[:lengthBytes]...)
	start := len(w.out)
	w.out = wire.FixLength(wire.AppendBytes(v.AppendWithoutTraceState(w.out, s), traceStateField, state), start, lengthBytes)
}

// AppendWithoutTraceState appends the encoded span without its tracestate. It uses only s.Raw and
// s.TraceState.
func (v *Traces) AppendWithoutTraceState(dst []byte, s *Span) []byte {
	if s.TraceState.Len == 0 {
		return append(dst, v.BytesOf(s.Raw)...)
	}

	for c := wire.NewCursor(v.Bytes, s.Raw); c.Next(); {
		if c.Num != traceStateField {
			dst = append(dst, v.Bytes[c.Start:c.Pos]...)
		}
	}
	return dst
}

const traceStateField = 3

// AddRecord appends a log record of v. It uses only r.Raw and r.Scope.
func (w *Writer) AddRecord(v *Logs, r *LogRecord) { w.addToScope(&v.Groups, r.Scope, r.Raw) }

func (w *Writer) addToScope(g *Groups, scope int32, raw Range) {
	w.enterScope(g, scope)
	w.out = wire.AppendBytes(w.out, 2, g.BytesOf(raw))
}

func (w *Writer) enterScope(g *Groups, scope int32) {
	s := &g.Scopes[scope]
	w.enter(g.Bytes, &g.root, []pathGroup{{g.Resources[s.Parent].header, 1}, {s.header, 2}})
}

// Bytes returns the request and resets the writer. The result is valid until the writer is used
// again.
func (w *Writer) Bytes() []byte {
	w.leave(0)
	out := append(w.out, w.tail...)
	w.out, w.tail, w.latest = out[:0], w.tail[:0], 0
	return out
}

// enter opens the groups of path that are not open yet. The headers refer to b.
func (w *Writer) enter(b []byte, root *header, path []pathGroup) {
	w.addRootFields(b, root)
	shared := w.shared(b, path)
	w.leave(shared)

	for i := range path[shared:] {
		g := &path[shared+i]
		w.out = append(protowire.AppendTag(w.out, protowire.Number(g.num), protowire.BytesType), "01"[:lengthBytes]...)
		start := len(w.out)
		w.out = g.appendTo(w.out, b)
		w.open = append(w.open, openGroup{num: g.num, kind: g.kind, start: start, headerLen: len(w.out) - start})
	}
}

// addRootFields records the unknown top-level fields of a request.
func (w *Writer) addRootFields(b []byte, root *header) {
	if w.newRootBytes(b, root) > 0 {
		w.latest = len(w.tail)
		w.tail = root.appendTo(w.tail, b)
	}
}

// newRootBytes returns the size of a request's unknown top-level fields, or 0 if they repeat the
// previous ones.
func (w *Writer) newRootBytes(b []byte, root *header) int {
	if root.equal(b, w.tail[w.latest:]) {
		return 0
	}
	return root.size(b)
}

// shared returns the length of the prefix of path that is already open.
func (w *Writer) shared(b []byte, path []pathGroup) int {
	n := 0
	for ; n < min(len(path), len(w.open)); n++ {
		if o := &w.open[n]; o.num != path[n].num || o.kind != path[n].kind || !path[n].equal(b, w.out[o.start:o.start+o.headerLen]) {
			break
		}
	}
	if 0 < n && n < len(path) && path[n-1].kind != MetricNone {
		n-- // a metric has only one data field
	}
	return n
}

// leave closes all but the n outermost groups.
func (w *Writer) leave(n int) {
	for ; len(w.open) > n; w.open = w.open[:len(w.open)-1] {
		w.out = wire.FixLength(w.out, w.open[len(w.open)-1].start, lengthBytes)
	}
}

// sizeWith returns the size that the request would have after adding n bytes under path.
func (w *Writer) sizeWith(b []byte, root *header, path []pathGroup, n int) int {
	shared, more := w.shared(b, path), n
	for i := len(path) - 1; i >= shared; i-- {
		more = wire.SizeField(path[i].num, path[i].size(b)+more)
	}

	grown := 0 // includes the difference between actual and reserved length prefixes
	for i := len(w.open) - 1; i >= 0; i-- {
		if i == shared-1 {
			grown += more
		}

		grown += protowire.SizeVarint(uint64(len(w.out)-w.open[i].start+grown)) - lengthBytes
	}
	if shared == 0 {
		grown += more
	}
	return len(w.out) + grown + len(w.tail) + w.newRootBytes(b, root)
}
