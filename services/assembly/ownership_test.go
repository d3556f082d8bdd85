package assembly

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	"github.com/triflow/triflow/pkg/spanseries"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// fencedReplica is a replica that learns assignments from heartbeats.
type fencedReplica struct {
	*harness
	fence   *partition.Fence
	revoked chan struct{}
	epoch   uint64
	paused  bool
}

type emptyStore struct{ partition.Store }

func (emptyStore) Load(context.Context) (*handoffv1.Assignment, string, error) { return nil, "", nil }

func newFencedReplica(t *testing.T, h *harness) *fencedReplica {
	server, err := handoff.NewServer(h, handoffv1.Signal_SIGNAL_TRACES, noop.Meter{})
	require.NoError(t, err)

	r := &fencedReplica{harness: h, revoked: make(chan struct{})}
	r.fence = partition.NewFence(partition.FenceConfig{
		Server: server, Store: emptyStore{}, Now: h.clock.read, Logger: h.log,
		Revoke: func(ctx context.Context, match func(string) bool) error {
			defer func() { r.revoked <- struct{}{} }()
			return h.Revoke(ctx, match)
		},
	})
	h.SetDeliveryStatus(r.fence)
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.fence.Run(t.Context()) })
	t.Cleanup(func() { wg.Wait(); h.close() })
	return r
}

// partitionSender is one partition of a WAL. Like handoff.Client, it resends the batches after the
// cumulative acknowledgment, with their progress. In epoch e, replica (e-1)%2 owns the partition.
type partitionSender struct {
	name    string
	epoch   uint64
	batches []handoff.Batch
	done    map[int]bool
	sent    int
}

func (s *partitionSender) write(t *testing.T, at time.Time, spans ...*tracev1.Span) {
	s.batches = append(s.batches, handoff.Batch{
		Sender: s.name + "#0/12", Position: uint64(len(s.batches) + 1), Items: len(spans), Signal: handoffv1.Signal_SIGNAL_TRACES,
		ReceiveTime: at, Payload: EncodeRequest(t, ServiceSpans("cart", spans...)),
	})
}

func (s *partitionSender) acknowledged() (n int) {
	for s.done[n] {
		n++
	}
	return n
}

func (s *partitionSender) follow(epoch uint64) {
	s.epoch, s.sent = epoch, s.acknowledged()
	for i := s.sent; i < len(s.batches); i++ {
		delete(s.done, i)
	}
}

// deliver sends heartbeats and new batches to the replicas that are running.
func (s *partitionSender) deliver(t *testing.T, replicas [2]*fencedReplica) {
	epoch, a := s.epoch, &handoffv1.Assignment{Epoch: s.epoch}
	for range 12 {
		a.Owners = append(a.Owners, &handoffv1.Owner{SinceEpoch: epoch})
	}

	for _, r := range replicas {
		if r.paused {
			continue
		}

		_, err := r.fence.Heartbeat(t.Context(), &handoffv1.HeartbeatRequest{Sender: s.name, Assignment: a})
		require.NoError(t, err)
		if epoch > r.epoch {
			<-r.revoked
			r.epoch = epoch
		}
	}

	for owner := replicas[(epoch-1)%2]; !owner.paused && owner.epoch == epoch && s.sent < len(s.batches); s.sent++ {
		i, b := s.sent, s.batches[s.sent]
		b.Done = func() { s.done[i] = s.done[i] || s.epoch == epoch }
		b.OnProgress = func(p handoff.Progress) {
			if known := &s.batches[i].Progress; s.epoch == epoch {
				known.TraceIDs, known.Counted = append(known.TraceIDs, p.TraceIDs...), known.Counted || p.Counted
			}
		}
		require.NoError(t, owner.Push(t.Context(), b))
	}
}

// Each trace has its root in one WAL and a child in another, a second later. The policy keeps a
// trace only if its child failed, so a replica that decides on the root alone drops it. Traces
// without a root keep their batches partly flushed.
func TestPartitionMovesWithoutSplittingTraces(t *testing.T) {
	const seconds, perSecond = 30, 4
	type event func(senders [2]*partitionSender, replicas [2]*fencedReplica)
	follow := func(epoch uint64, who ...int) event {
		return func(senders [2]*partitionSender, _ [2]*fencedReplica) {
			for _, i := range who {
				senders[i].follow(epoch)
			}
		}
	}
	pause := func(_ [2]*partitionSender, replicas [2]*fencedReplica) { replicas[0].paused = true }
	resume := func(_ [2]*partitionSender, replicas [2]*fencedReplica) {
		replicas[0].paused = false
		require.NoError(replicas[0].t, replicas[0].flusher.Flush(t.Context())) // timers fire before streams are read
	}
	for name, events := range map[string]map[int]event{ // by second
		"senders follow 5s apart":       {15: follow(2, 0), 20: follow(2, 1)},
		"move and return":               {15: follow(2, 0, 1), 22: follow(3, 0, 1)},
		"owner resumes after failover":  {15: pause, 25: follow(2, 0, 1), 26: resume},
		"owner resumes before failover": {15: pause, 20: resume},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := newHarness(t, func(c *Config) { c.TraceMaxWait = 8 * time.Second })
			first.sampler.policies.Policies = []*samplingv1.Policy{{Name: "errors", Rule: &samplingv1.Policy_Status{
				Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}},
			}}}
			second := first.newReplica()
			replicas := [2]*fencedReplica{newFencedReplica(t, first), newFencedReplica(t, second)}
			senders := [2]*partitionSender{{name: "a", epoch: 1, done: map[int]bool{}}, {name: "b", epoch: 1, done: map[int]bool{}}}
			var sent uint64
			for now := 0; now <= seconds || senders[0].acknowledged() < seconds || senders[1].acknowledged() < seconds; now++ {
				require.Less(t, now, 3*seconds, "all batches must be acknowledged")
				first.clock.advance(time.Second)

				for _, r := range replicas {
					if !r.paused {
						require.NoError(t, r.flusher.Flush(t.Context()))
					}
				}
				if e := events[now]; e != nil {
					e(senders, replicas)
				}

				roots, children := []*tracev1.Span{NewSpan(uint64(1000+now), 2, 1, "get", KindInternal, 0, 1)}, []*tracev1.Span(nil)
				for i := range perSecond {
					n := uint64(now*perSecond + i)
					roots = append(roots, NewSpan(n, 1, 0, "get", KindInternal, 0, 10))
					if children = append(children, NewSpan(n-perSecond, 2, 1, "get", KindInternal, 1, 2)); i%2 == 0 {
						WithError(children[i], "failed")
					}
				}
				if now < seconds {
					senders[0].write(t, first.clock.read(), roots...)
					sent += uint64(len(roots))
				}
				if now > 0 && now <= seconds {
					senders[1].write(t, first.clock.read(), children...)
					sent += uint64(len(children))
				}

				for _, s := range senders {
					s.deliver(t, replicas)
				}

				for _, r := range replicas {
					if !r.paused {
						r.publish()
					}
				}
			}

			type result struct{ Lost, Split, Doubled, Received, Pending, Counted uint64 }
			var got result
			for n := uint64(0); n < seconds*perSecond; n += 2 {
				var stored [2]int
				for i, r := range replicas {
					if trace, err := r.trace(n); err == nil {
						stored[i] = len(spansOf(trace))
					}
				}

				switch {
				case stored[0]+stored[1] == 0:
					got.Lost++
				case max(stored[0], stored[1]) < 2:
					got.Split++
				case stored[0]+stored[1] > 2:
					got.Doubled++
				}
			}

			for _, r := range replicas {
				l := r.checkLedger()
				got.Received, got.Pending = got.Received+l.GetReceived(), got.Pending+l.GetPending()+uint64(r.live.SizeBytes())
				for _, line := range r.totals(spanseries.Spans) {
					var n uint64
					_, err := fmt.Sscan(line, &n)
					require.NoError(t, err)

					got.Counted += n
				}
			}
			require.Equal(t, result{Received: sent, Counted: sent}, got)
		})
	}
}

func TestRevokeKeepsOtherPartitionsAndTheRoundBeingCommitted(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	done := map[string]bool{}
	push := func(sender string, spans ...*tracev1.Span) {
		require.NoError(t, h.Push(t.Context(), handoff.Batch{
			Sender: sender, Position: 1, Items: len(spans), Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: EncodeRequest(t, ServiceSpans("cart", spans...)),
			Done: func() { done[sender] = true }, OnProgress: func(handoff.Progress) {},
		}))
	}
	moved := []*tracev1.Span{NewSpan(1, 1, 0, "decided", KindServer, 0, 10), NewSpan(2, 2, 1, "open", KindServer, 0, 10)}
	push("moved", moved...)
	push("other", NewSpan(3, 2, 1, "open", KindServer, 0, 10))

	h.faulty.down = true
	h.clock.advance(3 * time.Second)
	require.Error(t, h.flusher.Flush(t.Context()))
	require.NoError(t, h.Revoke(t.Context(), func(sender string) bool { return sender == "moved" }))
	h.faulty.down = false
	h.wait(time.Minute)
	require.Equal(t, map[string]bool{"other": true}, done)
	require.Equal(t, uint64(2), h.checkLedger().GetReceived())

	push("moved", moved...) // the partition returns, and the sender has missed the reports
	h.wait(time.Minute)
	require.True(t, done["moved"])

	l := h.checkLedger()
	require.Equal(t, []uint64{3, 3, 0}, []uint64{l.GetReceived(), l.GetKept(), l.GetDuplicates()})
	require.Zero(t, h.live.SizeBytes())
}

// A machine with an ingestion and an assembly instance fails. The error spans of undecided traces are
// then only in its WAL, and it returns after the new owner has stopped waiting.
func TestTracesWithStrandedSpansAreKept(t *testing.T) {
	first := newHarness(t)
	first.sampler.policies.Policies = []*samplingv1.Policy{{Name: "errors", Rule: &samplingv1.Policy_Status{
		Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}},
	}}}
	second := first.newReplica()
	replicas := [2]*fencedReplica{newFencedReplica(t, first), newFencedReplica(t, second)}
	survivor, failed := &partitionSender{name: "a", epoch: 1, done: map[int]bool{}}, &partitionSender{name: "b", epoch: 1, done: map[int]bool{}}
	run := func(seconds int, senders ...*partitionSender) {
		for range seconds {
			for _, s := range senders {
				s.deliver(t, replicas)
			}
			first.clock.advance(time.Second)

			for _, r := range replicas {
				if !r.paused {
					require.NoError(t, r.flusher.Flush(t.Context()))
				}
			}
		}
	}
	const stranded, unaffected = 1, 2
	run(15, survivor, failed)
	survivor.write(t, first.clock.read(), NewSpan(stranded, 1, 0, "get", KindInternal, 0, 10))
	failed.write(t, first.clock.read(), WithError(NewSpan(stranded, 2, 1, "get", KindInternal, 1, 2), "failed"))
	run(1, survivor, failed)

	replicas[0].paused = true
	run(5, survivor)
	survivor.follow(2)
	run(10, survivor)
	survivor.write(t, first.clock.read(), NewSpan(unaffected, 1, 0, "get", KindInternal, 0, 10))
	run(45, survivor)
	failed.follow(2)
	run(20, survivor, failed)

	trace, err := second.trace(stranded)
	require.NoError(t, err)
	require.Len(t, spansOf(trace), 2)
	require.EqualValues(t, 1, second.checkLedger().GetTracesDropped(), "later traces follow the policies")
}
