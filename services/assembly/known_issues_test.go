package assembly

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// These tests cover problems reported against other tail samplers.

// opentelemetry-collector#10216, apm-server#8339: changing a policy lost buffered traces.
func TestPolicyChangeKeepsLiveTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)

	parts := ShopTrace(7)
	h.push(2, parts[0])
	h.wait(time.Second)
	h.sampler.policies = probabilistic(2, 1)
	h.push(3, parts[1])
	h.wait(3 * time.Second)
	h.push(4, ShopTrace(8)...)
	h.wait(3 * time.Second)

	for trace, policy := range map[uint64]string{7: "all", 8: "some"} {
		got, err := h.trace(trace)
		require.NoError(t, err)
		require.Len(t, spansOf(got), 4)
		require.Equal(t, policy, got.GetSummary().GetPolicy())
	}
	require.Equal(t, uint64(12), h.checkLedger().GetKept())
	require.Len(t, h.sampler.proposals, 3)
}

// refinery#1555, #1258: membership changes produced partial traces.
func TestSplitTraceFollowsOneDecision(t *testing.T) {
	for _, failed := range []int{0, 1} { // index of the part with the error
		first, second := newHarness(t), newHarness(t)
		second.sampler = first.sampler
		second.crash()

		first.sampler.policies = probabilistic(1, 0.001)
		parts := ShopTrace(7)
		WithError(parts[failed].GetScopeSpans()[0].GetSpans()[0], "deadlock")
		first.push(1, parts[0])
		first.wait(31 * time.Second)
		second.push(1, parts[1])
		second.wait(31 * time.Second)

		kept := uint64(0)
		if failed == 0 {
			kept = 2
		}
		require.Equal(t, kept, first.checkLedger().GetKept())
		require.Equal(t, kept, second.checkLedger().GetKept())
		first.close()
		second.close()
	}
}

// opentelemetry-collector-contrib#17280: errors that arrived after the decision went unreported.
func TestLateErrorOnOtherReplicaIsReported(t *testing.T) {
	for decided, cause := range map[time.Duration]string{-time.Second: "late_error", time.Second: "earlier_decision"} {
		h := newHarness(t)
		h.sampler.decisions[TraceID(7)] = &samplingv1.Decision{
			TraceId: TraceID(7).String(), Verdict: samplingv1.Verdict_VERDICT_DROP, DecideTime: timestamppb.New(h.clock.read().Add(decided)),
		}
		h.push(1, ServiceSpans("cart", WithError(NewSpan(7, 9, 3, "late", KindInternal, 20, 30), "deadlock")))
		h.wait(31 * time.Second)
		require.Equal(t, []string{cause + " →cart late ×1"}, h.listFaults())
		h.close()
	}
}

// opentelemetry-collector-contrib#33568, #2636, #40248, opentelemetry-specification#2918: traces
// linked from a kept trace were dropped.
func TestLinkedTracesShareUnbiasedVerdict(t *testing.T) {
	const pairs = 600
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = probabilistic(1, 0.4)
	random := rand.New(rand.NewPCG(23, 1))
	first, second := make([]uint64, pairs), make([]uint64, pairs)
	var together, later []*tracev1.ResourceSpans

	for i := range pairs {
		first[i], second[i] = random.Uint64(), random.Uint64()
		send, take := NewSpan(first[i], 1, 0, "orders send", KindProducer, 0, 10), NewSpan(second[i], 1, 0, "orders process", KindConsumer, 50, 90)
		leader := TraceID(first[i])
		take.Links = []*tracev1.Span_Link{{TraceId: leader[:], SpanId: send.GetSpanId()}}
		if i%10 == 0 {
			WithError(send, "full")
		}

		together = append(together, ServiceSpans("shop", send))
		if i%2 == 0 {
			together = append(together, ServiceSpans("mail", take))
		} else {
			later = append(later, ServiceSpans("mail", take))
		}
	}
	h.push(1, together...)
	h.wait(3 * time.Second)
	h.push(2, later...)
	h.wait(3 * time.Second)

	kept, estimate := 0, 0.0
	for i := range pairs {
		one, err := h.trace(first[i])
		other, otherErr := h.trace(second[i])
		require.Equal(t, err == nil, otherErr == nil, "pair %d: %v, %v", i, err, otherErr)
		if err != nil {
			continue
		}
		kept++
		estimate += other.GetSummary().GetAdjustedCount()
		require.InDelta(t, one.GetSummary().GetAdjustedCount(), other.GetSummary().GetAdjustedCount(), 1e-9)
		state := threshold.ParseState([]byte(traceStates(other)[0]))
		require.True(t, (state.HasRandomness || state.Threshold == 0) && state.Threshold.Keeps(state.Randomness), "a downstream sampler must agree")
	}
	require.InDelta(t, pairs*(0.1+0.9*0.4), kept, 60)
	require.InDelta(t, pairs, estimate, 150)
}

// opentelemetry-collector-contrib#29762, #32551, #44884, #48874: memory leaked with every trace.
// The livetraces, checkpoint and decision packages test their own bounds.
func TestFlushReleasesMemory(t *testing.T) {
	testenv.SkipIfShort(t)
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = &samplingv1.PolicySet{Epoch: 1}
	for n := range uint64(200) {
		var parts []*tracev1.ResourceSpans
		for i := range uint64(100) {
			parts = append(parts, ServiceSpans(fmt.Sprintf("service-%d-%d", n, i), NewSpan(1+100*n+i, 1, 0, fmt.Sprint("work ", n, i), KindServer, 0, 1)))
		}
		h.push(n+1, parts...)
		h.wait(time.Second)
	}
	h.wait(40 * time.Second)
	require.Equal(t, uint64(20_000), h.checkLedger().GetTracesDropped())
	require.Zero(t, h.live.SizeBytes())
	require.Zero(t, h.live.Len())
}

// opentelemetry-collector-contrib#23648, #25882, #27567, #38502, #48699: metrics were wrong or did
// not show decision lag.
func TestMetricsMatchKnownLoad(t *testing.T) {
	h := newHarness(t)
	reader := sdkmetric.NewManualReader()
	h.meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	h.crash()
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.push(2, unwanted(ShopTrace(2)...)...)
	h.push(3, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.push(4, ShopTrace(3)...)
	require.Equal(t, map[string]float64{
		"ledger.spans received": 16, "ledger.spans kept": 4, "ledger.spans dropped": 4, "ledger.spans duplicate": 4, "ledger.spans pending": 4,
		"ledger.traces kept": 1, "ledger.traces dropped": 1, "ledger.traces open": 1, "decision.lag": 0,
	}, collectMetrics(t, reader))

	h.sampler.down = true
	h.clock.advance(2 * time.Second)
	require.Error(t, h.flusher.Flush(t.Context()))
	h.clock.advance(20 * time.Second)
	h.sampler.down = false
	h.wait(time.Second)

	after := collectMetrics(t, reader)
	require.Equal(t, 21.0, after["decision.lag"])
	require.Zero(t, after["ledger.traces open"])
	require.Equal(t, 8.0, after["ledger.spans kept"])
}

// collectMetrics returns the ledger gauges by name and state, and the total lag.
func collectMetrics(t *testing.T, from sdkmetric.Reader) map[string]float64 {
	var all metricdata.ResourceMetrics
	require.NoError(t, from.Collect(t.Context(), &all))

	values := make(map[string]float64)
	for _, m := range all.ScopeMetrics[0].Metrics {
		name := m.Name[len("triflow.assembly."):]
		switch data := m.Data.(type) {
		case metricdata.Gauge[int64]:
			for _, p := range data.DataPoints {
				if state, ok := p.Attributes.Value(attribute.Key("state")); ok {
					values[name+" "+state.AsString()] = float64(p.Value)
				}
			}
		case metricdata.Histogram[float64]:
			values[name] = data.DataPoints[0].Sum
		}
	}
	return values
}

// refinery#1533, contrib#14760: traces were evicted silently under memory pressure.
func TestEarlyDecisionStatesReason(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.tuning.maxTraceSpans, c.MaxPendingBytes = 4, 1<<20 })
	defer h.close()
	var logged strings.Builder
	h.log = slog.New(slog.NewTextHandler(&logged, nil))
	h.crash()
	h.push(1, ShopTrace(1)...)
	h.wait(time.Second)
	require.Contains(t, h.sampler.decisions[TraceID(1)].GetReason(), "; decided early: trace size limit reached")
	require.NotContains(t, logged.String(), "memory pressure")
	h.push(2, ServiceSpans("big", WithAttrs(NewSpan(2, 2, 1, "big", KindInternal, 0, 10), StringAttr("blob", string(make([]byte, 900_000))))))
	h.wait(time.Second)
	require.Contains(t, h.sampler.decisions[TraceID(2)].GetReason(), "; decided early: memory pressure")
	require.Contains(t, logged.String(), "increase --assembly-max-pending-bytes")
	h.push(3, ServiceSpans("cart", NewSpan(3, 3, 1, "small", KindInternal, 0, 10)))
	h.wait(31 * time.Second)
	require.NotContains(t, h.sampler.decisions[TraceID(3)].GetReason(), "early")
}

// jaeger#1459, #961: skew adjustment modified timestamps, often incorrectly.
func TestClockSkewLeavesTimestampsUnchanged(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	parts := []*tracev1.ResourceSpans{
		ServiceSpans("front", NewSpan(1, 1, 0, "GET /", KindServer, 1000, 1100), NewSpan(1, 2, 1, "call", KindClient, 1010, 1090)),
		ServiceSpans("cart", NewSpan(1, 3, 2, "get", KindServer, 400, 470)), // clock is behind
	}
	h.push(1, parts...)
	h.wait(3 * time.Second)
	got, err := h.trace(1)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.FindingKind_FINDING_KIND_STARTS_BEFORE_PARENT, got.GetFindings()[0].GetKind())

	times := map[string]uint64{}
	for _, resources := range [][]*tracev1.ResourceSpans{parts, got.GetResourceSpans()} {
		for _, r := range resources {
			for _, s := range r.GetScopeSpans()[0].GetSpans() {
				if prev, seen := times[s.GetName()]; seen {
					require.Equal(t, prev, s.GetStartTimeUnixNano()+s.GetEndTimeUnixNano(), s.GetName())
				}

				times[s.GetName()] = s.GetStartTimeUnixNano() + s.GetEndTimeUnixNano()
			}
		}
	}
	require.Len(t, times, 3)
}
