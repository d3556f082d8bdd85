package assembly

import (
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// shardCount is the number of independently locked shards.
const shardCount = 16

// SpanRecorder counts spans as they arrive.
type SpanRecorder interface {
	RecordSpans(request *otlp.Traces, services []string, indexes []int32, now time.Time)
}

// Deps holds the dependencies of a Buffer.
type bufferDeps struct {
	Ledger   *accounts
	Spans    SpanRecorder
	Now      func() time.Time
	Log      *slog.Logger
	Repeated metric.Int64Counter // batches pushed more than once
}

// Buffer holds live traces. A trace is open while it collects spans in a shard, and waiting from
// when it closes until it is committed. CloseDue, Waiting, Advance and Release must be called from
// a single flushing goroutine; the other methods are safe for concurrent use.
type Buffer struct {
	deps      bufferDeps
	waits     waits
	admission *admission
	shards    [shardCount]shard
	intakes   sync.Pool // of *batchParser
	names     names

	waitingMu sync.Mutex // guards writes to waiting, and reads outside the flushing goroutine
	waiting   []*trace   // oldest first
}

// New returns an empty buffer.
func newBuffer(limits waits, deps bufferDeps) *Buffer {
	return &Buffer{
		deps: deps, waits: limits, admission: newAdmission(limits.MaxPendingBytes),
		intakes: sync.Pool{New: func() any { return new(intake) }},
		names:   names{all: make(map[string]string)},
	}
}

// CloseDue moves due traces to the waiting list, shard by shard starting at from, until at least
// target have closed. It returns their number and the shard at which to continue.
func (b *Buffer) CloseDue(from, target int) (closed, next int) {
	now, before := b.deps.Now().UnixNano(), len(b.waiting)
	_, p := b.admission.read()
	for next = from; next < len(b.shards) && len(b.waiting)-before < target; next++ {
		// Hold waitingMu so that a reader finds each trace in the shard or in the list.
		b.waitingMu.Lock()
		b.waiting = b.shards[next].close(now, &b.waits, p, b.waiting)
		b.waitingMu.Unlock()
	}
	b.advance(b.waiting[before:], control.EventCreateSpan)
	return len(b.waiting) - before, next
}

// Waiting returns the closed traces, oldest first. The slice is read-only and valid until the next
// CloseDue or Release.
func (b *Buffer) Waiting() []*trace { return b.waiting }

// SizeBytes returns the memory reserved for unacknowledged batches.
func (b *Buffer) SizeBytes() int64 {
	used, _ := b.admission.read()
	return used
}

// OpenSpans counts the spans of open traces, including duplicates. It decodes every trace and is
// meant for consistency checks against the ledger.
func (b *Buffer) OpenSpans() (n uint64) {
	var scratch trace
	for i := range b.shards {
		s := &b.shards[i]
		s.mu.Lock()
		for at := range s.index.all() {
			for _, p := range s.slots.look(at, &scratch).parts {
				n += p.spans
			}
		}
		s.mu.Unlock()
	}
	return n
}
