package assembly

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// Live traces have no search index, which would add a cost to every span. A search scans the newest
// traces in place and holds a shard lock for only microseconds at a time.

const (
	// MaxScannedTraces is the number of open traces, and of waiting traces, that a search scans.
	openEffort = 10_000
	// scanBatch is the number of slots or spans scanned per lock acquisition.
	openGlance = 1024
)

// slotRef refers to an open trace. The opening time detects reuse of the slot.
type opened struct {
	at          int64
	shard, slot uint32
}

// newestTraces collects the most recently opened traces.
type latest struct {
	all []opened
	// since is the opening time of the oldest trace retained.
	since int64
	// more is set once traces have been discarded.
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

// truncate keeps the newest MaxScannedTraces.
func (l *latest) cut() {
	if len(l.all) > openEffort {
		slices.SortFunc(l.all, func(a, b opened) int { return cmp.Compare(b.at, a.at) })
		l.all, l.since, l.more = l.all[:openEffort], l.all[openEffort-1].at, true
	}
}

// newest returns the most recently opened traces.
func (s *Buffer) latest() (l latest) {
	for n := range s.shards {
		for from := uint32(0); s.shards[n].opened(from, uint32(n), &l); {
			from += openGlance
		}
	}
	l.cut()
	return l
}

// collect adds the traces in one batch of slots and reports whether more slots follow.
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

// liveTraceScanner matches live traces against a query, one at a time.
type glimpse struct {
	query *Query
	seen  evidence
	// The start and end of the spans scanned so far, in Unix nanoseconds.
	at    blockstore.Position
	end   uint64
	next  int // index of the next span
	room  trace
	found []blockstore.Position
}

func (g *glimpse) begin() {
	g.seen, g.at, g.end, g.next = g.query.evidence(), blockstore.Position{Start: math.MaxInt64}, 0, 0
}

// scan examines up to limit more spans and reports whether any remain.
func (g *glimpse) look(t *trace, most int) (more bool) {
	until := min(g.next+most, len(t.entries))
	for ; g.next < until; g.next++ {
		e := &t.entries[g.next]
		g.seen.addEntry(&t.parts[e.part].batch.view, e, t.service(e))
		if at := cmp.Or(e.start, e.end); at != 0 {
			g.at.Start = min(g.at.Start, int64(at))
		}
		g.end = max(g.end, e.start, e.end)
	}
	return until < len(t.entries)
}

// finish records a fully scanned trace if it matches.
func (g *glimpse) finish(t id.Trace, opened int64) {
	g.at.ID = t
	duration := int64(0)
	if g.end == 0 {
		g.at.Start = opened
	} else {
		duration = int64(g.end) - g.at.Start
	}
	if g.seen.fits() && g.query.matchesTimes(g.at.Start, time.Duration(duration)) {
		g.found = append(g.found, g.at)
	}
}

// scanOpen scans a trace unless it closes first.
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

// scanWaiting scans closed traces, newest first, and reports whether it stopped early. A concurrent
// flush can cause a trace to be scanned twice, but never skipped.
func (s *Buffer) glimpseWaiting(g *glimpse) (more bool) {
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

// Search returns the positions of the live traces that match q, unordered and possibly repeated,
// and reports whether the scan was truncated. It ignores the limit and cursor of q.
func (s *Buffer) findOpen(q *Query) (found []blockstore.Position, more bool) {
	g := glimpse{query: q}
	last := s.latest()
	for _, o := range last.all {
		g.open(&s.shards[o.shard], o)
	}
	more = s.glimpseWaiting(&g) || last.more
	return g.found, more
}

// newestFirst sorts positions in search order and keeps the first of each trace.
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

// liveCopyBatch is the number of live traces that a search copies at once.
const openAtOnce = 20

// liveSummaries summarizes up to limit live traces in order. It skips those that are partly stored,
// because the store search finds them.
func (s *Local) openRows(found []blockstore.Position, limit int) (rows []*Row, err error) {
	for some := range slices.Chunk(found, openAtOnce) {
		if len(rows) >= limit {
			break
		}
		var fresh []id.Trace
		var places []blockstore.Position
		for _, at := range some {
			if _, err := s.Store.Row(at.ID); errors.Is(err, ErrNotFound) {
				fresh, places = append(fresh, at.ID), append(places, at)
			} else if err != nil {
				return nil, err
			}
		}
		for i, u := range s.Live.copyUndecided(fresh...) {
			if len(u.spans) == 0 {
				continue // flushed concurrently
			}
			r, err := readOpen(fresh[i], u.spans, u.state)
			if err != nil {
				return nil, err
			}
			r.row.noteClocks(s.Clocks, nil, r.pic, s.Now())
			r.row.at = places[i]
			rows = append(rows, r.row)
		}
	}
	return rows[:min(len(rows), limit)], nil
}
