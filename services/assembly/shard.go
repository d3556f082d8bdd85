package assembly

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/id"
)

// shard holds the open traces for a subset of trace IDs.
type shard struct {
	mu    sync.Mutex // guards all fields
	index index
	slots slots
	wheel wheel
	due   []uint32 // reused by close
	// failed lists open traces that received their first error since the last DrainFailed.
	failed []id.Trace
}

// insert adds a group to its trace. It appends to fresh the spans that metrics should count: new
// spans and finished copies of unfinished ones.
func (s *shard) take(b *batch, in *intake, g group, now int64, w *waits, fresh []int32) []int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := &in.view.Spans[g.first].Trace
	at, known := s.index.find(&s.slots, key)
	if !known {
		at = s.slots.begin(*key, b.received, now)
		s.index.add(key, at)
	}
	before := *s.slots.progress(at)
	fresh = s.slots.add(at, b, in, g, fresh)
	p := s.slots.progress(at)
	if p.failed && !before.failed && len(s.failed) < earlyTraces {
		s.failed = append(s.failed, *key)
	}
	if len(w.services) > 0 {
		for i := g.first; i >= 0; i = in.next[i] {
			p.deadline = max(p.deadline, w.services[b.services[in.view.Spans[i].Resource]])
		}
	}
	p.touched = now
	if due := w.due(p, relaxed); !known || due < now || p.rooted && !before.rooted || p.deadline != before.deadline {
		s.schedule(at, due)
	}
	return fresh
}

// schedule sets the timer of a slot and invalidates its previous one.
func (s *shard) schedule(slot uint32, at int64) {
	s.wheel.add(at, turn{slot: slot, ticket: s.slots.ticket(slot)})
}

// close removes the traces that are due and appends them to dst.
func (s *shard) close(now int64, w *waits, p pressure, into []*trace) []*trace {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := s.due[:0]
	if p != relaxed {
		for at := range s.index.all() {
			if w.due(s.slots.progress(at), p) <= now {
				due = append(due, at)
			}
		}
		into = s.shut(due, now, w, into)
		due = due[:0]
	}
	for _, c := range s.wheel.advance(now) {
		if !s.slots.counts(c) {
			continue
		}
		if at := w.due(s.slots.progress(c.slot), p); at > now {
			s.schedule(c.slot, at)
			continue
		}
		due = append(due, c.slot)
	}
	s.due = due
	return s.shut(due, now, w, into)
}

func (s *shard) shut(due []uint32, now int64, w *waits, into []*trace) []*trace {
	for some := range slices.Chunk(due, fetched) {
		s.slots.fetch(some)
		for _, slot := range some {
			t := s.slots.end(slot)
			switch t.due = w.due(&t.progress, relaxed); {
			case t.due == 0:
				t.due, t.early = now, "; decided early: trace size limit reached"
			case t.due > now:
				t.due, t.early = now, "; decided early: memory pressure"
			}
			s.index.remove(&t.id, slot)
			into = append(into, t)
		}
	}
	return into
}

// recycle returns an unreferenced trace to the free list.
func (s *shard) reuse(t *trace) {
	t.reset()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots.reuse(t)
}

// Limits determines when traces close. The fields correspond to those of assembly.Config.
type waits struct {
	quiet, deadline time.Duration
	services        map[string]time.Duration
	maxSpans        int
	maxBytes        int64
	MaxPendingBytes int64
}

// due returns the time at which a trace closes, in Unix nanoseconds. A replayed trace that is
// already past its maximum wait gets one idle timeout for its other batches to arrive.
func (w *waits) due(t *progress, p pressure) int64 {
	at := max(t.opened+int64(cmp.Or(t.deadline, w.deadline)), t.came+int64(w.quiet))
	switch {
	case p == full || int(t.spans) >= w.maxSpans || t.bytes >= w.maxBytes:
		return 0
	case p == tight:
		return min(at, t.touched+int64(w.quiet)/4)
	case t.rooted:
		return min(at, t.touched+int64(w.quiet))
	}
	return at
}
