package wal

// Parts smaller than inlineBytes are cheaper to copy than to pass as a separate iovec.
const inlineBytes = 1 << 10

// layout encodes a batch of records for one vectored write. Large parts are referenced in place;
// headers, padding and small parts are copied to inline.
type layout struct {
	parts   [][]byte
	inline  []byte
	flushed int // bytes of inline already referenced by parts
	cursors []cursor
	bytes   int64
	last    recordHeader
}

var (
	padding     [alignment]byte
	emptyHeader [recordHeaderBytes]byte
)

// set encodes batch as the records following position and total, and appends the terminator. Cursor
// offsets are relative to the start of the batch.
func (l *layout) set(id, position, total uint64, batch []*request) {
	l.reset()
	l.last = recordHeader{position: position, total: total}
	for _, r := range batch {
		l.cursors = append(l.cursors, cursor{position: l.last.position, total: l.last.total, offset: l.bytes})
		l.last = recordHeader{
			length: uint32(r.length), payloadChecksum: r.sum,
			position: l.last.position + 1, weight: r.weight, total: l.last.total + r.weight,
		}
		r.position = l.last.position
		l.inline = append(l.inline, emptyHeader[:]...)
		l.last.encode(id, l.inline[len(l.inline)-recordHeaderBytes:])
		l.bytes += recordHeaderBytes
		for _, p := range r.parts {
			l.add(p)
		}
		l.add(padding[:l.last.size()-recordHeaderBytes-int64(r.length)])
	}
	l.add(padding[:terminatorBytes])
	l.flushInline()
	l.bytes -= terminatorBytes
}

func (l *layout) add(p []byte) {
	l.bytes += int64(len(p))
	if len(p) < inlineBytes {
		l.inline = append(l.inline, p...)
		return
	}
	l.flushInline()
	l.parts = append(l.parts, p)
}

// flushInline adds the pending inline bytes to parts. Earlier parts remain valid if inline is
// reallocated.
func (l *layout) flushInline() {
	if len(l.inline) > l.flushed {
		l.parts = append(l.parts, l.inline[l.flushed:])
		l.flushed = len(l.inline)
	}
}

// reset drops all references to caller-owned memory.
func (l *layout) reset() {
	clear(l.parts)
	l.parts, l.inline, l.flushed, l.cursors, l.bytes = l.parts[:0], l.inline[:0], 0, l.cursors[:0], 0
}
