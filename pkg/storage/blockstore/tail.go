package blockstore

import "slices"

// tail is the loose pieces: those that will be in the next block. Their owner keeps them until that is written. What is in it stays
// as it is; only more comes.
type tail struct {
	at     Place // of the first
	pieces []Piece
	found  []Found
	bytes  int // of data
}

// add appends pieces, which it keeps, if they are behind those that are there.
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

// holds tells whether a place is in the tail.
func (t *tail) holds(p Place) bool {
	return len(t.pieces) > 0 && p.Segment == t.at.Segment && p.Offset == t.at.Offset
}

// block gives the pieces that may have all terms.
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
