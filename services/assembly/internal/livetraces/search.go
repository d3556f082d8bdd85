package livetraces

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Live traces have no search index, which would add a cost to every span. A search scans the newest
// traces in place and holds a shard lock for only microseconds at a time.

const (
	// MaxScannedTraces is the number of open traces, and of waiting traces, that a search scans.
	MaxScannedTraces = 10_000
	// scanBatch is the number of slots or spans scanned per lock acquisition.
	scanBatch = 1024
)

// slotRef refers to an open trace. The opening time detects reuse of the slot.
type slotRef struct {
	opened      int64
	shard, slot uint32
}

// newestTraces collects the most recently opened traces.
type newestTraces struct {
	tenant string
	all    []slotRef
	// since is the opening time of the oldest trace retained.
	since int64
	// more is set once traces have been discarded.
	more bool
}

func (n *newestTraces) add(o slotRef) {
	if o.opened < n.since {
		return
	}
	if n.all = append(n.all, o); len(n.all) == 2*MaxScannedTraces {
		n.truncate()
	}
}

// truncate keeps the newest MaxScannedTraces.
func (n *newestTraces) truncate() {
	if len(n.all) > MaxScannedTraces {
		slices.SortFunc(n.all, func(a, b slotRef) int { return cmp.Compare(b.opened, a.opened) })
		n.all, n.since, n.more = n.all[:MaxScannedTraces], n.all[MaxScannedTraces-1].opened, true
	}
}

// newest returns the most recently opened traces.
func (buf *Buffer) newest(tenant string) newestTraces {
	l := newestTraces{tenant: tenant}
	for n := range buf.shards {
		for from := uint32(0); buf.shards[n].collect(from, uint32(n), &l); {
			from += scanBatch
		}
	}
	l.truncate()
	return l
}

// collect adds the traces in one batch of slots and reports whether more slots follow.
func (s *shard) collect(from, number uint32, to *newestTraces) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	until := min(from+scanBatch, s.slots.count)
	for i := from; i < until; i++ {
		if at := s.slots.at(i).Opened; at != 0 && s.slots.tenant(i) == to.tenant {
			to.add(slotRef{opened: at, shard: number, slot: i})
		}
	}
	return until < s.slots.count
}

// liveTraceScanner matches live traces against a query, one at a time.
type liveTraceScanner struct {
	query   *tracestore.Query
	matcher tracestore.Matcher
	// The start and end of the spans scanned so far, in Unix nanoseconds.
	start   int64
	end     uint64
	next    int // index of the next span
	scratch Trace
	found   []model.Match
}

func (sc *liveTraceScanner) reset() {
	sc.matcher, sc.start, sc.end, sc.next = sc.query.Matcher(nil), math.MaxInt64, 0, 0
}

// scan examines up to limit more spans and reports whether any remain.
func (sc *liveTraceScanner) scan(t *Trace, limit int) (more bool) {
	until := min(sc.next+limit, len(t.Entries))
	for ; sc.next < until; sc.next++ {
		e := &t.Entries[sc.next]
		sc.matcher.AddEntry(&t.Parts[e.Part].Batch.View, e, t.service(e))
		if at := model.EventTime(e.Start, e.End, 0); at != 0 {
			sc.start = min(sc.start, at)
		}

		sc.end = max(sc.end, e.Start, e.End)
	}
	return until < len(t.Entries)
}

// finish records a fully scanned trace if it matches.
func (sc *liveTraceScanner) finish(t id.Trace, opened int64) {
	duration := int64(0)
	if sc.end == 0 {
		sc.start = opened
	} else {
		duration = int64(sc.end) - sc.start
	}
	if sc.matcher.Matches() && sc.query.MatchesTimes(sc.start, time.Duration(duration)) {
		sc.found = append(sc.found, model.TraceKey{Tenant: sc.query.Tenant, ID: t}.Match(sc.start))
	}
}

// scanOpen scans a trace unless it closes first.
func (sc *liveTraceScanner) scanOpen(s *shard, o slotRef) {
	sc.reset()

	step := func() (more bool) {
		s.mu.Lock()
		defer s.mu.Unlock()

		l := s.slots.at(o.slot)
		if l.Opened != o.opened || s.slots.tenant(o.slot) != sc.query.Tenant {
			return false
		}
		if more = sc.scan(s.slots.peek(o.slot, &sc.scratch), scanBatch); !more {
			sc.finish(l.id, o.opened)
		}
		return more
	}
	for step() {
	}
}

// scanWaiting scans closed traces, newest first, and reports whether it stopped early. A concurrent
// flush can cause a trace to be scanned twice, but never skipped.
func (buf *Buffer) scanWaiting(g *liveTraceScanner) (more bool) {
	scanned := 0
	step := func(until int) (from int) {
		buf.waitingMu.Lock()
		defer buf.waitingMu.Unlock()

		from = min(until, len(buf.waiting))
		for spans := 0; from > 0 && spans < scanBatch; {
			from--
			t := buf.waiting[from]
			if t.Tenant != g.query.Tenant {
				spans++
				continue
			}
			scanned++
			g.reset()
			g.scan(t, len(t.Entries))
			g.finish(t.ID, t.Opened)
			spans += len(t.Entries)
		}
		return from
	}
	until := step(math.MaxInt)
	for until > 0 && scanned < MaxScannedTraces {
		until = step(until)
	}
	return until > 0
}

// Search returns the positions of the live traces that match q, unordered and possibly repeated,
// and reports whether the scan was truncated. It ignores the limit and cursor of q, and filter
// conditions on the root and duration of a trace.
func (buf *Buffer) Search(q *tracestore.Query) (found []model.Match, more bool) {
	g := liveTraceScanner{query: q}
	last := buf.newest(q.Tenant)
	for _, o := range last.all {
		g.scanOpen(&buf.shards[o.shard], o)
	}

	more = buf.scanWaiting(&g) || last.more
	return g.found, more
}
