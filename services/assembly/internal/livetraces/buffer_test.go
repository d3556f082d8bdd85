package livetraces

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

type discardSpans struct{}

func (discardSpans) Reserve(context.Context) error                            { return nil }
func (discardSpans) Record(string, uint64, *spancount.Request, func()) uint64 { return 0 }
func (discardSpans) Publish(context.Context, *model.Source, []otlp.Span)      {}

func TestReleaseLeavesBoundedState(t *testing.T) {
	for name, reserved := range map[string]int64{"no pressure": 0, "memory pressure": 1<<30/4*3 + 1} {
		t.Run(name, func(t *testing.T) {
			now, ledger := BaseTime(), checkpoint.NewLedger(tracestore.Recovered{})
			b := New(
				Limits{TraceIdleTimeout: 2 * time.Second, TraceMaxWait: 30 * time.Second, MaxTraceSpans: 10, MaxTraceBytes: 1 << 20, MaxPendingBytes: 1 << 30},
				Deps{Ledger: ledger, Spans: discardSpans{}, Tails: discardSpans{}, Now: func() time.Time { return now }, Log: slog.Default()},
			)
			require.NoError(t, b.memory.acquire(t.Context(), reserved))

			for n := range uint64(260) {
				if n < 200 {
					var parts []*tracev1.ResourceSpans
					for i := range uint64(100) {
						parts = append(parts, ServiceSpans(fmt.Sprint("service-", 100*n+i), NewSpan(1+100*n+i, 1, 0, "work", KindServer, 0, 1)))
					}
					require.NoError(t, b.Push(t.Context(), handoff.Batch{Position: n + 1, Items: 100, Payload: EncodeRequest(t, parts...), Done: func() {}}))
				}

				now = now.Add(time.Second)
				b.CloseDue(0, math.MaxInt)
				var outcomes []checkpoint.Outcome
				for _, tr := range b.Waiting() {
					outcomes = append(outcomes, checkpoint.Outcome{Trace: tr.ID, Parts: tr.Parts, Kept: 1})
				}
				b.Release(slices.Clone(b.Waiting()), ledger.Apply(new(tracestore.Commit), outcomes))
			}
			require.Zero(t, b.Len())
			require.Equal(t, reserved, b.SizeBytes())

			for i := range b.shards {
				for _, timers := range b.shards[i].wheel.slots {
					require.Empty(t, timers)
				}
			}
		})
	}
}

func TestMemoryPressureFreesOldestBatchFirst(t *testing.T) {
	const batches, tracesPerBatch = 10, 100
	now, ledger := BaseTime(), checkpoint.NewLedger(tracestore.Recovered{})
	b := New(
		Limits{TraceIdleTimeout: 2 * time.Second, TraceMaxWait: 30 * time.Second, MaxTraceSpans: 10, MaxTraceBytes: 1 << 20, MaxPendingBytes: 1 << 30},
		Deps{Ledger: ledger, Spans: discardSpans{}, Tails: discardSpans{}, Now: func() time.Time { return now }, Log: slog.Default()},
	)
	require.NoError(t, b.memory.acquire(t.Context(), 1<<30/4*3+1))
	var acknowledged []uint64
	for n := range uint64(batches) {
		var spans []*tracev1.Span
		for i := range uint64(tracesPerBatch) {
			spans = append(spans, NewSpan(1+tracesPerBatch*n+i, 1, 0, "work", KindServer, 0, 1))
		}

		done := func() { acknowledged = append(acknowledged, n+1) }
		require.NoError(t, b.Push(t.Context(), handoff.Batch{Position: n + 1, Items: tracesPerBatch, Payload: EncodeRequest(t, ServiceSpans("api", spans...)), Done: done}))

		now = now.Add(time.Second)
	}

	b.CloseDue(0, tracesPerBatch)
	round := slices.Clone(b.Waiting()[:tracesPerBatch])
	var outcomes []checkpoint.Outcome
	for _, tr := range round {
		outcomes = append(outcomes, checkpoint.Outcome{Trace: tr.ID, Parts: tr.Parts, Kept: 1})
	}
	b.Release(round, ledger.Apply(new(tracestore.Commit), outcomes))
	require.Equal(t, []uint64{1}, acknowledged)
}

func TestTraceIsChargedOnceForAllItsBatches(t *testing.T) {
	const traces = 100

	b := New(
		Limits{TraceIdleTimeout: 2 * time.Second, TraceMaxWait: 30 * time.Second, MaxTraceSpans: 10, MaxTraceBytes: 1 << 20, MaxPendingBytes: 1 << 30},
		Deps{Ledger: checkpoint.NewLedger(tracestore.Recovered{}), Spans: discardSpans{}, Tails: discardSpans{}, Now: BaseTime, Log: slog.Default()},
	)

	// push adds one span to each trace, and returns the memory that it reserves beyond the payload.
	push := func(position uint64) int64 {
		var spans []*tracev1.Span
		for i := range uint64(traces) {
			spans = append(spans, NewSpan(1+i, position, 0, "work", KindServer, 0, 1))
		}

		before, payload := b.SizeBytes(), EncodeRequest(t, ServiceSpans("api", spans...))
		require.NoError(t, b.Push(t.Context(), handoff.Batch{Position: position, Items: traces, Payload: payload, Done: func() {}}))

		return b.SizeBytes() - before - int64(len(payload))
	}

	require.EqualValues(t, traces*minTraceSize, push(1))
	require.EqualValues(t, traces*entrySize, push(2))
}
