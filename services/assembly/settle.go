package assembly

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/clocks"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

const (
	// askSize is how many traces are decided in one call, roundSize how many are committed at once.
	askSize, roundSize = 512, 4096
	// heldBytes is how many bytes of kept spans make a round, and how much memory for them stays for the next one.
	heldBytes = 16 << 20
	// askTimeout bounds a call to sampling; after a failure it is left alone for askPause, doubled up to askPauseMax.
	askTimeout, askPause, askPauseMax = 5 * time.Second, 100 * time.Millisecond, 2 * time.Second
)

// settler closes, decides and commits traces. One goroutine uses it, but for waiting.
type settler struct {
	pic      picture
	calls    calls
	out      otlp.Writer
	held     []byte // of the spans of a round, until it is committed
	closed   []*trace
	proposer proposer
	next     round // the memory of the latest
	choice   choice
	shard    int // up to which shards were looked at in this turn

	after time.Time
	pause time.Duration
	// away is since when sampling has refused.
	away time.Time
	// unagreed tells that the store has provisional decisions.
	unagreed bool
	// refused is the error of the last call to sampling.
	refused error

	// stuck is a round whose commit failed; it is tried again before anything else.
	stuck *round
}

// DecidedTrace is a trace with its sampling decision.
type ruling struct {
	trace    *trace
	decision *samplingv1.Decision
	// Proposed is the local outcome if an earlier decision overrode it, and otherwise nil.
	proposed *samplingv1.Decision
	// Provisional is the encoded proposal to reconcile later, or nil for a final decision.
	provisional []byte
}

// round is a set of decided traces that are committed together.
type round struct {
	commit   Commit
	rulings  []ruling
	outcomes []outcome // parallel to decided
	done     []*batch
	traces   []*trace
	// forwarded is set once the kept spans are in the forwarder's WAL.
	forwarded bool
}

// reset clears a round and keeps its buffers.
func (r *round) begin(now time.Time) {
	c := &r.commit
	clear(c.Fragments)
	clear(r.rulings)
	clear(r.outcomes)
	*r = round{
		commit:  Commit{Time: now, Fragments: c.Fragments[:0], Remarks: c.Remarks[:0], Dropped: c.Dropped[:0], Markers: c.Markers[:0], Senders: c.Senders[:0]},
		rulings: r.rulings[:0], outcomes: r.outcomes[:0], traces: r.traces[:0],
	}
}

// Flush closes due traces, decides all waiting traces and commits them. After an error, the
// remaining traces wait for the next call.
func (s *Service) settle(ctx context.Context) error {
	s.settler.shard = 0
	s.overdue(s.deps.Now())
	err := s.settleDue(ctx)
	for s.closeDue() { // close due traces even if they cannot be decided now
	}
	s.lookAtAll()
	if err == nil {
		err = s.keepEarly(ctx)
	}
	return err
}

func (s *Service) settleDue(ctx context.Context) error {
	if s.settler.stuck != nil {
		if err := s.finish(s.settler.stuck); err != nil {
			return err
		}
		s.settler.stuck = nil
	}
	if s.settler.unagreed {
		_, _ = s.ask(ctx, nil) // decide reports any error
	}
	for {
		r, more, err := s.decide(ctx)
		if len(r.rulings) == 0 && s.accounts.idle() {
			return err
		}
		if failed := s.commit(r); failed != nil || err != nil || !more {
			return errors.Join(err, failed)
		}
	}
}

// closeDue closes about one decision batch of due traces. It returns false once all shards have
// been visited. Small batches stay in the CPU cache while they are evaluated and stored.
func (s *Service) closeDue() bool {
	st, now := &s.settler, s.deps.Now()
	closed := st.closed[:0]
	_, p := s.admission.read()
	for ; st.shard < len(s.shards) && len(closed) < askSize; st.shard++ {
		// Under waitingMu, so that a reader who looks into the shard first finds a trace in one place or the other.
		from := len(closed)
		s.waitingMu.Lock()
		closed = s.shards[st.shard].close(now.UnixNano(), &s.waits, p, closed)
		s.waiting = append(s.waiting, closed[from:]...)
		s.waitingMu.Unlock()
	}
	s.advance(closed, control.EventCreateSpan)
	some := len(closed) > 0
	clear(closed)
	st.closed = closed
	return some
}

// inspect runs the analyses that need a complete trace, once per trace.
func (s *Service) look(traces []*trace) {
	now := s.deps.Now()
	for i, t := range traces {
		if t.seen {
			continue
		}
		t.seen = true
		s.settler.pic.layTrace(t)
		s.bookMu.Lock()
		s.settler.calls.count(&s.settler.pic, now)
		s.bookMu.Unlock()
		s.examine(t, now)
		if i < clockTraces {
			clocks.Learn(s.clocks, s.settler.pic.timed(), now)
			t.glance = s.settler.pic.glance(t)
		}
	}
}

// inspectRemaining inspects the uninspected tail of the waiting list. It searches backwards because
// the list grows long during a sampling outage.
func (s *Service) lookAtAll() {
	s.waitingMu.Lock()
	from := len(s.waiting)
	for from > 0 && !s.waiting[from-1].seen {
		from--
	}
	fresh := slices.Clone(s.waiting[from:])
	s.waitingMu.Unlock()
	s.look(fresh)
}

// decide builds a round and reports whether more traces are waiting. On error, the round holds the
// traces decided so far.
func (s *Service) decide(ctx context.Context) (r *round, more bool, err error) {
	st := &s.settler
	r = &st.next
	r.begin(s.deps.Now())
	if st.held = st.held[:0]; cap(st.held) > heldBytes {
		st.held = nil
	}
	st.choice.begin()
	for !st.full() {
		traces := s.pick()
		if len(traces) == 0 && !s.closeDue() {
			break
		}
		if err := s.resolve(ctx, r, traces); err != nil {
			s.look(st.choice.followers) // inspectRemaining would not reach them
			return r, false, err
		}
	}
	for traces := range slices.Chunk(st.choice.followers, askSize) {
		if err := s.resolve(ctx, r, traces); err != nil {
			s.look(st.choice.followers)
			return r, false, err
		}
	}
	return r, st.choice.more || st.full(), st.refused
}

// roundFull reports whether the current round has reached a size limit.
func (st *settler) full() bool { return len(st.choice.ids) >= roundSize || len(st.held) >= heldBytes }

// decideBatch decides traces and adds them to the round.
func (s *Service) resolve(ctx context.Context, r *round, traces []*trace) error {
	if len(traces) == 0 {
		return nil
	}
	s.look(traces)
	got, err := s.ask(ctx, traces)
	if err != nil {
		var failed error
		if got, failed = s.alone(s.deps.Now(), traces); got == nil {
			return errors.Join(err, failed)
		}
	}
	if err := s.rule(r, got); err != nil {
		r.begin(r.commit.Time)
		return err // the ledger is unchanged, so the traces are retried
	}
	return nil
}

// roundSelection tracks which waiting traces are in the current round.
type choice struct {
	reached int // position in the waiting list
	ids     map[id.Trace]struct{}
	traces  []*trace
	// followers link to another trace, possibly in the same round, and are decided last.
	followers []*trace
	more      bool // some traces were deferred to the next round
}

func (c *choice) begin() {
	if c.ids == nil {
		c.ids = make(map[id.Trace]struct{}, roundSize)
	}
	clear(c.ids)
	clear(c.traces)
	clear(c.followers)
	c.reached, c.followers, c.more = 0, c.followers[:0], false
}

// nextBatch returns the next waiting traces, oldest first. A round includes each trace ID only
// once, because a later fragment must see the committed result of the first.
func (s *Service) pick() []*trace {
	c := &s.settler.choice
	c.traces = c.traces[:0]
	s.waitingMu.Lock()
	defer s.waitingMu.Unlock()
	bytes := int64(0)
	for ; c.reached < len(s.waiting) && len(c.traces) < askSize && len(c.ids) < roundSize && bytes < heldBytes; c.reached++ {
		t := s.waiting[c.reached]
		if _, ok := c.ids[t.id]; ok {
			c.more = true
			continue
		}
		c.ids[t.id] = struct{}{}
		bytes += t.bytes
		if _, follows := t.lead(); follows {
			c.followers = append(c.followers, t)
		} else {
			c.traces = append(c.traces, t)
		}
	}
	return c.traces
}

// propose reconciles provisional decisions, which late spans must follow, and then proposes traces.
// After a failure it returns the same error until the backoff expires.
func (s *Service) ask(ctx context.Context, traces []*trace) ([]ruling, error) {
	st, now := &s.settler, s.deps.Now()
	if now.Before(st.after) {
		return nil, st.refused
	}
	var rulings []ruling
	err := s.reconcile(ctx)
	if err == nil && len(traces) > 0 {
		bounded, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		if rulings, err = st.proposer.propose(bounded, now, traces); err != nil {
			err = fmt.Errorf("decide %d traces: %w", len(traces), err)
		}
	}
	if err != nil {
		if st.refused == nil {
			st.away = now
		}
		st.pause = min(max(2*st.pause, askPause), askPauseMax)
		st.after = s.deps.Now().Add(st.pause)
		s.metrics.askFailures.Add(ctx, 1)
		st.refused = err
		return nil, err
	}
	st.pause, st.refused = 0, nil
	return rulings, nil
}

// retain copies b into a buffer that is valid until the next round.
func (st *settler) hold(b []byte) []byte {
	from := len(st.held)
	st.held = append(st.held, b...)
	return st.held[from:len(st.held):len(st.held)]
}

// addToRound applies decisions and records their outcomes.
func (s *Service) rule(r *round, rulings []ruling) error {
	for _, ruling := range rulings {
		o, err := s.judge(ruling, &r.commit)
		if err != nil {
			return err
		}
		if ruling.provisional != nil {
			r.commit.Provisional = append(r.commit.Provisional, Provisional{ruling.trace.id, ruling.provisional})
			s.settler.unagreed = true
		}
		r.rulings, r.traces, r.outcomes = append(r.rulings, ruling), append(r.traces, ruling.trace), append(r.outcomes, o)
	}
	return nil
}

// commit updates the ledger and makes a round durable.
func (s *Service) commit(r *round) error {
	r.done = s.accounts.settleRound(&r.commit, r.traces, r.outcomes)
	s.advance(r.traces, control.EventSample, control.EventPropagate)
	s.heed(r.rulings, r.outcomes, &r.commit)
	s.quality.note(r.traces, r.outcomes)
	if err := s.finish(r); err != nil {
		s.settler.stuck = r
		return err
	}
	return nil
}

// persist writes a round and releases its traces and batches. It can be retried.
func (s *Service) finish(r *round) error {
	if s.forwarder != nil && !r.forwarded {
		if err := s.forwarder.take(context.Background(), r.commit.Fragments); err != nil {
			return err
		}
		r.forwarded = true
	}
	if err := s.store.Commit(&r.commit); err != nil {
		return err
	}
	if len(r.traces) > 0 {
		s.metrics.lag.Record(context.Background(), time.Duration(s.deps.Now().UnixNano()-r.traces[0].due).Seconds())
	}
	s.advance(r.traces, control.EventExport, control.EventTerminate)
	s.forget(r.traces)
	for _, b := range r.done {
		for _, done := range s.accounts.release(b) {
			done()
		}
		s.admission.release(b.bytes)
	}
	return nil
}

// Release recycles committed traces and acknowledges completed batches. The caller must not use
// either afterwards.
func (s *Service) forget(traces []*trace) {
	if len(traces) == 0 {
		return
	}
	s.waitingMu.Lock()
	for _, t := range traces {
		t.settled = true
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(t *trace) bool { return t.settled })
	s.waitingMu.Unlock()
	for _, t := range traces {
		s.shardOf(&t.id).reuse(t)
	}
}
