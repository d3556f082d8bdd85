package blockstore

import "slices"

// tail is the append-only buffer of unflushed chunks that will form the next block.
type tail struct {
	at     Place // location of the first chunk
	pieces []Piece
	found  []Found
	bytes  int // total data size
}

// add appends chunks and takes ownership of them. The location is used only if the tail is empty.
func (t *tail) add(at Place, pieces []Piece) {
	if len(t.pieces) == 0 {
		t.at = at
	}
	for _, p := range pieces {
		at := t.at
		at.Index = uint32(len(t.pieces))
		t.pieces = append(t.pieces, p)
		t.found = append(t.found, Found{Position{p.Start, p.ID}, p.Duration, at, uint32(len(p.Data))})
		t.bytes += len(p.Data)
	}
}

func (t *tail) holds(p Place) bool {
	return len(t.pieces) > 0 && p.Segment == t.at.Segment && p.Offset == t.at.Offset
}

// block returns an in-memory block listing the chunks that may contain all terms.
func (t *tail) block(terms []uint64) *block {
	b := &block{data: make([][]byte, len(t.pieces)), head: head{bounds: noBounds()}}
	for i := range t.pieces {
		p := &t.pieces[i]
		b.data[i] = p.Data
		if p.Terms == nil || !slices.ContainsFunc(terms, func(term uint64) bool { return !slices.Contains(p.Terms, term) }) {
			b.found = append(b.found, t.found[i])
			b.head.bounds = b.head.and(bounds{p.Start, p.Start, p.Duration, p.Duration})
		}
	}
	return b
}
