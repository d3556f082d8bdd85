package otlp

import (
	"fmt"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Rejection summarizes the items rejected for one violation and describes the first of them.
type Rejection struct {
	Violation Violation
	// Items is the number of rejected items.
	Items int
	// Path locates the invalid field, using protobuf field names; see JSONPath.
	Path string
	// Text describes the actual and expected values.
	Text string
	// Item locates the first rejected item or container in Request.Bytes, excluding its tag and
	// length.
	Item Range
}

// Rejections returns one Rejection per violation, in order of first occurrence.
func (r *Request) Rejections() []Rejection { return r.rejections(r.edits) }

// SourceRejections is like Rejections but covers only Sources()[i].
func (r *Request) SourceRejections(i int) []Rejection {
	from := sort.Search(len(r.edits), func(e int) bool { return int(r.edits[e].source) >= i })
	to := sort.Search(len(r.edits), func(e int) bool { return int(r.edits[e].source) > i })
	return r.rejections(r.edits[from:to])
}

func (r *Request) rejections(edits []edit) []Rejection {
	var out []Rejection
	var index [256]int // 1-based index into out, by violation
	for i := range edits {
		e := &edits[i]
		if e.violation == 0 {
			continue
		}
		if at := index[e.violation]; at > 0 {
			out[at-1].Items += int(e.items)
			continue
		}

		out = append(out, r.explain(e))
		index[e.violation] = len(out)
	}
	return out
}

func (r *Request) explain(e *edit) Rejection {
	field := wire.Cursor{Buf: r.Bytes, Pos: int(e.start), End: int(e.end)}
	field.Next()
	out := Rejection{Violation: e.violation, Items: int(e.items), Item: field.Range()}
	if e.itemErr != nil {
		out.Path, out.Text = e.itemErr.Path, e.itemErr.Text
	} else {
		out.Path, out.Text = r.path(int(e.at)), r.reason(e)
		switch missing := e.at == e.start; e.violation {
		case ViolationTraceID, ViolationSpanID, ViolationParentID:
			if missing {
				out.Path += "." + e.violation.String()
			}
		case ViolationBuckets:
			name, _ := r.bucketMismatch(e)
			out.Path += "." + name
		case ViolationFuture:
			out.Path += ".time_unix_nano"
		}
	}
	if name, ok := r.metricAt(int(e.start)); ok {
		out.Text = fmt.Sprintf("metric %q: %s", name, out.Text)
	}
	return out
}

// reason describes the actual and expected values.
func (r *Request) reason(e *edit) string {
	switch e.violation {
	case ViolationTraceID:
		return r.idReason(e, 16)
	case ViolationSpanID, ViolationParentID:
		return r.idReason(e, 8)
	case ViolationFuture:
		return fmt.Sprintf("more than %v ahead of the server's clock", eventtime.MaxSkew)
	case ViolationNegativeDelta:
		return "negative, want at least 0 for a delta of a monotonic sum"
	case ViolationDepth:
		return fmt.Sprintf("values nested deeper than %d", MaxDepth)
	case ViolationCount:
		return fmt.Sprintf("more than %d elements", MaxElements)
	case ViolationBuckets:
		_, text := r.bucketMismatch(e)
		return text
	}
	return e.violation.String()
}

func (r *Request) idReason(e *edit, want int) string {
	field := wire.Cursor{Buf: r.Bytes, Pos: int(e.at), End: int(e.end)}
	field.Next()

	switch n := field.Pos - field.Off; {
	case e.at == e.start:
		return fmt.Sprintf("missing, want %d bytes", want)
	case n == 0:
		return fmt.Sprintf("empty, want %d bytes", want)
	case n == want:
		return "all zero, want a valid ID"
	default:
		return fmt.Sprintf("%d bytes, want %d", n, want)
	}
}

// bucketMismatch returns the inconsistent field of a histogram point and a description.
func (r *Request) bucketMismatch(e *edit) (field, text string) {
	id, c := r.fieldAt(int(e.start))
	return sumBuckets(r.Bytes, schema.Messages[id].Field(c.Num).Message, c.Range()).mismatch()
}

// sourceAt returns a cursor positioned before the source that contains offset, and its index.
func (r *Request) sourceAt(offset int) (wire.Cursor, int) {
	i := sort.Search(len(r.sources), func(i int) bool { return r.sources[i].start > offset }) - 1
	return wire.Cursor{Buf: r.Bytes, Pos: r.sources[i].start, End: len(r.Bytes)}, i
}

// path returns the path of the field at offset.
func (r *Request) path(offset int) string {
	c, source := r.sourceAt(offset)
	return pathTo(c, r.Signal.root(), source, offset)
}

// fieldAt returns the enclosing message type of the field at start, and a cursor on the field.
func (r *Request) fieldAt(start int) (schema.MessageID, wire.Cursor) {
	m := r.Signal.root()
	c, _ := r.sourceAt(start)
	for c.Next() && c.Start != start {
		if f := schema.Messages[m].Field(c.Num); start < c.Pos && f != nil && f.Kind == schema.KindMessage {
			m, c = f.Message, wire.NewCursor(r.Bytes, c.Range())
		}
	}
	return m, c
}

// metricAt returns the truncated name of the metric that contains offset, if any.
func (r *Request) metricAt(offset int) (string, bool) {
	m := r.Signal.root()
	c, _ := r.sourceAt(offset)
	for m != schema.Metric {
		if !c.Next() {
			return "", false
		}

		f := schema.Messages[m].Field(c.Num)
		if !f.IsMessage(c.Type) || offset >= c.Pos {
			continue
		}

		if c.Start == offset && f.Message != schema.Metric {
			return "", false
		}

		m, c = f.Message, wire.NewCursor(r.Bytes, c.Range())
	}

	var name []byte
	for c.Next() {
		if c.Num == 1 && c.Type == wire.Bytes {
			name = c.Value()
		}
	}

	return truncate(string(name), 64), true
}

// MaxMessageBytes is the maximum length of the result of Request.Message.
const MaxMessageBytes = 1024

// Message returns the error message of a partial success response: the first rejection of each
// kind, then the first repair of each kind as a warning. Paths use JSON field names if json is set.
// The result is valid UTF-8 of at most MaxMessageBytes, and empty for a valid request.
func (r *Request) Message(json bool) string {
	var lines []string
	add := func(got, path, text string, n int) {
		if json {
			path = JSONPath(path)
		}

		line := got + truncatePath(path) + ": " + truncate(text, 256)
		if n > 1 {
			line += fmt.Sprintf("; and %d more", n-1)
		}

		lines = append(lines, line)
	}

	for _, f := range r.Rejections() {
		add("", f.Path, f.Text, f.Items)
	}

	for _, f := range r.Repairs() {
		add("warning: ", f.Path, f.Text, f.Count)
	}
	return truncate(strings.Join(lines, ". "), MaxMessageBytes)
}

// truncate returns s as valid UTF-8 of at most n bytes.
func truncate(s string, n int) string {
	const dots = "…"
	if s = strings.ToValidUTF8(s, string(utf8.RuneError)); len(s) <= n {
		return s
	}

	for n -= len(dots); !utf8.RuneStart(s[n]); n-- {
	}
	return s[:n] + dots
}

// truncatePath elides the middle of a long path; its ends identify the item and the field.
func truncatePath(path string) string {
	const head, tail = 120, 60
	if len(path) <= head+tail {
		return path
	}
	return path[:head] + "…" + path[len(path)-tail:]
}
