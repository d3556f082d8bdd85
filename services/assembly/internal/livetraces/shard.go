package livetraces

import (
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// shard holds the open traces for a subset of trace IDs.
type shard struct {
	mu    sync.Mutex // guards all fields
	index traceIndex
	slots slotTable
	wheel timingWheel
	open  map[string]int // number of traces by tenant
	due   []uint32       // reused by close
	// failed lists open traces that received their first error since the last DrainFailed.
	failed []model.TraceKey
}

// insert adds a group to its trace, and reports whether it has opened the trace.
func (s *shard) insert(b *checkpoint.Batch, parser *batchParser, g spanGroup, now int64, limits *Limits) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	key := &parser.view.Spans[g.first].Trace
	at, known := s.index.find(&s.slots, b.Tenant, key)
	if !known {
		at = s.slots.alloc(*key, b.Received, now)
		s.index.add(key, at)
		if s.open == nil {
			s.open = make(map[string]int)
		}
		s.open[b.Tenant]++
	}

	before := *s.slots.progress(at)
	s.slots.add(at, b, parser, g, limits.Trace)
	p := s.slots.progress(at)
	if p.Failed && !before.Failed && len(s.failed) < maxEarlyTraces {
		s.failed = append(s.failed, model.TraceKey{Tenant: b.Tenant, ID: *key})
	}

	p.lastPush = now

	due := limits.due(p, pressureNone)
	gainedRoot := p.rooted && !before.rooted
	if !known || due < now || gainedRoot {
		s.schedule(at, due)
	}

	return !known
}

// schedule sets the timer of a slot and invalidates its previous one.
func (s *shard) schedule(slot uint32, at int64) {
	s.wheel.add(at, timer{slot: slot, generation: s.slots.nextGeneration(slot)})
}

// close removes the traces that are due and appends them to dst.
func (s *shard) close(now int64, limits *Limits, p pressure, dst []*Trace) []*Trace {
	s.mu.Lock()
	defer s.mu.Unlock()

	due := s.due[:0]
	if p != pressureNone {
		for at := range s.index.all() {
			if limits.due(s.slots.progress(at), p) <= now {
				due = append(due, at)
			}
		}

		dst = s.closeSlots(due, now, limits, dst)
		due = due[:0]
	}

	for _, c := range s.wheel.advance(now) {
		if !s.slots.isCurrent(c) {
			continue
		}
		if at := limits.due(s.slots.progress(c.slot), p); at > now {
			s.schedule(c.slot, at)
			continue
		}

		due = append(due, c.slot)
	}

	s.due = due
	return s.closeSlots(due, now, limits, dst)
}

func (s *shard) closeSlots(due []uint32, now int64, limits *Limits, dst []*Trace) []*Trace {
	for chunk := range slices.Chunk(due, prefetchBatch) {
		s.slots.prefetch(chunk)

		for _, slot := range chunk {
			t := s.slots.remove(slot)
			switch t.Due = limits.due(&t.progress, pressureNone); {
			case t.Due == 0:
				t.Due, t.EarlyReason = now, "; decided early: trace size limit reached"
			case t.Due > now:
				t.Due, t.EarlyReason = now, "; decided early: memory pressure"
			}
			s.index.remove(&t.ID, slot)
			s.open[t.Tenant]--
			dst = append(dst, t)
		}
	}
	return dst
}

// Limits determines when traces close.
type Limits struct {
	TraceIdleTimeout, TraceMaxWait time.Duration
	// A trace closes early at MaxTraceSpans or MaxTraceBytes.
	MaxTraceSpans int
	MaxTraceBytes int64
	// Trace limits the spans that a large trace gathers until it has closed.
	Trace           model.TraceLimit
	MaxPendingBytes int64
}

// due returns the time at which a trace closes, in Unix nanoseconds. A replayed trace that is
// already past its maximum wait gets one idle timeout for its other batches to arrive.
func (l *Limits) due(t *progress, p pressure) int64 {
	at := max(t.Opened+int64(l.TraceMaxWait), t.firstPush+int64(l.TraceIdleTimeout))
	switch {
	case p == pressureFull, t.isFull, int(t.spans) >= l.MaxTraceSpans, t.Bytes >= l.MaxTraceBytes:
		return 0
	case p == pressureHigh:
		return min(at, t.lastPush+int64(l.TraceIdleTimeout)/4)
	case t.rooted:
		return min(at, t.lastPush+int64(l.TraceIdleTimeout))
	}
	return at
}

const (
	// maxEarlyTraces bounds the early keeps per shard and flush, which limits the extra proposals
	// when most traces fail. Other traces are decided when they close.
	maxEarlyTraces = 32
	// maxEarlySpans bounds the size of a trace that is evaluated under the shard lock.
	maxEarlySpans = 256
)

// DrainFailed visits the small open traces that received their first error since the last call.
// visit runs under a shard lock and must not retain the trace. A nil visit discards them.
func (buf *Buffer) DrainFailed(visit func(*Trace)) {
	for i := range buf.shards {
		buf.shards[i].drainFailed(visit)
	}
}

func (s *shard) drainFailed(visit func(*Trace)) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for i := 0; visit != nil && i < len(s.failed); i++ {
		if at, open := s.index.find(&s.slots, s.failed[i].Tenant, &s.failed[i].ID); open && s.slots.progress(at).spans <= maxEarlySpans {
			visit(s.slots.peek(at, new(Trace)))
		}
	}

	s.failed = s.failed[:0]
}
