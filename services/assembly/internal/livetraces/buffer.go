package livetraces

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

// shardCount is the number of independently locked shards.
const shardCount = 16

// SpanRecorder counts spans as they arrive; see spanmetrics.Recorder.
type SpanRecorder interface {
	Reserve(ctx context.Context) error
	Record(sender string, position uint64, r *spancount.Request, counted func()) (round uint64)
}

// SpanPublisher receives each batch on its first delivery; see tail.Hub.
type SpanPublisher interface {
	Publish(ctx context.Context, source *model.Source, spans []otlp.Span)
}

// Deps holds the dependencies of a Buffer.
type Deps struct {
	Ledger *checkpoint.Ledger
	Spans  SpanRecorder
	Tails  SpanPublisher
	Now    func() time.Time
	// LastInterruption, if not nil, returns when the delivery of spans was last interrupted.
	LastInterruption func() time.Time
	Log              *slog.Logger
	Repeated         metric.Int64Counter // batches pushed more than once
}

// Buffer holds live traces. A trace is open while it collects spans in a shard, and waiting from
// when it closes until it is committed. CloseDue, Waiting, Advance, Release and Revoke must be called
// from a single flushing goroutine; the other methods are safe for concurrent use.
type Buffer struct {
	deps     Deps
	limits   Limits
	memory   *memoryLimiter
	shards   [shardCount]shard
	parsers  sync.Pool // of *batchParser
	entities entity.Cache
	delay    closeDelay
	pacer    pacer
	warning  rate.Sometimes // about memory pressure

	hasInputEnded atomic.Bool

	waitingMu sync.Mutex // guards writes to waiting, and reads outside the flushing goroutine
	waiting   []*Trace   // oldest first
}

// New returns an empty buffer.
func New(limits Limits, deps Deps) *Buffer {
	return &Buffer{
		deps: deps, limits: limits, memory: newMemoryLimiter(limits.MaxPendingBytes),
		warning: rate.Sometimes{Interval: time.Minute},
		parsers: sync.Pool{New: func() any { return new(batchParser) }},
	}
}

// EndInput makes all traces due, because no more spans will arrive.
func (buf *Buffer) EndInput() { buf.hasInputEnded.Store(true) }

// CloseDue moves due traces to the waiting list, shard by shard starting at from, until at least
// target have closed. It returns their number and the shard at which to continue.
//
// A batch has spans in every shard, and its memory is freed only after all of them are committed. Under
// memory pressure, CloseDue therefore visits all remaining shards and orders their traces by arrival.
func (buf *Buffer) CloseDue(from, target int) (closed, next int) {
	now, before := buf.deps.Now().UnixNano(), len(buf.waiting)
	if buf.hasInputEnded.Load() {
		now += int64(buf.limits.TraceMaxWait + Tick)
	}

	used, p := buf.memory.usage()
	if buf.delayed(now) && used <= buf.limits.MaxPendingBytes/2 && p == pressureNone {
		return 0, len(buf.shards)
	}
	buf.waitingMu.Lock() // so that a reader finds each trace in the shard or in the list
	for next = from; next < len(buf.shards) && (p != pressureNone || len(buf.waiting)-before < target); next++ {
		buf.waiting = buf.shards[next].close(now, &buf.limits, p, buf.waiting)
	}
	if p != pressureNone {
		slices.SortFunc(buf.waiting[before:], func(a, b *Trace) int { return cmp.Compare(a.firstPush, b.firstPush) })
	}
	buf.waitingMu.Unlock()
	if p != pressureNone && len(buf.waiting) > before {
		buf.warning.Do(func() {
			buf.deps.Log.Warn("traces are decided early because of memory pressure, so policies may miss their later spans; increase --assembly-max-pending-bytes",
				"pending_bytes", used, "limit_bytes", buf.limits.MaxPendingBytes)
		})
	}
	buf.Advance(buf.waiting[before:], control.EventCreateSpan)
	return len(buf.waiting) - before, next
}

// Waiting returns the closed traces, oldest first. The slice is read-only and valid until the next
// CloseDue or Release.
func (buf *Buffer) Waiting() []*Trace { return buf.waiting }

// SizeBytes returns the memory reserved for unacknowledged batches.
func (buf *Buffer) SizeBytes() int64 {
	used, _ := buf.memory.usage()
	return used
}

// Pressure returns a channel that is ready while traces close early because the buffer is nearly full.
// The caller must call Pressure again after each receive.
func (buf *Buffer) Pressure() <-chan struct{} {
	buf.memory.mu.Lock()
	defer buf.memory.mu.Unlock()

	buf.memory.signalPressure()
	return buf.memory.pressured
}

// OpenSpans counts the spans of open traces, including duplicates. It decodes every trace and is
// meant for consistency checks against the ledger.
func (buf *Buffer) OpenSpans() (n uint64) {
	var scratch Trace
	for i := range buf.shards {
		s := &buf.shards[i]
		s.mu.Lock()
		for at := range s.index.all() {
			for _, p := range s.slots.peek(at, &scratch).Parts {
				n += p.Spans
			}
		}
		s.mu.Unlock()
	}
	return n
}

// Len returns the number of open and waiting traces.
func (buf *Buffer) Len() int {
	buf.waitingMu.Lock()
	n := len(buf.waiting)
	buf.waitingMu.Unlock()

	for i := range buf.shards {
		buf.shards[i].mu.Lock()
		n += buf.shards[i].index.count
		buf.shards[i].mu.Unlock()
	}
	return n
}

// TenantLen returns the number of open and waiting traces of one tenant.
func (buf *Buffer) TenantLen(tenant string) (n int) {
	buf.waitingMu.Lock()
	for _, t := range buf.waiting {
		n += model.BoolToInt(t.Tenant == tenant)
	}
	buf.waitingMu.Unlock()

	for i := range buf.shards {
		buf.shards[i].mu.Lock()
		n += buf.shards[i].open[tenant]
		buf.shards[i].mu.Unlock()
	}
	return n
}

// ClearCache discards the cached resources of all tenants.
func (buf *Buffer) ClearCache() { buf.entities.Clear() }

// Advance applies control-flow events to closed traces. An invalid transition is a bug and is
// logged.
func (buf *Buffer) Advance(traces []*Trace, events ...control.Event) {
	var invalid error
	buf.waitingMu.Lock()
	for _, t := range traces {
		for _, e := range events {
			next, err := t.State.Next(e)
			if err != nil && invalid == nil {
				invalid = fmt.Errorf("trace %s: %w", t.ID, err)
			}

			t.State = next
		}
	}
	buf.waitingMu.Unlock()
	if invalid != nil {
		buf.deps.Log.Error("invalid control-flow transition", "error", invalid)
	}
}

// Release recycles committed traces and acknowledges completed batches. The caller must not use
// either afterwards.
func (buf *Buffer) Release(traces []*Trace, batches []*checkpoint.Batch) {
	buf.waitingMu.Lock()
	for _, t := range traces {
		t.released = true
	}

	buf.waiting = slices.DeleteFunc(buf.waiting, func(t *Trace) bool { return t.released })
	buf.waitingMu.Unlock()
	buf.deps.Ledger.MarkCommitted()

	for _, t := range traces {
		buf.shardOf(&t.ID).slots.recycle(t)
	}

	for _, b := range batches {
		for _, done := range buf.deps.Ledger.Release(b) {
			done()
		}
		buf.memory.release(b.Bytes)
	}
	buf.deps.Ledger.ReportCommitted()
}

func (buf *Buffer) shardOf(t *id.Trace) *shard { return &buf.shards[hashTrace(t)%shardCount] }
