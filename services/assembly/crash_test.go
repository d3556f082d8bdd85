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
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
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
func (sim *simulation) draw(l *simSender) (s simBatch) {
	for range rapid.IntRange(1, 6).Draw(sim.t, "spans") {
		trace := rapid.Uint64Range(1, 8).Draw(sim.t, "trace")
		n := rapid.Uint64Range(1, 6).Draw(sim.t, "span")
		s.spans = append(s.spans, NewSpan(trace, n, n-1, fmt.Sprint("op", n), tracev1.Span_SpanKind(n%3+1), int(n), 20-int(n)))
	}

	s.payload = EncodeRequest(sim.t, ServiceSpans("svc-"+l.name, s.spans...))
	if s.malformed = rapid.IntRange(0, 9).Draw(sim.t, "broken") == 0; s.malformed {
		s.payload = s.payload[:len(s.payload)-1]
	}
	return s
}

// push offers the sender's next batch.
func (sim *simulation) push(l *simSender) {
	for l.pushed < len(l.batches) && l.batches[l.pushed].ackPersisted {
		l.pushed++
	}
	if l.pushed == len(l.batches) {
		return
	}
	if sim.tryPush(l, l.pushed) {
		l.pushed++
	}
}

// repeat pushes an earlier batch again.
func (sim *simulation) repeat(l *simSender) {
	if l.pushed > 0 {
		sim.tryPush(l, rapid.IntRange(0, l.pushed-1).Draw(sim.t, "again"))
	}
}

// tryPush reports whether the service accepted the batch.
func (sim *simulation) tryPush(l *simSender, i int) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // never block

	err := sim.Push(ctx, handoff.Batch{
		Sender: l.name, Position: walPosition(i), Items: len(l.batches[i].spans), Signal: handoffv1.Signal_SIGNAL_TRACES,
		Payload: l.batches[i].payload, Done: func() { l.batches[i].done = true },
	})
	if err != nil {
		require.ErrorIs(sim.t, err, context.Canceled)
	}
	return err == nil
}

// advance moves the clock and flushes, tolerating injected faults.
func (sim *simulation) advance() {
	sim.clock.advance(time.Duration(rapid.IntRange(0, 4000).Draw(sim.t, "ms")) * time.Millisecond)
	if err := sim.flusher.Flush(context.Background()); !errors.Is(err, errDown) && !errors.Is(err, errDisk) {
		require.NoError(sim.t, err)
	}
}

// restart crashes the service and rewinds each sender to its persisted acknowledgements.
func (sim *simulation) restart() {
	sim.crash(rapid.IntRange(0, 100).Draw(sim.t, "unsynced"))

	for _, l := range sim.senders {
		l.pushed = 0
		for i := range l.batches {
			b := &l.batches[i]
			b.ackPersisted = b.done && (b.ackPersisted || rapid.Bool().Draw(sim.t, "known"))
			if sim.mutateReplays && !b.ackPersisted && rapid.Bool().Draw(sim.t, "changed") {
				*b = sim.draw(l)
			}
		}
	}
}

// The histories mix duplicates, late spans, crashes, retries, sampling outages and disk errors. The
// ledger must always balance, and each span must end up stored once or dropped with its trace.
func TestLedgerIsExactAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sim := newSimulation(t)
		sim.run()
		sim.finish()
	})
}

func newSimulation(t *rapid.T) *simulation {
	sim := &simulation{t: t, senders: []*simSender{{name: "a"}, {name: "b"}}}
	sim.harness = newHarness(t, func(c *Config) { c.tuning.maxTraceSpans = 5 })
	sim.block = rapid.SampledFrom([]int{1, 1000, 0}).Draw(t, "block")
	sim.sampler.drop = func(t id.Trace) bool { return t[15]%2 == 0 }
	return sim
}

// run executes a random history.
func (sim *simulation) run() {
	one := func(do func(*simSender)) func(*rapid.T) {
		return func(t *rapid.T) { do(rapid.SampledFrom(sim.senders).Draw(t, "log")) }
	}
	sim.t.Repeat(map[string]func(*rapid.T){
		"write":  one(func(l *simSender) { l.batches = append(l.batches, sim.draw(l)) }),
		"push":   one(sim.push),
		"push2":  one(sim.push),
		"again":  one(sim.repeat),
		"pass":   func(*rapid.T) { sim.advance() },
		"crash":  func(*rapid.T) { sim.restart() },
		"full":   func(*rapid.T) { sim.faulty.down = !sim.faulty.down },
		"outage": func(*rapid.T) { sim.sampler.down = !sim.sampler.down },
		"":       func(*rapid.T) { sim.checkLedger(); sim.checkPending() },
	})
}

// checkPending compares the ledger's pending count with the buffered spans.
func (sim *simulation) checkPending() {
	n := sim.Service.live.OpenSpans() + sim.ledger.Balance().Malformed
	for _, t := range sim.Service.live.Waiting() {
		for _, p := range t.Parts {
			n += p.Spans
		}
	}
	require.Equal(sim.t, n, sim.ledgerSnapshot(tenant.Default).GetPending())
}

// drain pushes and flushes all remaining batches.
func (sim *simulation) drain() *assemblyv1.GetLedgerResponse {
	sim.sampler.down, sim.faulty.down = false, false
	sim.clock.advance(decision.MaxBackoff)

	for _, l := range sim.senders {
		for l.pushed < len(l.batches) {
			sim.push(l)
		}
	}
	sim.wait(time.Minute)
	ledger := sim.checkLedger()
	require.Zero(sim.t, ledger.GetPending())

	for _, l := range sim.senders {
		for i := range l.batches {
			require.True(sim.t, l.batches[i].done)
		}
	}
	sim.checkAfterCrash(ledger.String())
	return ledger
}

// finish drains the senders and compares the store with their input.
func (sim *simulation) finish() {
	defer sim.close()

	ledger := sim.drain()
	sent, malformed, copies := uint64(0), uint64(0), make(map[uint64]map[string]uint64)
	for _, l := range sim.senders {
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
	require.Equal(sim.t, sent, ledger.GetReceived())
	require.Equal(sim.t, malformed, droppedFor(ledger, checkpoint.ReasonMalformed))

	kept := uint64(0)
	for trace, spans := range copies {
		got, err := sim.trace(trace)
		if TraceID(trace).String()[31]%2 == 0 {
			require.ErrorContains(sim.t, err, "dropped")
			continue
		}
		require.NoError(sim.t, err)

		stored := spansOf(got)
		require.Len(sim.t, stored, len(spans))

		for s, n := range stored {
			require.Equal(sim.t, 1, n, "a span is visible once")
			require.Contains(sim.t, spans, s)
		}

		kept += uint64(len(spans))
	}
	require.Equal(sim.t, kept, ledger.GetKept())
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
func (sim *simulation) checkAfterCrash(want string) {
	sim.crash()
	require.Equal(sim.t, want, sim.checkLedger().String())
}

func TestLedgerToleratesSkippedBatches(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("cart", NewSpan(1, 2, 1, "open", KindServer, 0, 10)))
	h.push(2, ShopTrace(2)...)
	h.wait(3 * time.Second)
	require.Equal(t, uint64(4), h.checkLedger().GetKept())
	h.crash()
	require.Equal(t, uint64(4), h.checkLedger().GetReceived())
	h.push(3, ShopTrace(4)...)
	h.wait(3 * time.Second)
	require.Equal(t, uint64(8), h.checkLedger().GetKept())
	require.Equal(t, uint64(8), h.checkLedger().GetReceived(), "a batch that is not replayed is not counted")
	h.crash()
	require.Equal(t, uint64(8), h.checkLedger().GetReceived())
}

func TestMaxWaitSurvivesCrash(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	received := h.clock.read()
	push := func(trace uint64) {
		require.NoError(t, h.Push(t.Context(), handoff.Batch{
			Sender: "a", Position: trace, Items: 1, Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: received, Done: func() {},
			Payload: EncodeRequest(t, ServiceSpans("cart", NewSpan(trace, 2, 1, "orphan", KindServer, 0, 10))),
		}))
	}
	push(1)
	h.wait(h.cfg.TraceMaxWait - 3*time.Second)
	h.crash()
	push(1)
	h.wait(2 * time.Second)
	require.Equal(t, uint64(1), h.checkLedger().GetTracesOpen())
	h.wait(2 * time.Second)
	require.Equal(t, uint64(1), h.checkLedger().GetTracesKept(), "a second after the deadline")

	received = h.clock.read().Add(-time.Hour)
	push(2)
	h.wait(time.Second)
	require.Equal(t, uint64(1), h.checkLedger().GetTracesOpen(), "an overdue trace waits for its other batches")
	h.wait(2 * time.Second)
	require.Equal(t, uint64(2), h.checkLedger().GetTracesKept())
}

func TestDiskErrorDelaysAcknowledgement(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	done := h.push(1, ShopTrace(7)...)
	h.faulty.down = true
	h.clock.advance(3 * time.Second)
	require.ErrorIs(t, h.flusher.Flush(context.Background()), errDisk)
	require.False(t, *done)

	h.faulty.down = false
	h.wait(time.Second)
	require.True(t, *done)
	require.Equal(t, uint64(4), h.checkLedger().GetKept())
}

// faultyStore fails commits while it is down, and records the largest commit.
type faultyStore struct {
	tracestore.Store
	down                bool
	maxTraces, maxBytes int
}

var errDisk = errors.New("disk is full")

func (s *faultyStore) Commit(_ context.Context, c *tracestore.Commit) error {
	if s.down {
		return errDisk
	}

	size := 0
	for _, f := range c.Fragments {
		size += len(f.Spans.Request)
	}

	s.maxTraces, s.maxBytes = max(s.maxTraces, len(c.Fragments)), max(s.maxBytes, size)
	return s.Store.Commit(context.Background(), c)
}
