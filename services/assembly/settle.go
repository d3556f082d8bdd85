package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

const (
	// decideBatchSize is the number of traces per call to the sampling service.
	askSize = 512
	// MaxRoundTraces is the number of traces at which a round is committed.
	roundSize = 4096
	// MaxRoundBytes is the size of kept spans at which a round is committed. It also bounds the
	// buffers kept between rounds.
	heldBytes = 16 << 20
)

// Config holds the settings and dependencies of a Flusher.
type flushConfig struct {
	// These settings correspond to those of assembly.Config.
	TraceIdleTimeout, TraceMaxWait, OrphanTimeout time.Duration
	MaxTraceSpans                                 int

	Live        *Buffer
	Decider     *Decider
	Ledger      *accounts
	Store       Store
	Forwarder   *forwarder // optional
	SpanMetrics *Recorder
	Clocks      *skew.Book
	Faults      *control.Board // changes are committed with each round
	ReportFault func(*control.Fault, time.Time)

	Now        func() time.Time
	Log        *slog.Logger
	Lag        metric.Float64Histogram // seconds from due to committed
	LateErrors metric.Int64Counter     // dropped traces with a late error span
}

// Flusher moves traces from the live buffer to the store. Only Quality and ConflictingCopies are
// safe for concurrent use.
type Flusher struct {
	cfg         flushConfig
	watch       watch
	quality     qualities
	conflicting atomic.Uint64

	pic    picture
	loaded *trace // the trace in view
	out    otlp.Writer
	held   []byte // encoded spans of the current round
	next   round
	choice choice
	shard  int // next shard to close in this flush
	// uncommitted is a round whose commit failed. It is retried before any other work.
	stuck *round
}

// New returns a Flusher.
func newFlusher(cfg flushConfig) *Flusher { return &Flusher{cfg: cfg, watch: newWatch(&cfg)} }

// Stalled reports whether the last commit failed and has yet to be retried successfully.
func (s *Flusher) Stalled() bool { return s.stuck != nil }

// Quality returns the data quality counts, sorted by service.
func (s *Flusher) Quality() *assemblyv1.ListQualityResponse { return s.quality.list() }

// ConflictingCopies returns the number of duplicate spans that contradicted another copy.
func (s *Flusher) ConflictingCopies() uint64 { return s.conflicting.Load() }

func (s *Flusher) load(t *trace) {
	t.load(&s.pic)
	s.loaded = t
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
func (s *Flusher) settle(ctx context.Context) error {
	s.shard = 0
	s.overdue(s.cfg.Now())
	err := s.settleDue(ctx)
	for s.closeDue() { // close due traces even if they cannot be decided now
	}
	s.lookAtAll()
	if err == nil {
		err = s.cfg.Decider.keepEarly(ctx, s.cfg.Live)
	}
	return err
}

func (s *Flusher) settleDue(ctx context.Context) error {
	if s.stuck != nil {
		if err := s.finish(s.stuck); err != nil {
			return err
		}
		s.stuck = nil
	}
	s.cfg.Decider.Reconcile(ctx)
	for {
		r, more, err := s.decide(ctx)
		if len(r.rulings) == 0 && s.cfg.Ledger.idle() {
			return err
		}
		if failed := s.commit(r); failed != nil || err != nil || !more {
			return errors.Join(err, failed)
		}
	}
}

// closeDue closes about one decision batch of due traces. It returns false once all shards have
// been visited. Small batches stay in the CPU cache while they are evaluated and stored.
func (s *Flusher) closeDue() bool {
	closed, next := s.cfg.Live.CloseDue(s.shard, askSize)
	s.shard = next
	return closed > 0
}

// inspect runs the analyses that need a complete trace, once per trace.
func (s *Flusher) look(traces []*trace) {
	now := s.cfg.Now()
	for i, t := range traces {
		if t.seen {
			continue
		}
		t.seen = true
		s.load(t)
		s.examine(t, s.cfg.SpanMetrics.RecordTrace(&s.pic, now), now)
		if i < clockTraces {
			clocks.Learn(s.cfg.Clocks, s.pic.timed(), now)
			t.glance = &glance{
				services: slices.Clone(s.pic.services), whole: missingSpans(s.pic.tree) == 0, contradictory: t.conflicting > 0,
			}
		}
	}
}

// inspectRemaining inspects the uninspected tail of the waiting list. It searches backwards because
// the list grows long during a sampling outage.
func (s *Flusher) lookAtAll() {
	waiting := s.cfg.Live.Waiting()
	from := len(waiting)
	for from > 0 && !waiting[from-1].seen {
		from--
	}
	s.look(waiting[from:])
}

// decide builds a round and reports whether more traces are waiting. On error, the round holds the
// traces decided so far.
func (s *Flusher) decide(ctx context.Context) (r *round, more bool, err error) {
	r = &s.next
	r.begin(s.cfg.Now())
	if s.held = s.held[:0]; cap(s.held) > heldBytes {
		s.held = nil
	}
	s.choice.begin()
	for !s.full() {
		traces := s.pick()
		if len(traces) == 0 && !s.closeDue() {
			break
		}
		if err := s.resolve(ctx, r, traces); err != nil {
			s.look(s.choice.followers) // inspectRemaining would not reach them
			return r, false, err
		}
	}
	for traces := range slices.Chunk(s.choice.followers, askSize) {
		if err := s.resolve(ctx, r, traces); err != nil {
			s.look(s.choice.followers)
			return r, false, err
		}
	}
	return r, s.choice.more || s.full(), s.cfg.Decider.Err()
}

// roundFull reports whether the current round has reached a size limit.
func (s *Flusher) full() bool { return len(s.choice.ids) >= roundSize || len(s.held) >= heldBytes }

// decideBatch decides traces and adds them to the round.
func (s *Flusher) resolve(ctx context.Context, r *round, traces []*trace) error {
	if len(traces) == 0 {
		return nil
	}
	s.look(traces)
	got, err := s.cfg.Decider.Decide(ctx, traces)
	if err != nil {
		return err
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
func (s *Flusher) pick() []*trace {
	c := &s.choice
	c.traces = c.traces[:0]
	waiting, bytes := s.cfg.Live.Waiting(), int64(0)
	for ; c.reached < len(waiting) && len(c.traces) < askSize && len(c.ids) < roundSize && bytes < heldBytes; c.reached++ {
		t := waiting[c.reached]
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
func (s *Decider) ask(ctx context.Context, traces []*trace) ([]ruling, error) {
	now := s.cfg.Now()
	if now.Before(s.retryAt) {
		return nil, s.lastErr
	}
	var rulings []ruling
	err := s.reconcile(ctx)
	if err == nil && len(traces) > 0 {
		bounded, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if rulings, err = s.proposer.propose(bounded, now, traces); err != nil {
			err = fmt.Errorf("decide %d traces: %w", len(traces), err)
		}
	}
	if err != nil {
		if s.lastErr == nil {
			s.outageStart = now
		}
		s.backoff = min(max(2*s.backoff, askPause), askPauseMax)
		s.retryAt = s.cfg.Now().Add(s.backoff)
		s.cfg.Failures.Add(ctx, 1)
		s.lastErr = err
		return nil, err
	}
	s.backoff, s.lastErr = 0, nil
	return rulings, nil
}

// retain copies b into a buffer that is valid until the next round.
func (s *Flusher) hold(b []byte) []byte {
	from := len(s.held)
	s.held = append(s.held, b...)
	return s.held[from:len(s.held):len(s.held)]
}

// addToRound applies decisions and records their outcomes.
func (s *Flusher) rule(r *round, rulings []ruling) error {
	for _, ruling := range rulings {
		o, err := s.judge(ruling, &r.commit)
		if err != nil {
			return err
		}
		if ruling.provisional != nil {
			r.commit.Provisional = append(r.commit.Provisional, Provisional{ruling.trace.id, ruling.provisional})
		}
		r.rulings, r.traces, r.outcomes = append(r.rulings, ruling), append(r.traces, ruling.trace), append(r.outcomes, o)
	}
	return nil
}

// commit updates the ledger and makes a round durable.
func (s *Flusher) commit(r *round) error {
	r.done = s.cfg.Ledger.settleRound(&r.commit, r.outcomes)
	s.cfg.Live.advance(r.traces, control.EventSample, control.EventPropagate)
	s.heed(r.rulings, r.outcomes, &r.commit)
	s.quality.note(r.traces, r.outcomes)
	if err := s.finish(r); err != nil {
		s.stuck = r
		return err
	}
	return nil
}

// persist writes a round and releases its traces and batches. It can be retried.
func (s *Flusher) finish(r *round) error {
	if s.cfg.Forwarder != nil && !r.forwarded {
		if err := s.cfg.Forwarder.take(context.Background(), r.commit.Fragments); err != nil {
			return err
		}
		r.forwarded = true
	}
	if err := s.cfg.Store.Commit(&r.commit); err != nil {
		return err
	}
	if len(r.traces) > 0 {
		s.cfg.Lag.Record(context.Background(), time.Duration(s.cfg.Now().UnixNano()-r.traces[0].due).Seconds())
	}
	s.cfg.Live.advance(r.traces, control.EventExport, control.EventTerminate)
	s.cfg.Live.forget(r.traces, r.done)
	return nil
}

// Release recycles committed traces and acknowledges completed batches. The caller must not use
// either afterwards.
func (s *Buffer) forget(traces []*trace, batches []*batch) {
	s.waitingMu.Lock()
	for _, t := range traces {
		t.settled = true
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(t *trace) bool { return t.settled })
	s.waitingMu.Unlock()
	for _, t := range traces {
		s.shardOf(&t.id).reuse(t)
	}
	for _, b := range batches {
		for _, done := range s.deps.Ledger.release(b) {
			done()
		}
		s.admission.release(b.bytes)
	}
}
