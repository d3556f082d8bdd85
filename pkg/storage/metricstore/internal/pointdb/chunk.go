package pointdb

import (
	"encoding/binary"
	"math"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// chunk holds windows of one series of increments in time order. Each is encoded as the distance from
// the previous window, or from zero, and its length-prefixed value.
type chunk []byte

// A level 0 row of increments starts with one of these bytes.
const (
	// rowWindow precedes a single value. Only earlier versions write it.
	rowWindow = 0
	rowChunk  = 1
)

// chunkWriter builds a chunk.
type chunkWriter struct {
	chunk chunk
	last  int64 // time of the last window, or 0
}

func (w *chunkWriter) reset() { *w = chunkWriter{chunk: w.chunk[:0]} }

// append adds a window that follows the previous one.
func (w *chunkWriter) append(at int64, value []byte) {
	w.chunk = binary.AppendUvarint(w.chunk, uint64(at-w.last))
	w.chunk = codec.AppendBytes(w.chunk, value)
	w.last = at
}

// exhausted is the time of a cursor that has passed the last window.
const exhausted = math.MaxInt64

// cursor is a position in a chunk.
type cursor struct {
	at    int64
	value []byte
	rest  codec.Reader
}

func (c chunk) first() cursor {
	first := cursor{rest: codec.Reader{Buf: c}}
	first.next()
	return first
}

// firstOfRow returns the first window of a level 0 row of increments whose key has the given time.
func firstOfRow(at int64, row []byte) cursor {
	r := codec.Reader{Buf: row}
	switch r.Byte() {
	case rowWindow:
		return cursor{at: at, value: r.Buf}
	case rowChunk:
		return chunk(r.Buf).first()
	}
	return cursor{at: exhausted, rest: codec.Reader{Failed: true}}
}

func (c *cursor) next() {
	if len(c.rest.Buf) == 0 {
		c.at = exhausted
		return
	}

	c.at += int64(c.rest.Uvarint())
	c.value = c.rest.Bytes()
	if c.rest.Failed {
		c.at = exhausted
	}
}

// skipThrough advances to the first window after a time.
func (c *cursor) skipThrough(at int64) {
	c.skipBefore(at + 1)
}

// skipBefore advances to the first window from a time on. It returns the time of the last window that it has passed, and
// the number of bytes after that one. ok is false if it has passed none.
func (c *cursor) skipBefore(at int64) (last int64, restBytes int, ok bool) {
	if c.at >= at {
		return 0, 0, false
	}

	// Unlike next, this loop stores no pointer, which is slow during a garbage collection.
	last, rest := c.at, c.rest.Buf

	for {
		distance, n := binary.Uvarint(rest)
		if n <= 0 || last+int64(distance) >= at {
			break
		}

		size, m := binary.Uvarint(rest[n:])
		if m <= 0 || size > uint64(len(rest)-n-m) {
			break // next reports the error
		}

		last += int64(distance)
		rest = rest[n+m+int(size):]
	}

	c.at = last
	c.rest.Buf = rest
	c.next()

	return last, len(rest), true
}

// after returns the first window after a time. It does not read the chunk if there is none.
func (w *chunkWriter) after(at int64) cursor {
	if at >= w.last {
		return cursor{at: exhausted}
	}

	c := w.chunk.first()
	c.skipThrough(at)

	return c
}

// splitAt returns the windows before a time, and the first of the other windows. It does not read the
// chunk if all windows are before that time.
func (w *chunkWriter) splitAt(at int64) (before chunkWriter, rest cursor) {
	if at > w.last {
		return *w, cursor{at: exhausted}
	}

	rest = w.chunk.first()

	last, restBytes, ok := rest.skipBefore(at)
	if !ok {
		return chunkWriter{chunk: w.chunk[:0]}, rest
	}

	return chunkWriter{chunk: w.chunk[:len(w.chunk)-restBytes], last: last}, rest
}

// merger adds chunks, reusing its buffers.
type merger struct {
	tail    chunkWriter
	value   []byte
	scratch [2]histogram.FloatHistogram
}

// add adds the windows from b on to those of c, in place.
func (m *merger) add(c *chunkWriter, b cursor) error {
	// Most additions change only the end of c.
	unchanged, a := c.splitAt(b.at)

	m.tail.reset()
	m.tail.last = unchanged.last

	for a.at != exhausted || b.at != exhausted {
		switch {
		case a.at < b.at:
			m.tail.append(a.at, a.value)
			a.next()
		case b.at < a.at:
			m.tail.append(b.at, b.value)
			b.next()
		default:
			if err := m.appendSum(a.at, a.value, b.value); err != nil {
				return err
			}
			a.next()
			b.next()
		}
	}
	if a.rest.Failed || b.rest.Failed {
		return ErrCorrupt
	}

	c.chunk = append(unchanged.chunk, m.tail.chunk...)
	c.last = m.tail.last

	return nil
}

func (m *merger) appendSum(at int64, x, y []byte) error {
	a, b := codec.Reader{Buf: x}, codec.Reader{Buf: y}
	sum, addend := ReadValue(&a, &m.scratch[0]), ReadValue(&b, &m.scratch[1])
	if a.Failed || b.Failed {
		return ErrCorrupt
	}

	sum.Add(addend)
	sum.round()
	m.value = sum.Append(m.value[:0])
	m.tail.append(at, m.value)
	return nil
}
