package assembly

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// simSender models a sender's WAL, which replays unacknowledged batches after a receiver crash.
type simSender struct {
	name    string
	batches []simBatch
	pushed  int // batches pushed or skipped since the last restart
}

type simBatch struct {
	payload      []byte
	spans        []*tracev1.Span
	malformed    bool
	done         bool
	ackPersisted bool // the sender persisted the acknowledgement
}

// simulation drives a service with random senders and faults.
type simulation struct {
	*harness
	t       *rapid.T
	senders []*simSender
	// mutateReplays lets senders change batches after a crash.
	mutateReplays bool
}

// walPosition leaves gaps between positions, as batches of other signals do.
func walPosition(i int) uint64 { return uint64(i+1) * 3 }

// draw generates a batch.
func (w *simulation) draw(l *simSender) (s simBatch) {
	for range rapid.IntRange(1, 6).Draw(w.t, "spans") {
		trace := rapid.Uint64Range(1, 8).Draw(w.t, "trace")
		n := rapid.Uint64Range(1, 6).Draw(w.t, "span")
		s.spans = append(s.spans, NewSpan(trace, n, n-1, fmt.Sprint("op", n), tracev1.Span_SpanKind(n%3+1), int(n), 20-int(n)))
	}
	s.payload = EncodeRequest(w.t, ServiceSpans("svc-"+l.name, s.spans...))
	if s.malformed = rapid.IntRange(0, 9).Draw(w.t, "broken") == 0; s.malformed {
		s.payload = s.payload[:len(s.payload)-1]
	}
	return s
}

// push offers the sender's next batch.
func (w *simulation) push(l *simSender) {
	for l.pushed < len(l.batches) && l.batches[l.pushed].ackPersisted {
		l.pushed++
	}
	if l.pushed == len(l.batches) {
		return
	}
	if w.tryPush(l, l.pushed) {
		l.pushed++
	}
}

// repeat pushes an earlier batch again.
func (w *simulation) repeat(l *simSender) {
	if l.pushed > 0 {
		w.tryPush(l, rapid.IntRange(0, l.pushed-1).Draw(w.t, "again"))
	}
}

// tryPush reports whether the service accepted the batch.
func (w *simulation) tryPush(l *simSender, i int) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // never block
	err := w.Push(ctx, handoff.Batch{
		Sender: l.name, Position: walPosition(i), Items: len(l.batches[i].spans), Signal: handoffv1.Signal_SIGNAL_TRACES,
		Payload: l.batches[i].payload, Done: func() { l.batches[i].done = true },
	})
	if err != nil {
		require.ErrorIs(w.t, err, context.Canceled)
	}
	return err == nil
}

// advance moves the clock and flushes, tolerating injected faults.
func (w *simulation) advance() {
	w.clock.advance(time.Duration(rapid.IntRange(0, 4000).Draw(w.t, "ms")) * time.Millisecond)
	if err := w.flusher.Flush(context.Background()); !errors.Is(err, errDown) && !errors.Is(err, errDisk) {
		require.NoError(w.t, err)
	}
}

// restart crashes the service and rewinds each sender to its persisted acknowledgements.
func (w *simulation) restart() {
	w.crash(rapid.IntRange(0, 100).Draw(w.t, "unsynced"))
	for _, l := range w.senders {
		l.pushed = 0
		for i := range l.batches {
			b := &l.batches[i]
			b.ackPersisted = b.done && (b.ackPersisted || rapid.Bool().Draw(w.t, "known"))
			if w.mutateReplays && !b.ackPersisted && rapid.Bool().Draw(w.t, "changed") {
				*b = w.draw(l)
			}
		}
	}
}

// The histories mix duplicates, late spans, crashes, retries, sampling outages and disk errors. The
// ledger must always balance, and each span must end up stored once or dropped with its trace.
func TestLedgerIsExactAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newSimulation(t)
		w.run()
		w.finish()
	})
}

func newSimulation(t *rapid.T) *simulation {
	w := &simulation{t: t, senders: []*simSender{{name: "a"}, {name: "b"}}}
	w.harness = newHarness(t, func(c *Config) { c.MaxTraceSpans = 5 })
	w.block = rapid.SampledFrom([]int{1, 1000, 0}).Draw(t, "block")
	w.sampler.drop = func(t id.Trace) bool { return t[15]%2 == 0 }
	return w
}

// run executes a random history.
func (w *simulation) run() {
	one := func(do func(*simSender)) func(*rapid.T) {
		return func(t *rapid.T) { do(rapid.SampledFrom(w.senders).Draw(t, "log")) }
	}
	w.t.Repeat(map[string]func(*rapid.T){
		"write":  one(func(l *simSender) { l.batches = append(l.batches, w.draw(l)) }),
		"push":   one(w.push),
		"push2":  one(w.push),
		"again":  one(w.repeat),
		"pass":   func(*rapid.T) { w.advance() },
		"crash":  func(*rapid.T) { w.restart() },
		"full":   func(*rapid.T) { w.faulty.down = !w.faulty.down },
		"outage": func(*rapid.T) { w.sampler.down = !w.sampler.down },
		"":       func(*rapid.T) { w.checkLedger(); w.checkPending() },
	})
}

// checkPending compares the ledger's pending count with the buffered spans.
func (w *simulation) checkPending() {
	n := w.Service.live.OpenSpans() + w.ledger.Balance().Malformed
	for _, t := range w.Service.live.Waiting() {
		if t.State != control.StateCreate {
			continue // accounted for, but its commit failed
		}
		for _, p := range t.Parts {
			n += p.Spans
		}
	}
	require.Equal(w.t, n, w.ledgerSnapshot().GetPending())
}

// drain pushes and flushes all remaining batches.
func (w *simulation) drain() *assemblyv1.GetLedgerResponse {
	w.sampler.down, w.faulty.down = false, false
	w.clock.advance(decision.MaxBackoff)
	for _, l := range w.senders {
		for l.pushed < len(l.batches) {
			w.push(l)
		}
	}
	w.wait(time.Minute)
	ledger := w.checkLedger()
	require.Zero(w.t, ledger.GetPending())
	for _, l := range w.senders {
		for i := range l.batches {
			require.True(w.t, l.batches[i].done)
		}
	}
	w.checkAfterCrash(ledger.String())
	return ledger
}

// finish drains the senders and compares the store with their input.
func (w *simulation) finish() {
	defer w.close()
	ledger := w.drain()
	sent, malformed, copies := uint64(0), uint64(0), make(map[uint64]map[string]uint64)
	for _, l := range w.senders {
		for i := range l.batches {
			if l.batches[i].malformed {
				sent += uint64(len(l.batches[i].spans))
				malformed += uint64(len(l.batches[i].spans))
				continue
			}
			for _, s := range l.batches[i].spans {
				sent++
				trace := binary.BigEndian.Uint64(s.GetTraceId()[8:])
				if copies[trace] == nil {
					copies[trace] = make(map[string]uint64)
				}
				copies[trace][spanIdentity("svc-"+l.name, s)]++
			}
		}
	}
	require.Equal(w.t, sent, ledger.GetReceived())
	require.Equal(w.t, malformed, droppedFor(ledger, checkpoint.ReasonMalformed))
	kept := uint64(0)
	for trace, spans := range copies {
		got, err := w.trace(trace)
		if TraceID(trace).String()[31]%2 == 0 {
			require.ErrorContains(w.t, err, "dropped")
			continue
		}
		require.NoError(w.t, err)
		stored := spansOf(got)
		require.Len(w.t, stored, len(spans))
		for s, n := range stored {
			require.Equal(w.t, 1, n, "a span is visible once")
			require.Contains(w.t, spans, s)
		}
		kept += uint64(len(spans))
	}
	require.Equal(w.t, kept, ledger.GetKept())
}

func droppedFor(l *assemblyv1.GetLedgerResponse, reason string) uint64 {
	for _, d := range l.GetDropped() {
		if d.GetReason() == reason {
			return d.GetSpans()
		}
	}
	return 0
}

// checkAfterCrash verifies that a final crash does not change the ledger.
func (w *simulation) checkAfterCrash(want string) {
	w.crash()
	require.Equal(w.t, want, w.checkLedger().String())
}

func TestLedgerToleratesSkippedBatches(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	b.push(1, ServiceSpans("cart", NewSpan(1, 2, 1, "open", KindServer, 0, 10)))
	b.push(2, ShopTrace(2)...)
	b.wait(3 * time.Second)
	require.Equal(t, uint64(4), b.checkLedger().GetKept())
	b.crash()
	require.Equal(t, uint64(4), b.checkLedger().GetReceived())
	b.push(3, ShopTrace(4)...)
	b.wait(3 * time.Second)
	require.Equal(t, uint64(8), b.checkLedger().GetKept())
	require.Equal(t, uint64(8), b.checkLedger().GetReceived(), "a batch that is not replayed is not counted")
	b.crash()
	require.Equal(t, uint64(8), b.checkLedger().GetReceived())
}

func TestMaxWaitSurvivesCrash(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	received := b.clock.read()
	push := func(trace uint64) {
		require.NoError(t, b.Push(t.Context(), handoff.Batch{
			Sender: "a", Position: trace, Items: 1, Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: received, Done: func() {},
			Payload: EncodeRequest(t, ServiceSpans("cart", NewSpan(trace, 2, 1, "orphan", KindServer, 0, 10))),
		}))
	}
	push(1)
	b.wait(b.cfg.TraceMaxWait - 3*time.Second)
	b.crash()
	push(1)
	b.wait(2 * time.Second)
	require.Equal(t, uint64(1), b.checkLedger().GetTracesOpen())
	b.wait(2 * time.Second)
	require.Equal(t, uint64(1), b.checkLedger().GetTracesKept(), "a second after the deadline")

	received = b.clock.read().Add(-time.Hour)
	push(2)
	b.wait(time.Second)
	require.Equal(t, uint64(1), b.checkLedger().GetTracesOpen(), "an overdue trace waits for its other batches")
	b.wait(2 * time.Second)
	require.Equal(t, uint64(2), b.checkLedger().GetTracesKept())
}

func TestDiskErrorDelaysAcknowledgement(t *testing.T) {
	b := newHarness(t)
	defer b.close()
	done := b.push(1, ShopTrace(7)...)
	b.faulty.down = true
	b.clock.advance(3 * time.Second)
	require.ErrorIs(t, b.flusher.Flush(context.Background()), errDisk)
	require.False(t, *done)
	b.faulty.down = false
	b.wait(time.Second)
	require.True(t, *done)
	require.Equal(t, uint64(4), b.checkLedger().GetKept())
}

// faultyStore fails commits while it is down, and records the largest commit.
type faultyStore struct {
	tracestore.Store
	down                bool
	maxTraces, maxBytes int
}

var errDisk = errors.New("disk is full")

func (s *faultyStore) Commit(c *tracestore.Commit) error {
	if s.down {
		return errDisk
	}
	size := 0
	for _, f := range c.Fragments {
		size += len(f.Spans.Request)
	}
	s.maxTraces, s.maxBytes = max(s.maxTraces, len(c.Fragments)), max(s.maxBytes, size)
	return s.Store.Commit(c)
}
