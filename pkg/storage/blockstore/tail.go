package blockstore

import "slices"

// tail is the append-only buffer of unflushed chunks that will form the next block.
type tail struct {
	start   Location // location of the first chunk
	chunks  []Chunk
	entries []Entry
	bytes   int // total data size
}

// add appends chunks and takes ownership of them. The location is used only if the tail is empty.
func (t *tail) add(at Location, chunks []Chunk) {
	if len(t.chunks) == 0 {
		t.start = at
	}

	for _, p := range chunks {
		at := t.start
		at.Index = uint32(len(t.chunks))
		t.chunks = append(t.chunks, p)
		t.entries = append(t.entries, Entry{Position{p.Start, p.ID}, p.Duration, at, uint32(len(p.Data))})
		t.bytes += len(p.Data)
	}
}

func (t *tail) contains(p Location) bool {
	return len(t.chunks) > 0 && p.Segment == t.start.Segment && p.Offset == t.start.Offset
}

// block returns an in-memory block listing the chunks that may contain all terms.
func (t *tail) block(terms []uint64) *block {
	b := &block{data: make([][]byte, len(t.chunks)), header: blockHeader{bounds: emptyBounds()}}
	for i := range t.chunks {
		p := &t.chunks[i]
		b.data[i] = p.Data
		if p.Terms == nil || containsAll(p.Terms, terms) {
			b.entries = append(b.entries, t.entries[i])
			b.header.bounds = b.header.union(bounds{p.Start, p.Start, p.Duration, p.Duration})
		}
	}

	return b
}

func containsAll(terms, wanted []uint64) bool {
	for _, term := range wanted {
		if !slices.Contains(terms, term) {
			return false
		}
	}
	return true
}
