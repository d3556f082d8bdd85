package assembly

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/id"
)

// Drop reasons reported in the ledger.
const (
	reasonSampledOut     = "sampled_out"
	reasonLateSampledOut = "late_sampled_out"
	reasonMalformed      = "malformed"
	reasonTooLarge       = "trace_too_large"
)

// Ledger accounts for every span exactly once, across crashes. It is safe for concurrent use.
//
// A batch is complete when each of its groups (its spans of one trace) has an outcome. It stays in
// its sender's queue until all earlier batches are complete and committed. Each flush commits the
// totals, the offset of each sender and a marker for every finished group beyond that offset. After
// a crash, senders replay unacknowledged batches and groups with a marker are skipped. A malformed
// batch counts as one group with a zero trace ID.
//
// At all times, received = kept + dropped + duplicates + pending.
type accounts struct {
	mu       sync.Mutex // guards all fields, the sender queues and the batch counters
	senders  map[string]*sender
	totals   Totals
	received uint64
	lost     []*batch  // batches that failed to parse
	finished []*batch  // batches completed by the next commit
	moved    []*sender // senders of the finished batches
}

// sender tracks the batches of one ingestion instance.
type sender struct {
	name     string
	position uint64   // all batches up to here are accounted for; the commit may be in progress
	spans    uint64   // spans in those batches
	queue    []*batch // batches beyond position, and earlier ones awaiting their commit
	// recovered holds the markers found at startup, by position, until the batch is replayed.
	recovered map[uint64]*recovered
	moved     bool
}

// Replay lists the groups of a batch that were committed before a crash.
type recovered struct {
	groups map[id.Trace]uint64
	spans  uint64
}

// Has reports whether the group of t is already committed. A nil Replay is empty.
func (r *recovered) has(t id.Trace) bool {
	if r == nil {
		return false
	}
	_, ok := r.groups[t]
	return ok
}

// Batch is a pushed request that has not been acknowledged.
type batch struct {
	source
	sender   *sender
	position uint64
	bytes    int64 // memory reserved for the batch

	spans   uint64 // accounted for (including before a crash) or pending
	pending uint64 // spans without an outcome
	groups  int    // groups without an outcome, plus one between Begin and End
	// done acknowledges the batch, and retries holds the callbacks of repeated pushes.
	done     func()
	others   []func()
	released bool
}

// NewLedger restores a ledger from its last committed state.
func newAccounts(rec Recovered) *accounts {
	a := &accounts{senders: make(map[string]*sender), totals: rec.Totals}
	for _, s := range rec.Senders {
		at := a.sender(s.Sender)
		at.position, at.spans = s.Position, s.Spans
		a.received += s.Spans
	}
	for _, m := range rec.Markers {
		s := a.sender(m.Sender)
		r := s.recovered[m.Position]
		if r == nil {
			r = &recovered{groups: make(map[id.Trace]uint64)}
			s.recovered[m.Position] = r
		}
		r.groups[m.Trace] = m.Spans
		r.spans += m.Spans
		a.received += m.Spans
	}
	return a
}

func (a *accounts) sender(name string) *sender {
	s := a.senders[name]
	if s == nil {
		s = &sender{name: name, recovered: make(map[uint64]*recovered)}
		a.senders[name] = s
	}
	return s
}

// Groups describes the spans of a batch by trace.
type Groups interface {
	Size() (groups, spans int)
	Group(i int) (t id.Trace, spans int)
}

// Begin enqueues b and returns the groups that were committed before a crash. accepted is false for
// a repeated batch. In that case the caller must call done if ackNow is set; otherwise done is
// called when the original batch is released.
func (a *accounts) begin(name string, b *batch, in Groups, done func()) (r *recovered, taken, due bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.sender(name)
	at, found := slices.BinarySearchFunc(s.queue, b.position, func(q *batch, p uint64) int { return cmp.Compare(q.position, p) })
	if found {
		q := s.queue[at]
		if !q.released {
			q.others = append(q.others, done)
		}
		return nil, false, q.released
	}
	if b.position <= s.position {
		return nil, false, true
	}
	s.queue = slices.Insert(s.queue, at, b)
	b.sender, b.done = s, done
	groups, spans := in.Size()
	b.groups, b.pending = groups+1, uint64(spans)
	if r = s.recovered[b.position]; r != nil {
		delete(s.recovered, b.position)
		// A replayed batch may differ from the original, for example after a pipeline change.
		// Committed counts stay unchanged, and traces with a marker are skipped entirely.
		for i := range groups {
			if t, spans := in.Group(i); r.has(t) {
				b.groups--
				b.pending -= uint64(spans)
			}
		}
		b.spans = r.spans
	}
	b.spans += b.pending
	a.received += b.pending
	return r, true, false
}

// End records that all groups of b have been buffered.
func (a *accounts) end(b *batch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.settle(b, 1, 0)
}

// EndMalformed replaces End for a batch that failed to parse.
func (a *accounts) lose(b *batch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lost = append(a.lost, b)
}

// finishGroups accounts for groups of b. The caller holds mu.
func (a *accounts) settle(b *batch, groups int, spans uint64) {
	b.groups -= groups
	b.pending -= spans
	if b.groups > 0 {
		return
	}
	a.finished = append(a.finished, b)
	if !b.sender.moved {
		b.sender.moved = true
		a.moved = append(a.moved, b.sender)
	}
}

// Outcome is the result of applying a sampling decision to one fragment of a trace.
type outcome struct {
	trace id.Trace
	parts []part
	// Kept, Dropped and Duplicates add up to the spans of Parts.
	kept, dropped, duplicates uint64
	reason                    string
	// Conflicting counts duplicates that contradict a stored span.
	conflicting uint64
	// NewKept and NewDropped are set for the first decision applied to a trace.
	newKept, newDropped bool
}

// Apply records the outcomes of a flush round and adds totals, offsets and markers to c. It returns
// the batches to release once c is committed.
func (a *accounts) settleRound(c *Commit, round []outcome) []*batch {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range round {
		a.count(&round[i])
		for _, p := range round[i].parts {
			a.settle(p.batch, 1, p.spans)
		}
	}
	lost := a.lost
	a.lost = nil
	for _, b := range lost {
		if b.pending > 0 { // otherwise a marker was committed before a crash
			a.totals.Dropped[reasonMalformed] += b.pending
			c.Markers = append(c.Markers, Marker{Sender: b.sender.name, Position: b.position, Spans: b.pending})
		}
		a.settle(b, b.groups, b.pending)
	}
	for _, s := range a.moved {
		s.moved = false
		if s.advance() {
			c.Senders = append(c.Senders, Account{Sender: s.name, Position: s.position, Spans: s.spans})
		}
	}
	a.moved = a.moved[:0]
	c.Markers = slices.DeleteFunc(c.Markers, func(m Marker) bool { return m.Position <= a.senders[m.Sender].position })
	for i := range round {
		for _, p := range round[i].parts {
			if b := p.batch; b.position > b.sender.position { // otherwise the sender's offset covers it
				c.Markers = append(c.Markers, Marker{Sender: b.sender.name, Position: b.position, Trace: round[i].trace, Spans: p.spans})
			}
		}
	}
	c.Totals = a.totals
	c.Totals.Dropped = maps.Clone(a.totals.Dropped)
	done := a.finished
	a.finished = nil
	return done
}

func (a *accounts) count(o *outcome) {
	t := &a.totals
	t.Kept += o.kept
	t.Duplicates += o.duplicates
	if o.dropped > 0 {
		t.Dropped[o.reason] += o.dropped
	}
	t.TracesKept += uint64(flag(o.newKept))
	t.TracesDropped += uint64(flag(o.newDropped))
}

// advance moves the position past complete batches and reports whether there were any. They stay
// queued until released, so that a repeated push is not acknowledged before the commit.
func (s *sender) advance() bool {
	n := 0
	for n < len(s.queue) && s.queue[n].groups == 0 {
		s.position = s.queue[n].position
		s.spans += s.queue[n].spans
		n++
	}
	// The sender skipped these batches because it had seen their acknowledgements.
	for position, r := range s.recovered {
		if position <= s.position {
			s.spans += r.spans
			delete(s.recovered, position)
		}
	}
	return n > 0
}

// Release drops the payload of a committed batch and returns its acknowledgement callbacks.
func (a *accounts) release(b *batch) []func() {
	a.mu.Lock()
	defer a.mu.Unlock()
	done := append([]func(){b.done}, b.others...)
	b.done, b.others, b.source, b.released = nil, nil, source{}, true
	b.sender.trim()
	return done
}

// trim removes released batches from the front of the queue.
func (s *sender) trim() {
	n := 0
	for n < len(s.queue) && s.queue[n].released && s.queue[n].position <= s.position {
		n++
	}
	clear(s.queue[:n])
	s.queue = s.queue[n:] // reslice: copying on every release would be quadratic
}

// Idle reports whether there is nothing to commit.
func (a *accounts) idle() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.finished) == 0 && len(a.lost) == 0
}

// Balance is a consistent snapshot of the ledger.
type balance struct {
	Totals
	received, pending uint64
	// Malformed is the part of Pending that the next commit drops as unparsable.
	malformed uint64
}

// Balance returns the current counts.
func (a *accounts) balance() balance {
	a.mu.Lock()
	defer a.mu.Unlock()
	b := balance{Totals: a.totals, received: a.received}
	b.Dropped = maps.Clone(a.totals.Dropped)
	for _, q := range a.lost {
		b.malformed += q.pending
	}
	for _, s := range a.senders {
		for _, q := range s.queue {
			b.pending += q.pending
		}
	}
	return b
}

// Late reports whether an earlier fragment of the trace was already decided.
func (o *outcome) late() bool { return !o.newKept && !o.newDropped }
