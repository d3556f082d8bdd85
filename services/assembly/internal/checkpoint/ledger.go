package checkpoint

import (
	"cmp"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Drop reasons reported in the ledger.
const (
	ReasonSampledOut     = "sampled_out"
	ReasonLateSampledOut = "late_sampled_out"
	ReasonMalformed      = "malformed"
	ReasonTooLarge       = "trace_too_large"
)

// Ledger accounts for every span exactly once, across crashes. It is safe for concurrent use.
//
// A batch is complete when each of its groups (its spans of one trace) has an outcome. It stays in
// its sender's queue until all earlier batches are complete and committed. Each flush commits the
// totals, the offset of each sender and a marker for every finished group beyond that offset. After
// a crash, senders replay unacknowledged batches and groups with a marker are skipped. A malformed
// batch counts as one group with a zero trace ID. A batch has one tenant, so markers need none.
//
// At all times and for each tenant, received = kept + dropped + duplicates + pending.
type Ledger struct {
	mu         sync.Mutex // guards all fields, the sender queues and the batch counters
	senders    map[string]*sender
	accounts   map[string]*account // by tenant
	received   uint64              // of all tenants; restored from the offsets and markers
	malformed  []*Batch            // batches that failed to parse
	finished   []*Batch            // batches completed by the next commit
	dirty      []*sender           // senders of the finished batches
	progressed []*Batch            // batches with unreported progress
}

// sender tracks the batches of one ingestion instance.
type sender struct {
	name     string
	position uint64   // all batches up to here are accounted for; the commit may be in progress
	spans    uint64   // spans in those batches
	queue    []*Batch // batches beyond position, and earlier ones awaiting their commit
	// recovered holds the markers found at startup or left by Revoke, by position, until the batch is
	// replayed.
	recovered map[uint64]*Replay
	dirty     bool
}

// Replay lists the groups of a batch that were committed during an earlier delivery.
type Replay struct {
	groups map[id.Trace]uint64
	spans  uint64 // accounted for by this replica
}

// Has reports whether the group of t is already committed. A nil Replay is empty.
func (r *Replay) Has(t id.Trace) bool {
	if r == nil {
		return false
	}

	_, ok := r.groups[t]
	return ok
}

// Batch is a pushed request that has not been acknowledged.
type Batch struct {
	model.Source
	sender   *sender
	account  *account
	Position uint64
	Bytes    int64 // memory reserved for the batch
	// MetricsRound is the round of span metrics that must be committed before the batch.
	MetricsRound uint64

	spans   uint64 // accounted for (including before a crash) or pending
	pending uint64 // spans without an outcome
	groups  int    // groups without an outcome, plus one between Begin and End
	// done acknowledges the batch, and retries holds the callbacks of repeated pushes.
	done     func()
	retries  []func()
	released bool
	revoked  bool
	progress
}

// NewLedger restores a ledger from its last committed state.
func NewLedger(rec tracestore.Recovered) *Ledger {
	a := &Ledger{senders: make(map[string]*sender), accounts: make(map[string]*account)}
	for tenant, totals := range rec.Totals {
		a.account(tenant).restore(totals)
	}

	for _, s := range rec.Senders {
		at := a.sender(s.Sender)
		at.position, at.spans = s.Position, s.Spans
		a.received += s.Spans
	}

	for _, m := range rec.Markers {
		s := a.sender(m.Sender)
		r := s.recovered[m.Position]
		if r == nil {
			r = &Replay{groups: make(map[id.Trace]uint64)}
			s.recovered[m.Position] = r
		}

		r.groups[m.Trace] = m.Spans
		r.spans += m.Spans
		a.received += m.Spans
	}
	return a
}

func (l *Ledger) sender(name string) *sender {
	s := l.senders[name]
	if s == nil {
		s = &sender{name: name, recovered: make(map[uint64]*Replay)}
		l.senders[name] = s
	}
	return s
}

// Groups describes the spans of a batch by trace.
type Groups interface {
	Size() (groups, spans int)
	Group(i int) (t id.Trace, spans int)
}

// Begin enqueues b and returns the groups that were committed earlier, here or by another replica.
// accepted is false for a repeated batch. In that case the caller must call hb.Done if ackNow is set;
// otherwise it is called when the original batch is released.
func (l *Ledger) Begin(hb *handoff.Batch, b *Batch, in Groups) (r *Replay, accepted, ackNow bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	s, done := l.sender(hb.Sender), hb.Done
	at, found := slices.BinarySearchFunc(s.queue, b.Position, func(q *Batch, p uint64) int { return cmp.Compare(q.Position, p) })
	if found {
		q := s.queue[at]
		l.subscribe(q, hb)
		if !q.released {
			q.retries = append(q.retries, done)
		}
		return nil, false, q.released
	}
	if b.Position <= s.position {
		return nil, false, true
	}

	s.queue = slices.Insert(s.queue, at, b)
	b.sender, b.done = s, done
	groups, spans := in.Size()
	b.groups, b.pending = groups+1, uint64(spans)
	if r = s.recovered[b.Position].with(hb.Progress.TraceIDs); r != nil {
		delete(s.recovered, b.Position)
		// A replayed batch may differ from the original, for example after a pipeline change.
		// Committed counts stay unchanged, and traces with a marker are skipped entirely.
		for i := range groups {
			if t, spans := in.Group(i); r.Has(t) {
				b.committed = append(b.committed, t)
				b.groups--
				b.pending -= uint64(spans)
			}
		}

		b.spans = r.spans
	}
	l.subscribe(b, hb)
	b.spans += b.pending
	l.received += b.pending
	b.account = l.account(b.Tenant)
	b.account.received += b.pending
	return r, true, false
}

// End records that all groups of b have been buffered.
func (l *Ledger) End(b *Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.finishGroups(b, 1, 0)
}

// EndMalformed replaces End for a batch that failed to parse.
func (l *Ledger) EndMalformed(b *Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.malformed = append(l.malformed, b)
}

// finishGroups accounts for groups of b. The caller holds mu.
func (l *Ledger) finishGroups(b *Batch, groups int, spans uint64) {
	b.groups -= groups
	b.pending -= spans
	b.account.committing += spans
	if b.groups > 0 {
		return
	}

	l.finished = append(l.finished, b)
	if !b.sender.dirty {
		b.sender.dirty = true
		l.dirty = append(l.dirty, b.sender)
	}
}

// Outcome is the result of applying a sampling decision to one fragment of a trace.
type Outcome struct {
	Trace id.Trace
	Parts []Part
	// Kept, Dropped and Duplicates add up to the spans of Parts.
	Kept, Dropped, Duplicates uint64
	Reason                    string
	// Conflicting counts duplicates that contradict another copy.
	Conflicting uint64
	// Forwarded counts the spans queued for forwarding.
	Forwarded uint64
	// NewKept and NewDropped are set for the first decision applied to a trace.
	NewKept, NewDropped bool
}

// Apply records the outcomes of a flush round and adds totals, offsets and markers to c. It returns
// the batches to release once c is committed. The caller must call MarkCommitted before the next Apply.
func (l *Ledger) Apply(c *tracestore.Commit, round []Outcome) []*Batch {
	l.mu.Lock()
	defer l.mu.Unlock()

	for i := range round {
		round[i].Parts[0].Batch.account.count(&round[i])

		for _, p := range round[i].Parts {
			l.finishGroups(p.Batch, 1, p.Spans)
		}
	}

	malformed := l.malformed
	l.malformed = nil
	for _, b := range malformed {
		if b.pending > 0 { // otherwise a marker was committed before a crash
			b.account.count(&Outcome{Dropped: b.pending, Reason: ReasonMalformed})
			c.Markers = append(c.Markers, tracestore.Marker{Sender: b.sender.name, Position: b.Position, Spans: b.pending})
		}
		l.finishGroups(b, b.groups, b.pending)
	}

	for _, s := range l.dirty {
		s.dirty = false
		if s.advance() {
			c.Senders = append(c.Senders, tracestore.SenderOffset{Sender: s.name, Position: s.position, Spans: s.spans})
		}
	}

	l.dirty = l.dirty[:0]
	c.Markers = slices.DeleteFunc(c.Markers, func(m tracestore.Marker) bool { return m.Position <= l.senders[m.Sender].position })
	for i := range round {
		for _, p := range round[i].Parts {
			if b := p.Batch; b.Position > b.sender.position { // otherwise the sender's offset covers it
				c.Markers = append(c.Markers, tracestore.Marker{Sender: b.sender.name, Position: b.Position, Trace: round[i].Trace, Spans: p.Spans})
				l.addProgress(b, round[i].Trace)
			}
		}
	}

	c.Totals = l.changedTotals()
	done := l.finished
	l.finished = nil
	return done
}

// advance moves the position past complete batches and reports whether there were any. They stay
// queued until released, so that a repeated push is not acknowledged before the commit.
func (s *sender) advance() bool {
	n := 0
	for n < len(s.queue) && s.queue[n].groups == 0 {
		s.position = s.queue[n].Position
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
func (l *Ledger) Release(b *Batch) []func() {
	l.mu.Lock()
	defer l.mu.Unlock()

	done := append([]func(){b.done}, b.retries...)
	b.done, b.retries, b.Source, b.released = nil, nil, model.Source{}, true
	b.sender.trim()
	return done
}

// trim removes released batches from the front of the queue.
func (s *sender) trim() {
	n := 0
	for n < len(s.queue) && s.queue[n].released && s.queue[n].Position <= s.position {
		n++
	}
	clear(s.queue[:n])
	s.queue = s.queue[n:] // reslice: copying on every release would be quadratic
}

// Idle reports whether there is nothing to commit.
func (l *Ledger) Idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.finished) == 0 && len(l.malformed) == 0
}

// Late reports whether an earlier fragment of the trace was already decided.
func (o *Outcome) Late() bool { return !o.NewKept && !o.NewDropped }

// Part is the share of a batch that belongs to one trace.
type Part struct {
	Batch *Batch
	// Spans includes duplicates.
	Spans uint64
}
