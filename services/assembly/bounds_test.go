package assembly

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
)

type discardSpans struct{}

func (discardSpans) RecordSpans(*otlp.Traces, []string, []int32, time.Time) {}

func TestReleaseLeavesBoundedState(t *testing.T) {
	for name, reserved := range map[string]int64{"no pressure": 0, "memory pressure": 1<<30/4*3 + 1} {
		t.Run(name, func(t *testing.T) {
			now, ledger := t0(), newAccounts(Recovered{})
			b := newBuffer(
				waits{quiet: 2 * time.Second, deadline: 30 * time.Second, maxSpans: 10, maxBytes: 1 << 20, MaxPendingBytes: 1 << 30},
				bufferDeps{Ledger: ledger, Spans: discardSpans{}, Now: func() time.Time { return now }, Log: slog.Default()},
			)
			require.NoError(t, b.admission.acquire(t.Context(), reserved))
			for n := range uint64(260) {
				if n < 200 {
					var parts []*tracev1.ResourceSpans
					for i := range uint64(100) {
						parts = append(parts, from(fmt.Sprint("service-", 100*n+i), span(1+100*n+i, 1, 0, "work", serving, 0, 1)))
					}
					require.NoError(t, b.Push(t.Context(), handoff.Batch{Position: n + 1, Items: 100, Payload: payload(t, parts...), Done: func() {}}))
				}
				now = now.Add(time.Second)
				b.CloseDue(0, math.MaxInt)
				var outcomes []outcome
				for _, tr := range b.Waiting() {
					outcomes = append(outcomes, outcome{trace: tr.id, parts: tr.parts, kept: 1})
				}
				b.forget(slices.Clone(b.Waiting()), ledger.settleRound(new(Commit), outcomes))
			}
			require.Zero(t, b.openTraces())
			require.Equal(t, reserved, b.SizeBytes())
			require.Len(t, b.names.all, maxNames)
			for i := range b.shards {
				require.LessOrEqual(t, len(b.shards[i].slots.spare), spares)
				for _, timers := range b.shards[i].wheel.slots {
					require.Empty(t, timers)
				}
			}
		})
	}
}

type singleSpan struct{}

func (singleSpan) Size() (groups, spans int) { return 1, 1 }
func (singleSpan) Group(int) (id.Trace, int) { return id.Trace{1}, 1 }

func TestReleaseEmptiesSenderQueue(t *testing.T) {
	l := newAccounts(Recovered{})
	batches := []*batch{{position: 1}, {position: 2}, {position: 3}}
	for _, b := range batches {
		_, accepted, _ := l.begin("a", b, singleSpan{}, func() {})
		require.True(t, accepted)
		l.end(b)
	}
	for _, b := range slices.Backward(batches) {
		done := l.settleRound(new(Commit), []outcome{{parts: []part{{batch: b, spans: 1}}, kept: 1}})
		require.Equal(t, []*batch{b}, done)
		require.Len(t, l.release(b), 1)
	}
	require.Empty(t, l.senders["a"].queue)
}

func TestReportBoundsRootOperations(t *testing.T) {
	p := &newDecider(deciderConfig{Now: time.Now}).proposer
	p.traces = make([]policy.Trace, 2*maxRoots)
	for i := range p.traces {
		b := &batch{source: source{services: []string{fmt.Sprint("service-", i)}}}
		p.spans = append(p.spans, closed{trace: &trace{parts: []part{{batch: b}}, entries: []entry{{}}}})
	}
	p.report.see(p)
	require.Len(t, p.report.roots, maxRoots)
}

func TestCommitFreesLargeBuffer(t *testing.T) {
	s, err := openDisk(vfs.NewMem(), "traces", diskOptions{})
	require.NoError(t, err)
	defer s.Close()
	c := &Commit{Time: t0()}
	for n := range uint64(9) {
		large := with(span(n+1, 1, 0, "large", internal, 0, 10), text("blob", string(make([]byte, maxIdleBytes/8))))
		c.Fragments = append(c.Fragments, fragment(t, n+1, payload(t, from("cart", large))))
	}
	require.NoError(t, s.Commit(c))
	put(t, s, 10, "front", "GET", 0, 10)
	require.LessOrEqual(t, cap(s.pieces.bytes), maxIdleBytes)
}
