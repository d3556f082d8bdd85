package assembly

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// There is no index of open traces: it would cost each span something. A search goes through the slots for those that were opened last,
// looks into these where they lie, and copies the few that it lists. It holds a shard for some microseconds at a time, so
// that spans do not wait for it.

const (
	// openEffort is how many open traces a search looks into.
	openEffort = 10_000
	// openGlance is how many slots, or spans of a trace, are looked at while their shard is held.
	openGlance = 1024
)

// opened is a slot with an open trace, by when that was opened.
type opened struct {
	at          int64
	shard, slot uint32
}

// latest are the open traces that were opened last.
type latest struct {
	all []opened
	// since is when the first of those was opened that still count.
	since int64
	// more tells that there are others.
	more bool
}

func (l *latest) add(o opened) {
	if o.at < l.since {
		return
	}
	if l.all = append(l.all, o); len(l.all) == 2*openEffort {
		l.cut()
	}
}

// cut leaves the last openEffort.
func (l *latest) cut() {
	if len(l.all) > openEffort {
		slices.SortFunc(l.all, func(a, b opened) int { return cmp.Compare(b.at, a.at) })
		l.all, l.since, l.more = l.all[:openEffort], l.all[openEffort-1].at, true
	}
}

// latest gives the traces that are open, the last ones.
func (s *Service) latest() (l latest) {
	for n := range s.shards {
		for from := uint32(0); s.shards[n].opened(from, uint32(n), &l); {
			from += openGlance
		}
	}
	l.cut()
	return l
}

// opened adds the open traces of some slots, and tells whether there are further slots.
func (s *shard) opened(from, number uint32, to *latest) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until := min(from+openGlance, s.slots.count)
	for i := from; i < until; i++ {
		if at := s.slots.at(i).opened; at != 0 {
			to.add(opened{at: at, shard: number, slot: i})
		}
	}
	return until < s.slots.count
}

// glimpse looks into open traces, one after the other.
type glimpse struct {
	query *Query
	seen  evidence
	// at is where the trace begins, as far as it was looked at, and end its last time, in Unix ns.
	at   blockstore.Position
	end  uint64
	next int // span to look at
	room trace
	// found are the traces that fit.
	found []blockstore.Position
}

func (g *glimpse) begin() {
	g.seen, g.at, g.end, g.next = g.query.evidence(), blockstore.Position{Start: math.MaxInt64}, 0, 0
}

// look looks at some more spans of a trace, and tells whether there are others.
func (g *glimpse) look(t *trace, most int) (more bool) {
	until := min(g.next+most, len(t.entries))
	for ; g.next < until; g.next++ {
		e := &t.entries[g.next]
		g.seen.add(&t.parts[e.part].batch.view, &otlp.Span{Raw: e.raw, Name: e.name, Keys: e.keys, Resource: e.resource, Status: e.status}, t.service(e))
		if at := cmp.Or(e.start, e.end); at != 0 {
			g.at.Start = min(g.at.Start, int64(at))
		}
		g.end = max(g.end, e.start, e.end)
	}
	return until < len(t.entries)
}

// finish notes a trace that was looked at as a whole, if it fits.
func (g *glimpse) finish(t id.Trace, opened int64) {
	g.at.ID = t
	duration := int64(0)
	if g.end == 0 {
		g.at.Start = opened
	} else {
		duration = int64(g.end) - g.at.Start
	}
	q := g.query
	switch {
	case !g.seen.fits(), duration < int64(q.MinDuration), q.MaxDuration > 0 && duration > int64(q.MaxDuration):
	case !q.From.IsZero() && g.at.Start < blockstore.UnixNano(q.From), !q.Until.IsZero() && g.at.Start >= blockstore.UnixNano(q.Until):
	default:
		g.found = append(g.found, g.at)
	}
}

// open looks into an open trace, unless it has closed.
func (g *glimpse) open(s *shard, o opened) {
	g.begin()
	some := func() (more bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		l := s.slots.at(o.slot)
		if l.opened != o.at {
			return false
		}
		if more = g.look(s.slots.look(o.slot, &g.room), openGlance); !more {
			g.finish(l.id, o.at)
		}
		return more
	}
	for some() {
	}
}

// glimpseWaiting looks into traces that are closed and not decided, from the latest on, and tells whether there are more than it looked
// at. Some may go meanwhile: then those before them are looked at twice, and none is missed.
func (s *Service) glimpseWaiting(g *glimpse) (more bool) {
	some := func(until int) (from int) {
		s.waitingMu.Lock()
		defer s.waitingMu.Unlock()
		from = min(until, len(s.waiting))
		for spans := 0; from > 0 && spans < openGlance; {
			from--
			t := s.waiting[from]
			g.begin()
			g.look(t, len(t.entries))
			g.finish(t.id, t.opened)
			spans += len(t.entries)
		}
		return from
	}
	until := some(math.MaxInt)
	for first := until; until > 0 && first-until < openEffort; {
		until = some(until)
	}
	return until > 0
}

// findOpen gives the undecided traces that fit a query, each once, the newest start first, and whether there were too many to look at
// all.
func (s *Service) findOpen(q *Query) (found []blockstore.Position, more bool) {
	g := glimpse{query: q}
	last := s.latest()
	for _, o := range last.all {
		g.open(&s.shards[o.shard], o)
	}
	more = s.glimpseWaiting(&g) || last.more
	return newestFirst(g.found), more
}

// newestFirst sorts places by start, and leaves each trace once, with its latest.
func newestFirst(found []blockstore.Position) []blockstore.Position {
	slices.SortFunc(found, func(a, b blockstore.Position) int {
		return cmp.Or(cmp.Compare(b.Start, a.Start), a.ID.Compare(b.ID))
	})
	seen := make(map[id.Trace]bool, len(found))
	return slices.DeleteFunc(found, func(at blockstore.Position) bool {
		was := seen[at.ID]
		seen[at.ID] = true
		return was
	})
}

// Position returns the sort key of the trace in search results.
func (r *Row) position() blockstore.Position {
	if r.at != (blockstore.Position{}) {
		return r.at
	}
	return blockstore.Position{Start: r.start().UnixNano(), ID: r.trace()}
}

// openAtOnce is how many open traces a search has in memory with their spans.
const openAtOnce = 20

// openRows gives the rows of undecided traces, in their order, until there are so many. Those of which something is stored are found
// there.
func (s *Service) openRows(found []blockstore.Position, limit int) (rows []*Row, err error) {
	for some := range slices.Chunk(found, openAtOnce) {
		if len(rows) >= limit {
			break
		}
		var fresh []id.Trace
		var places []blockstore.Position
		for _, at := range some {
			if _, err := s.store.Row(at.ID); errors.Is(err, ErrNotFound) {
				fresh, places = append(fresh, at.ID), append(places, at)
			} else if err != nil {
				return nil, err
			}
		}
		for i, u := range s.copyUndecided(fresh...) {
			if len(u.spans) == 0 {
				continue // it was decided meanwhile
			}
			r, err := readOpen(fresh[i], u.spans, u.state)
			if err != nil {
				return nil, err
			}
			s.noteClocks(r.row, nil, r.pic, s.deps.Now())
			r.row.at = places[i]
			rows = append(rows, r.row)
		}
	}
	return rows[:min(len(rows), limit)], nil
}
