package policy_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// These tests cover bugs reported against other samplers.

// opentelemetry-collector-contrib#14760: an inverted match changed the decision for a late span.
func TestInvertedRuleIsStable(t *testing.T) {
	others := attribute(&samplingv1.AttributeRule{Key: "tier", Values: []string{"gold"}, Invert: true})
	set := compile(t, setOf(others, probabilistic("base", 0.5)))
	gold, plain := trace(t, span{attributes: map[string]any{"tier": "gold"}}), trace(t, span{})
	gold.Randomness, plain.Randomness = 0, 0

	for range 3 {
		require.False(t, evaluate(set, gold).Keep, "an inverted rule must not veto other policies")
		require.Equal(t, "base", evaluate(set, gold).Policy)
		require.True(t, evaluate(set, plain).Keep)
	}
}

// refinery#1092, #1271: under load, a different rule decided and its rate was not recorded.
func TestOverloadRaisesThreshold(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 5}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b")},
	})
	var idle, overloaded policy.State
	few, many := uniformTraces(t, 40, "shop"), uniformTraces(t, 4000, "shop")
	before := set.Evaluate(&idle, testTime, few)[0].Threshold
	for _, o := range set.Evaluate(&overloaded, testTime, many) {
		require.Greater(t, o.Threshold, before)
		require.NotEmpty(t, o.Reason)
	}
}

// refinery#636: the throughput goal counted traces and applied to each worker separately.
func TestSpanBudgetIsSharedAcrossNodes(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 100}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b")},
	})
	spans := 0
	for range 4 { // nodes
		m := policy.State{Share: 0.25}
		traces := uniformTraces(t, 1000, "shop")
		for i, o := range set.Evaluate(&m, testTime, traces) {
			if o.Keep {
				spans += traces[i].Count
			}
		}
	}
	require.Equal(t, 1000, spans, "ten seconds' worth, over all nodes")
}

// opentelemetry-collector-contrib#24912: asynchronous consumers counted toward request latency.
func TestLatencyExcludesAsyncSpans(t *testing.T) {
	tr := trace(t,
		span{service: "shop", name: "POST", end: 50 * time.Millisecond, kind: tracev1.Span_SPAN_KIND_SERVER},
		span{service: "shop", name: "publish", parent: 1, start: 40 * time.Millisecond, end: 45 * time.Millisecond, kind: tracev1.Span_SPAN_KIND_PRODUCER},
		span{service: "mail", name: "consume", parent: 2, start: 30 * time.Second, end: 40 * time.Second, kind: tracev1.Span_SPAN_KIND_CONSUMER})
	for measure, slow := range map[samplingv1.LatencyMeasure]bool{
		samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT:          false,
		samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH: false,
		samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE:         true,
	} {
		require.Equal(t, slow, evaluate(compile(t, setOf(latency(&samplingv1.LatencyRule{Min: seconds(1), Measure: measure}))), tr).Keep)
	}
}

// opentelemetry-collector-contrib#36959, #35971, #1651: a trace larger than its policy's allocation
// was never kept, and unused allocations were lost.
func TestBudgetIsFullyUsedAndAdmitsLargeTraces(t *testing.T) {
	first, second := budgeted(errors("errors"), "b"), budgeted(always("rest"), "b")
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 100}}},
		Policies: []*samplingv1.Policy{first, second},
	})
	var m policy.State
	kept := 0

	for _, o := range set.Evaluate(&m, testTime, uniformTraces(t, 500, "shop")) { // without errors, the second policy gets the entire budget
		if o.Keep {
			kept++
		}
	}
	require.Equal(t, 500, kept, "1000 spans, ten seconds' worth")

	rng, large := rand.New(rand.NewPCG(1, 1)), trace(t, span{})
	large.Count = 5000
	kept = 0
	const seconds = 20_000
	for i := range seconds {
		large.Randomness = threshold.Randomness(rng.Uint64N(1 << 56))
		if set.Evaluate(&m, testTime.Add(time.Duration(i)*time.Second), []policy.Trace{large})[0].Keep {
			kept++
		}
	}
	require.InEpsilon(t, seconds*100/5000, kept, 0.2, "the budget allows one trace in fifty")
}

// opentelemetry-collector-contrib#48898: traces rejected by a probabilistic policy fell through to
// the error policy, so 20 errors were counted as 38.
func TestOverlappingPoliciesDoNotInflateCounts(t *testing.T) {
	set := compile(t, setOf(probabilistic("base", 0.1), errors("errors")))
	tr, counted := trace(t, span{}), 0.0
	tr.Status = otlp.StatusError
	for i := range 20 {
		tr.Randomness = threshold.Randomness(i * (1 << 56 / 20))
		o := evaluate(set, tr)
		require.True(t, o.Keep)
		counted += o.Threshold.AdjustedCount()
	}
	require.Equal(t, 20.0, counted)
}
