package otlp

import (
	"bytes"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// header locates the fields of a container other than its children: the resource or scope, schema
// URL, metric name and unit, and unknown fields. Encoders write them before and after the children;
// interleaved is set if some lie between children.
type header struct {
	all         Range  // the entire container
	first, last uint32 // extent of the children; both equal end() if there are none
	id          schema.MessageID
	kind        MetricKind // distinguishes otherwise equal metrics; 0 for other containers
	interleaved bool
}

func newHeader(id schema.MessageID, all Range) header {
	end := all.Off + all.Len
	return header{all: all, first: end, last: end, id: id}
}

func (h *header) end() uint32 { return h.all.Off + h.all.Len }

// empty reports whether the container has no children.
func (h *header) empty() bool { return h.first == h.end() }

// addChild records the field at c as a child. Children must be added in order.
func (h *header) addChild(c *wire.Cursor) {
	switch {
	case h.empty():
		h.first = uint32(c.Start)
	case h.last != uint32(c.Start):
		h.interleaved = true
	}

	h.last = uint32(c.Pos)
}

// appendTo appends the header fields, read from b, to dst.
func (h *header) appendTo(dst, b []byte) []byte {
	if !h.interleaved {
		return append(append(dst, b[h.all.Off:h.first]...), b[h.last:h.end()]...)
	}

	for c := wire.NewCursor(b, h.all); c.Next(); {
		if !h.id.IsChild(&c) {
			dst = append(dst, b[c.Start:c.Pos]...)
		}
	}
	return dst
}

// size returns the encoded size of the header.
func (h *header) size(b []byte) int {
	if h.interleaved {
		return len(h.appendTo(nil, b))
	}
	return int(h.first - h.all.Off + h.end() - h.last)
}

// equal reports whether the header encodes to written.
func (h *header) equal(b, written []byte) bool {
	if h.interleaved {
		return bytes.Equal(h.appendTo(nil, b), written)
	}

	head, tail := b[h.all.Off:h.first], b[h.last:h.end()]
	return len(written) == len(head)+len(tail) && bytes.Equal(head, written[:len(head)]) && bytes.Equal(tail, written[len(head):])
}
