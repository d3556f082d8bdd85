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

// The tests of this file are named after what other samplers were found not to do.

// opentelemetry-collector-contrib#14760: an inverted match became another verdict for a late span.
func TestAnInvertedRuleGivesOneVerdictThatHolds(t *testing.T) {
	others := attribute(&samplingv1.AttributeRule{Key: "tier", Values: []string{"gold"}, Invert: true})
	set := compile(t, setOf(others, share("base", 0.5)))
	gold, plain := trace(t, span{attributes: map[string]any{"tier": "gold"}}), trace(t, span{})
	gold.Randomness, plain.Randomness = 0, 0
	for range 3 {
		require.False(t, judge(set, gold).Keep, "the inverted rule does not veto, it does not match")
		require.Equal(t, "base", judge(set, gold).Policy)
		require.True(t, judge(set, plain).Keep)
	}
}

// refinery#1092, #1271: under stress another rule decided, whose rate was not kept.
func TestPressureOnlyRaisesTheThresholdAndSaysSo(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 5}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b")},
	})
	var calm, pressed policy.Memory
	few, many := kinds(t, 40, "shop"), kinds(t, 4000, "shop")
	before := set.Judge(&calm, noon, few)[0].Threshold
	for _, o := range set.Judge(&pressed, noon, many) {
		require.Greater(t, o.Threshold, before)
		require.NotEmpty(t, o.Reason)
	}
}

// refinery#636: a goal of throughput counted traces, and each worker had one of its own.
func TestABudgetInSpansCountsSpansAndIsShared(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 100}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b")},
	})
	spans := 0
	for range 4 { // nodes
		m := policy.Memory{Share: 0.25}
		traces := kinds(t, 1000, "shop")
		for i, o := range set.Judge(&m, noon, traces) {
			if o.Keep {
				spans += traces[i].Count
			}
		}
	}
	require.Equal(t, 1000, spans, "ten seconds' worth, over all nodes")
}

// opentelemetry-collector-contrib#24912: the consumer of a message counted as time of the request.
func TestAnAsynchronousTailIsNotTimeOfTheRequest(t *testing.T) {
	tr := trace(t,
		span{service: "shop", name: "POST", end: 50 * time.Millisecond, kind: tracev1.Span_SPAN_KIND_SERVER},
		span{service: "shop", name: "publish", parent: 1, start: 40 * time.Millisecond, end: 45 * time.Millisecond, kind: tracev1.Span_SPAN_KIND_PRODUCER},
		span{service: "mail", name: "consume", parent: 2, start: 30 * time.Second, end: 40 * time.Second, kind: tracev1.Span_SPAN_KIND_CONSUMER})
	for measure, slow := range map[samplingv1.LatencyMeasure]bool{
		samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT:          false,
		samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH: false,
		samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE:         true,
	} {
		require.Equal(t, slow, judge(compile(t, setOf(latency(&samplingv1.LatencyRule{Min: seconds(1), Measure: measure}))), tr).Keep)
	}
}

// opentelemetry-collector-contrib#36959, #35971, #1651: a trace larger than a part of the budget was never kept, and what one
// policy did not use was lost.
func TestABudgetIsUsedUpAndNoTraceIsTooLargeForIt(t *testing.T) {
	first, second := budgeted(errors("errors"), "b"), budgeted(always("rest"), "b")
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 100}}},
		Policies: []*samplingv1.Policy{first, second},
	})
	var m policy.Memory
	kept := 0
	for _, o := range set.Judge(&m, noon, kinds(t, 500, "shop")) { // no errors: all is for the rest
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
		if set.Judge(&m, noon.Add(time.Duration(i)*time.Second), []policy.Trace{large})[0].Keep {
			kept++
		}
	}
	require.InEpsilon(t, seconds*100/5000, kept, 0.2, "one of fifty, which is what the budget has room for")
}

// opentelemetry-collector-contrib#48898: losers of a share fell through to the rule for errors, and 20 errors counted as 38.
func TestTwentyErrorsCountAsTwenty(t *testing.T) {
	set := compile(t, setOf(share("base", 0.1), errors("errors")))
	tr, counted := trace(t, span{}), 0.0
	tr.Status = otlp.StatusError
	for i := range 20 {
		tr.Randomness = threshold.Randomness(i * (1 << 56 / 20))
		o := judge(set, tr)
		require.True(t, o.Keep)
		counted += o.Threshold.AdjustedCount()
	}
	require.Equal(t, 20.0, counted)
}
