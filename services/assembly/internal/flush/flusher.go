package flush

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/forwarder"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// decideBatchSize is the number of traces per call to the sampling service.
	decideBatchSize = 512
	// MaxRoundTraces is the number of traces at which a round is committed.
	MaxRoundTraces = 4096
	// MaxRoundBytes is the size of kept spans at which a round is committed. It also bounds the
	// buffers kept between rounds.
	MaxRoundBytes = 16 << 20
)

// Config holds the settings and dependencies of a Flusher.
type Config struct {
	// These settings correspond to those of assembly.Config.
	TraceIdleTimeout, TraceMaxWait, OrphanTimeout time.Duration
	MaxTraceSpans                                 int

	Live        *livetraces.Buffer
	Decider     *decision.Decider
	Ledger      *checkpoint.Ledger
	Store       tracestore.Store
	Forwarder   *forwarder.Forwarder // optional
	SpanMetrics *spanmetrics.Recorder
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
	cfg         Config
	detectors   faultDetectors
	quality     qualityCounter
	conflicting atomic.Uint64

	view      model.TraceView
	loaded    *livetraces.Trace // the trace in view
	out       otlp.Writer
	encoded   []byte // encoded spans of the current round
	round     round
	selection roundSelection
	shard     int // next shard to close in this flush
	// uncommitted is a round whose commit failed. It is retried before any other work.
	uncommitted *round
}

// New returns a Flusher.
func New(cfg Config) *Flusher { return &Flusher{cfg: cfg, detectors: newFaultDetectors(&cfg)} }

// Stalled reports whether the last commit failed and has yet to be retried successfully.
func (s *Flusher) Stalled() bool { return s.uncommitted != nil }

// Quality returns the data quality counts, sorted by service.
func (s *Flusher) Quality() *assemblyv1.ListQualityResponse { return s.quality.list() }

// ConflictingCopies returns the number of duplicate spans that contradicted another copy.
func (s *Flusher) ConflictingCopies() uint64 { return s.conflicting.Load() }

func (s *Flusher) load(t *livetraces.Trace) {
	t.Load(&s.view)
	s.loaded = t
}

// round is a set of decided traces that are committed together.
type round struct {
	commit   tracestore.Commit
	decided  []decision.DecidedTrace
	outcomes []checkpoint.Outcome // parallel to decided
	done     []*checkpoint.Batch
	traces   []*livetraces.Trace
	// forwarded is set once the kept spans are in the forwarder's WAL.
	forwarded bool
}

// reset clears a round and keeps its buffers.
func (r *round) reset(now time.Time) {
	c := &r.commit
	clear(c.Fragments)
	clear(r.decided)
	clear(r.outcomes)
	*r = round{
		commit:  tracestore.Commit{Time: now, Fragments: c.Fragments[:0], Annotations: c.Annotations[:0], Dropped: c.Dropped[:0], Markers: c.Markers[:0], Senders: c.Senders[:0]},
		decided: r.decided[:0], outcomes: r.outcomes[:0], traces: r.traces[:0],
	}
}

// Flush closes due traces, decides all waiting traces and commits them. After an error, the
// remaining traces wait for the next call.
func (s *Flusher) Flush(ctx context.Context) error {
	s.shard = 0
	s.reportOverdue(s.cfg.Now())
	err := s.settleDue(ctx)
	for s.closeDue() { // close due traces even if they cannot be decided now
	}
	s.inspectRemaining()
	if err == nil {
		err = s.cfg.Decider.KeepEarly(ctx, s.cfg.Live)
	}
	return err
}

func (s *Flusher) settleDue(ctx context.Context) error {
	if s.uncommitted != nil {
		if err := s.persist(s.uncommitted); err != nil {
			return err
		}
		s.uncommitted = nil
	}
	s.cfg.Decider.Reconcile(ctx)
	for {
		r, more, err := s.decide(ctx)
		if len(r.decided) == 0 && s.cfg.Ledger.Idle() {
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
	closed, next := s.cfg.Live.CloseDue(s.shard, decideBatchSize)
	s.shard = next
	return closed > 0
}

// decide builds a round and reports whether more traces are waiting. On error, the round holds the
// traces decided so far.
func (s *Flusher) decide(ctx context.Context) (r *round, more bool, err error) {
	r = &s.round
	r.reset(s.cfg.Now())
	if s.encoded = s.encoded[:0]; cap(s.encoded) > MaxRoundBytes {
		s.encoded = nil
	}
	s.selection.reset()
	for !s.roundFull() {
		traces := s.nextBatch()
		if len(traces) == 0 && !s.closeDue() {
			break
		}
		if err := s.decideBatch(ctx, r, traces); err != nil {
			s.inspect(s.selection.followers) // inspectRemaining would not reach them
			return r, false, err
		}
	}
	for traces := range slices.Chunk(s.selection.followers, decideBatchSize) {
		if err := s.decideBatch(ctx, r, traces); err != nil {
			s.inspect(s.selection.followers)
			return r, false, err
		}
	}
	return r, s.selection.more || s.roundFull(), s.cfg.Decider.Err()
}

// roundFull reports whether the current round has reached a size limit.
func (s *Flusher) roundFull() bool {
	return len(s.selection.ids) >= MaxRoundTraces || len(s.encoded) >= MaxRoundBytes
}

// decideBatch decides traces and adds them to the round.
func (s *Flusher) decideBatch(ctx context.Context, r *round, traces []*livetraces.Trace) error {
	if len(traces) == 0 {
		return nil
	}
	s.inspect(traces)
	got, err := s.cfg.Decider.Decide(ctx, traces)
	if err != nil {
		return err
	}
	if err := s.addToRound(r, got); err != nil {
		r.reset(r.commit.Time)
		return err // the ledger is unchanged, so the traces are retried
	}
	return nil
}

// roundSelection tracks which waiting traces are in the current round.
type roundSelection struct {
	next   int // position in the waiting list
	ids    map[id.Trace]struct{}
	traces []*livetraces.Trace
	// followers link to another trace, possibly in the same round, and are decided last.
	followers []*livetraces.Trace
	more      bool // some traces were deferred to the next round
}

func (c *roundSelection) reset() {
	if c.ids == nil {
		c.ids = make(map[id.Trace]struct{}, MaxRoundTraces)
	}
	clear(c.ids)
	clear(c.traces)
	clear(c.followers)
	c.next, c.followers, c.more = 0, c.followers[:0], false
}

// nextBatch returns the next waiting traces, oldest first. A round includes each trace ID only
// once, because a later fragment must see the committed result of the first.
func (s *Flusher) nextBatch() []*livetraces.Trace {
	c := &s.selection
	c.traces = c.traces[:0]
	waiting, bytes := s.cfg.Live.Waiting(), int64(0)
	for ; c.next < len(waiting) && len(c.traces) < decideBatchSize && len(c.ids) < MaxRoundTraces && bytes < MaxRoundBytes; c.next++ {
		t := waiting[c.next]
		if _, ok := c.ids[t.ID]; ok {
			c.more = true
			continue
		}
		c.ids[t.ID] = struct{}{}
		bytes += t.Bytes
		if _, follows := t.LinkTarget(); follows {
			c.followers = append(c.followers, t)
		} else {
			c.traces = append(c.traces, t)
		}
	}
	return c.traces
}

// retain copies b into a buffer that is valid until the next round.
func (s *Flusher) retain(b []byte) []byte {
	from := len(s.encoded)
	s.encoded = append(s.encoded, b...)
	return s.encoded[from:len(s.encoded):len(s.encoded)]
}

// addToRound applies decisions and records their outcomes.
func (s *Flusher) addToRound(r *round, rulings []decision.DecidedTrace) error {
	for _, ruling := range rulings {
		o, err := s.applyDecision(ruling, &r.commit)
		if err != nil {
			return err
		}
		if ruling.Provisional != nil {
			r.commit.Provisional = append(r.commit.Provisional, tracestore.Provisional{Trace: ruling.Trace.ID, Proposal: ruling.Provisional})
		}
		r.decided, r.traces, r.outcomes = append(r.decided, ruling), append(r.traces, ruling.Trace), append(r.outcomes, o)
	}
	return nil
}

// commit updates the ledger and makes a round durable.
func (s *Flusher) commit(r *round) error {
	r.done = s.cfg.Ledger.Apply(&r.commit, r.outcomes)
	s.cfg.Live.Advance(r.traces, control.EventSample, control.EventPropagate)
	s.detectControlFaults(r.decided, r.outcomes, &r.commit)
	s.quality.record(r.traces, r.outcomes)
	if err := s.persist(r); err != nil {
		s.uncommitted = r
		return err
	}
	return nil
}

// persist writes a round and releases its traces and batches. It can be retried.
func (s *Flusher) persist(r *round) error {
	if s.cfg.Forwarder != nil && !r.forwarded {
		if err := s.cfg.Forwarder.Append(context.Background(), r.commit.Fragments); err != nil {
			return err
		}
		r.forwarded = true
	}
	if err := s.cfg.Store.Commit(&r.commit); err != nil {
		return err
	}
	if len(r.traces) > 0 {
		s.cfg.Lag.Record(context.Background(), time.Duration(s.cfg.Now().UnixNano()-r.traces[0].Due).Seconds())
	}
	s.cfg.Live.Advance(r.traces, control.EventExport, control.EventTerminate)
	s.cfg.Live.Release(r.traces, r.done)
	return nil
}
