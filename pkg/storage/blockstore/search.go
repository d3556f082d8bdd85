package blockstore

import (
	"container/heap"
	"math"
	"slices"
	"time"
)

// Query selects pieces.
type Query struct {
	// Bounds of the start in Unix ns, and of the duration in ns, all inclusive.
	MinStart, MaxStart, MinDuration, MaxDuration int64
	// Parts tells that pieces have parts, each with a start from that of its piece until the duration of it is over. The bounds of the
	// start are for the parts then.
	Parts bool
	// Terms that a piece must have, all of them.
	Terms []uint64
	// After is where the search before ended; nil for the first.
	After *Position
	// Limit is how many pieces are given, Effort how many a call looks at, about; an answer may have fewer than Limit
	// for it. To look into a segment or a block counts as a piece.
	Limit, Effort int
}

// All gives the query without bounds. Limit and Effort are zero.
func All() Query {
	return Query{MinStart: math.MinInt64, MaxStart: math.MaxInt64, MaxDuration: math.MaxInt64}
}

// UnixNano gives the Unix time of t in ns, or the nearest that there is.
func UnixNano(t time.Time) int64 {
	switch {
	case t.Before(time.Unix(0, math.MinInt64)):
		return math.MinInt64
	case t.After(time.Unix(0, math.MaxInt64)):
		return math.MaxInt64
	}
	return t.UnixNano()
}

// Hit is a piece that a search looks at.
type Hit struct {
	Found
	archive *Archive
	block   *block
}

// Data gives the data of the piece. It is good as long as the search asks about it.
func (h *Hit) Data() ([]byte, error) {
	h.archive.mu.RLock()
	defer h.archive.mu.RUnlock()
	if err := h.block.unpack(); err != nil {
		h.archive.report(err)
		return nil, err
	}
	return h.block.data[h.Place.Index], nil
}

// Search gives the pieces that accept takes, in the order of Position, and where to go on; nil at the end. It asks in no
// order, and about pieces that do not have the terms too. Blocks that are damaged or dropped meanwhile are passed over.
func (a *Archive) Search(q Query, accept func(*Hit) (bool, error)) (hits []Found, next *Position, err error) {
	return a.search(&q, func(h *Hit, take func(Position)) (int, error) {
		ok, err := accept(h)
		if ok && err == nil {
			take(h.Position)
		}
		return 1, err
	})
}

// SearchParts is Search for parts. look is asked about a piece, takes those that are wanted of its parts for which q.Has, and tells at
// how many it looked: each is a piece for Effort. No two parts have the same position, and none has an id of zeros.
func (a *Archive) SearchParts(q Query, look func(h *Hit, take func(Position)) (looked int, err error)) (hits []Found, next *Position, err error) {
	q.Parts = true
	return a.search(&q, look)
}

func (a *Archive) search(q *Query, look func(*Hit, func(Position)) (int, error)) (hits []Found, next *Position, err error) {
	front := a.candidates(q)
	for work := 0; len(front) > 0; {
		c := heap.Pop(&front).(candidate)
		if c.what == piece {
			if hits = append(hits, c.Found); len(hits) == q.Limit && len(front) > 0 {
				return hits, &c.Position, nil
			}
			continue
		}
		// Everything before c has been given. From there the next call makes headway, if this one has.
		if work >= q.Effort && (q.After == nil || c.Start < q.After.Start) {
			return hits, &Position{Start: c.Start}, nil
		}
		work++
		if c.what == wholeSegment {
			a.choose(q, c.Place, &front)
			continue
		}
		b := c.block
		if b == nil {
			if b = a.open(c.Place); b == nil {
				continue
			}
		}
		for _, f := range b.found {
			if !q.fits(&f) {
				continue
			}
			looked, err := look(&Hit{Found: f, archive: a, block: b}, func(p Position) {
				f.Position = p
				heap.Push(&front, candidate{Found: f})
			})
			if err != nil && !Lost(err) {
				return nil, nil, err
			}
			work += looked
		}
	}
	return hits, nil, nil
}

// Choose gives the blocks that may have what q asks for, in no order. Limit and Effort do not count.
func (a *Archive) Choose(q Query) (at []Place) {
	front := a.candidates(&q)
	for len(front) > 0 {
		c := heap.Pop(&front).(candidate)
		if c.what == wholeSegment {
			a.choose(&q, c.Place, &front)
		} else {
			at = append(at, c.Place)
		}
	}
	return at
}

// Look asks about the pieces in a block that are within the bounds of q, also about those that do not have the terms. What is damaged
// or dropped is passed over.
func (a *Archive) Look(q *Query, at Place, ask func(*Hit) error) error {
	b := a.open(at)
	if b == nil {
		return nil
	}
	for _, f := range b.found {
		if !q.fits(&f) {
			continue
		}
		if err := ask(&Hit{Found: f, archive: a, block: b}); err != nil && !Lost(err) {
			return err
		}
	}
	return nil
}

// Spread gives at most n-1 starts, the latest first, between which there are about as many pieces in each of n parts.
func (a *Archive) Spread(n int) (starts []int64) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	var all []int64
	for _, s := range a.segments {
		for i := range s.blocks {
			all = append(all, s.blocks[i].MaxStart)
		}
	}
	slices.Sort(all)
	for i := n - 1; i > 0 && len(all) > 0; i-- {
		starts = append(starts, all[len(all)*i/n])
	}
	return slices.Compact(starts)
}

// fits tells that a piece is within the bounds and comes after the search before.
func (q *Query) fits(f *Found) bool {
	return q.reaches(&bounds{f.Start, f.Start, f.Duration, f.Duration}) && (q.Parts || q.After == nil || q.After.Before(f.Position))
}

// Has tells that a part with this position is within the bounds and comes after the search before.
func (q *Query) Has(p Position) bool {
	return p.Start >= q.MinStart && p.Start <= q.MaxStart && (q.After == nil || q.After.Before(p))
}

// reaches tells that something within b may be within the bounds.
func (q *Query) reaches(b *bounds) bool {
	return q.last(b) >= q.MinStart && b.MinStart <= q.latest() && b.MaxDuration >= q.MinDuration && b.MinDuration <= q.MaxDuration
}

// last is the latest start of what lies within b.
func (q *Query) last(b *bounds) int64 {
	if q.Parts {
		return b.over()
	}
	return b.MaxStart
}

// latest is the latest start that is not behind the search.
func (q *Query) latest() int64 {
	if q.After != nil {
		return min(q.MaxStart, q.After.Start)
	}
	return q.MaxStart
}

// candidates gives the segments that may have pieces within the bounds, and the loose pieces, each where its first could be. The
// place of a segment is its end: a search does not see what comes behind, where the loose pieces may come to be.
func (a *Archive) candidates(q *Query) front {
	a.mu.RLock()
	defer a.mu.RUnlock()
	var f front
	for _, s := range a.segments {
		if q.reaches(&s.bounds) {
			f = append(f, q.candidate(wholeSegment, &s.bounds, Place{Segment: s.number, Offset: s.end}))
		}
	}
	if b := a.tail.block(q.Terms); len(b.found) > 0 && q.reaches(&b.head.bounds) {
		c := q.candidate(wholeBlock, &b.head.bounds, a.tail.at)
		c.block = b
		f = append(f, c)
	}
	heap.Init(&f)
	return f
}

// choose adds the blocks of a segment that may have pieces with the terms, each where its first could be.
func (a *Archive) choose(q *Query, end Place, f *front) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	s := a.segment(end.Segment)
	if s == nil {
		return
	}
	may := a.with(s, q.Terms)
	for i := range s.blocks {
		if h := &s.blocks[i]; h.Offset < end.Offset && may.has(i) && q.reaches(&h.bounds) {
			heap.Push(f, q.candidate(wholeBlock, &h.bounds, s.place(h.Offset)))
		}
	}
}

func (q *Query) candidate(what uint8, b *bounds, p Place) candidate {
	return candidate{Found: Found{Position: Position{Start: min(q.last(b), q.latest())}, Place: p}, what: what}
}

// candidate is a piece that was accepted, or what is to be looked into.
type candidate struct {
	Found
	what  uint8
	block *block // of loose pieces
}

const (
	piece uint8 = iota
	wholeBlock
	wholeSegment
)

// front is a heap of what comes next. What is whole has no id, and so comes before the pieces with its start.
type front []candidate

func (f front) Len() int           { return len(f) }
func (f front) Less(i, j int) bool { return f[i].Before(f[j].Position) }
func (f front) Swap(i, j int)      { f[i], f[j] = f[j], f[i] }
func (f *front) Push(c any)        { *f = append(*f, c.(candidate)) }
func (f *front) Pop() any {
	old := *f
	c := old[len(old)-1]
	*f = old[:len(old)-1]
	return c
}
