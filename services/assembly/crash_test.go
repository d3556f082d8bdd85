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
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// simSender models a sender's WAL, which replays unacknowledged batches after a receiver crash.
type log struct {
	name    string
	batches []sent
	pushed  int // batches pushed or skipped since the last restart
}

type sent struct {
	payload []byte
	spans   []*tracev1.Span
	broken  bool
	done    bool
	known   bool // the sender persisted the acknowledgement
}

// simulation drives a service with random senders and faults.
type world struct {
	*bench
	t    *rapid.T
	logs []*log
	// mutateReplays lets senders change batches after a crash.
	fickle bool
}

// walPosition leaves gaps between positions, as batches of other signals do.
func position(i int) uint64 { return uint64(i+1) * 3 }

// draw generates a batch.
func (w *world) draw(l *log) (s sent) {
	for range rapid.IntRange(1, 6).Draw(w.t, "spans") {
		trace := rapid.Uint64Range(1, 8).Draw(w.t, "trace")
		n := rapid.Uint64Range(1, 6).Draw(w.t, "span")
		s.spans = append(s.spans, span(trace, n, n-1, fmt.Sprint("op", n), tracev1.Span_SpanKind(n%3+1), int(n), 20-int(n)))
	}
	s.payload = payload(w.t, from("svc-"+l.name, s.spans...))
	if s.broken = rapid.IntRange(0, 9).Draw(w.t, "broken") == 0; s.broken {
		s.payload = s.payload[:len(s.payload)-1]
	}
	return s
}

// push offers the sender's next batch.
func (w *world) push(l *log) {
	for l.pushed < len(l.batches) && l.batches[l.pushed].known {
		l.pushed++
	}
	if l.pushed == len(l.batches) {
		return
	}
	if w.give(l, l.pushed) {
		l.pushed++
	}
}

// repeat pushes an earlier batch again.
func (w *world) repeat(l *log) {
	if l.pushed > 0 {
		w.give(l, rapid.IntRange(0, l.pushed-1).Draw(w.t, "again"))
	}
}

// tryPush reports whether the service accepted the batch.
func (w *world) give(l *log, i int) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // never block
	err := w.Push(ctx, handoff.Batch{
		Sender: l.name, Position: position(i), Items: len(l.batches[i].spans), Signal: handoffv1.Signal_SIGNAL_TRACES,
		Payload: l.batches[i].payload, Done: func() { l.batches[i].done = true },
	})
	if err != nil {
		require.ErrorIs(w.t, err, context.Canceled)
	}
	return err == nil
}

// advance moves the clock and flushes, tolerating injected faults.
func (w *world) pass() {
	w.clock.advance(time.Duration(rapid.IntRange(0, 4000).Draw(w.t, "ms")) * time.Millisecond)
	if err := w.flusher.settle(context.Background()); !errors.Is(err, errDown) && !errors.Is(err, errDisk) {
		require.NoError(w.t, err)
	}
}

// restart crashes the service and rewinds each sender to its persisted acknowledgements.
func (w *world) restart() {
	w.crash(rapid.IntRange(0, 100).Draw(w.t, "unsynced"))
	for _, l := range w.logs {
		l.pushed = 0
		for i := range l.batches {
			b := &l.batches[i]
			b.known = b.done && (b.known || rapid.Bool().Draw(w.t, "known"))
			if w.fickle && !b.known && rapid.Bool().Draw(w.t, "changed") {
				*b = w.draw(l)
			}
		}
	}
}

// The histories mix duplicates, late spans, crashes, retries, sampling outages and disk errors. The
// ledger must always balance, and each span must end up stored once or dropped with its trace.
func TestLedgerIsExactAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.live()
		w.finish()
	})
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, logs: []*log{{name: "a"}, {name: "b"}}}
	w.bench = newBench(t, func(c *Config) { c.MaxTraceSpans = 5 })
	w.block = rapid.SampledFrom([]int{1, 1000, 0}).Draw(t, "block")
	w.voter.drop = func(t id.Trace) bool { return t[15]%2 == 0 }
	return w
}

// run executes a random history.
func (w *world) live() {
	one := func(do func(*log)) func(*rapid.T) {
		return func(t *rapid.T) { do(rapid.SampledFrom(w.logs).Draw(t, "log")) }
	}
	w.t.Repeat(map[string]func(*rapid.T){
		"write":  one(func(l *log) { l.batches = append(l.batches, w.draw(l)) }),
		"push":   one(w.push),
		"push2":  one(w.push),
		"again":  one(w.repeat),
		"pass":   func(*rapid.T) { w.pass() },
		"crash":  func(*rapid.T) { w.restart() },
		"full":   func(*rapid.T) { w.faulty.down = !w.faulty.down },
		"outage": func(*rapid.T) { w.voter.down = !w.voter.down },
		"":       func(*rapid.T) { w.balanced(); w.counted() },
	})
}

// checkPending compares the ledger's pending count with the buffered spans.
func (w *world) counted() {
	n := w.Service.live.OpenSpans() + w.accounts.balance().malformed
	for _, t := range w.Service.live.Waiting() {
		if t.state != control.StateCreate {
			continue // accounted for, but its commit failed
		}
		for _, p := range t.parts {
			n += p.spans
		}
	}
	require.Equal(w.t, n, w.ledger().GetPending())
}

// drain pushes and flushes all remaining batches.
func (w *world) drain() *assemblyv1.GetLedgerResponse {
	w.voter.down, w.faulty.down = false, false
	w.clock.advance(askPauseMax)
	for _, l := range w.logs {
		for l.pushed < len(l.batches) {
			w.push(l)
		}
	}
	w.wait(time.Minute)
	ledger := w.balanced()
	require.Zero(w.t, ledger.GetPending())
	for _, l := range w.logs {
		for i := range l.batches {
			require.True(w.t, l.batches[i].done)
		}
	}
	w.reopened(ledger.String())
	return ledger
}

// finish drains the senders and compares the store with their input.
func (w *world) finish() {
	defer w.close()
	ledger := w.drain()
	sent, malformed, copies := uint64(0), uint64(0), make(map[uint64]map[string]uint64)
	for _, l := range w.logs {
		for i := range l.batches {
			if l.batches[i].broken {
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
				copies[trace][nameOf("svc-"+l.name, s)]++
			}
		}
	}
	require.Equal(w.t, sent, ledger.GetReceived())
	require.Equal(w.t, malformed, droppedFor(ledger, reasonMalformed))
	kept := uint64(0)
	for trace, spans := range copies {
		got, err := w.trace(trace)
		if traceOf(trace).String()[31]%2 == 0 {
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
func (w *world) reopened(want string) {
	w.crash()
	require.Equal(w.t, want, w.balanced().String())
}

func TestLedgerToleratesSkippedBatches(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.push(1, from("cart", span(1, 2, 1, "open", serving, 0, 10)))
	b.push(2, shop(2)...)
	b.wait(3 * time.Second)
	require.Equal(t, uint64(4), b.balanced().GetKept())
	b.crash()
	require.Equal(t, uint64(4), b.balanced().GetReceived())
	b.push(3, shop(4)...)
	b.wait(3 * time.Second)
	require.Equal(t, uint64(8), b.balanced().GetKept())
	require.Equal(t, uint64(8), b.balanced().GetReceived(), "a batch that is not replayed is not counted")
	b.crash()
	require.Equal(t, uint64(8), b.balanced().GetReceived())
}

func TestMaxWaitSurvivesCrash(t *testing.T) {
	b := newBench(t)
	defer b.close()
	received := b.clock.read()
	push := func(trace uint64) {
		require.NoError(t, b.Push(t.Context(), handoff.Batch{
			Sender: "a", Position: trace, Items: 1, Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: received, Done: func() {},
			Payload: payload(t, from("cart", span(trace, 2, 1, "orphan", serving, 0, 10))),
		}))
	}
	push(1)
	b.wait(b.cfg.Deadline - 3*time.Second)
	b.crash()
	push(1)
	b.wait(2 * time.Second)
	require.Equal(t, uint64(1), b.balanced().GetTracesOpen())
	b.wait(2 * time.Second)
	require.Equal(t, uint64(1), b.balanced().GetTracesKept(), "a second after the deadline")

	received = b.clock.read().Add(-time.Hour)
	push(2)
	b.wait(time.Second)
	require.Equal(t, uint64(1), b.balanced().GetTracesOpen(), "an overdue trace waits for its other batches")
	b.wait(2 * time.Second)
	require.Equal(t, uint64(2), b.balanced().GetTracesKept())
}

func TestDiskErrorDelaysAcknowledgement(t *testing.T) {
	b := newBench(t)
	defer b.close()
	done := b.push(1, shop(7)...)
	b.faulty.down = true
	b.clock.advance(3 * time.Second)
	require.ErrorIs(t, b.flusher.settle(context.Background()), errDisk)
	require.False(t, *done)
	b.faulty.down = false
	b.wait(time.Second)
	require.True(t, *done)
	require.Equal(t, uint64(4), b.balanced().GetKept())
}

// faultyStore fails commits while it is down, and records the largest commit.
type brokenStore struct {
	Store
	down                bool
	maxTraces, maxBytes int
}

var errDisk = errors.New("disk is full")

func (s *brokenStore) Commit(c *Commit) error {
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
