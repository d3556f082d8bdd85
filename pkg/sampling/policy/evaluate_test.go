package policy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestLowestThresholdWins(t *testing.T) {
	set := compile(t, setOf(probabilistic("tenth", 0.1), probabilistic("half", 0.5), probabilistic("other-half", 0.5), errors("errors")))
	for name, c := range map[string]struct {
		facts                     *samplingv1.TraceFacts
		keep                      bool
		policy, threshold, reason string
	}{
		"tie goes to the first policy": {
			&samplingv1.TraceFacts{}, true, "half", "8", "policy half keeps 50 % of all traces",
		},
		"just below the threshold": {
			&samplingv1.TraceFacts{Randomness: "7fffffffffffff"}, false, "half", "8",
			"policy half keeps 50 % of all traces; this trace was not selected",
		},
		"later policy with a lower threshold": {
			&samplingv1.TraceFacts{Status: samplingv1.StatusCode_STATUS_CODE_ERROR, Randomness: "00000000000000"},
			true, "errors", "0", "policy errors keeps traces with status ERROR",
		},
		"higher incoming threshold": {
			&samplingv1.TraceFacts{IncomingThreshold: "c", Randomness: "c0000000000000"}, true, "half", "c",
			"policy half keeps 50 % of all traces, limited by upstream sampling",
		},
		"lower incoming threshold": {
			&samplingv1.TraceFacts{IncomingThreshold: "4"}, true, "half", "8", "policy half keeps 50 % of all traces",
		},
		"incoming threshold that contradicts the randomness": {
			&samplingv1.TraceFacts{IncomingThreshold: "c", Randomness: "b0000000000000"}, true, "half", "8",
			"policy half keeps 50 % of all traces",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := evaluate(set, facts(t, c.facts))
			require.True(t, got.Matched)
			require.Equal(t, c.keep, got.Keep)
			require.Equal(t, c.policy, got.Policy)
			require.Equal(t, c.threshold, got.Threshold.String())
			require.Equal(t, c.reason, got.Reason)
		})
	}
}

func TestUnmatchedTraceIsDropped(t *testing.T) {
	for _, set := range []*policy.Set{{}, compile(t, setOf(errors("errors")))} {
		require.Equal(t, policy.Outcome{Reason: "no policy matches"}, evaluate(set, facts(t, &samplingv1.TraceFacts{})))
	}
}

func TestDropPolicyOverridesOthers(t *testing.T) {
	noise := attribute(&samplingv1.AttributeRule{Key: "http.route", Values: []string{"/healthz"}})
	noise.Name, noise.Share = "noise", &samplingv1.Policy_Drop{Drop: true}
	budget := []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 1}}}
	set := compile(t, &samplingv1.PolicySet{Budgets: budget, Policies: []*samplingv1.Policy{budgeted(always("all"), "b"), errors("errors"), noise}})
	health := span{attributes: map[string]any{"http.route": "/healthz"}, status: tracev1.Status_STATUS_CODE_ERROR}
	var m policy.State
	got := set.Evaluate(&m, testTime, []policy.Trace{trace(t, health)})
	require.Equal(t, policy.Outcome{Policy: "noise", Reason: "policy noise drops traces with http.route /healthz"}, got[0])
	require.Empty(t, m.Traffic(), "dropped traces must not consume budget")
	require.True(t, evaluate(set, trace(t, span{status: tracev1.Status_STATUS_CODE_ERROR})).Keep)
}

func TestOtherwiseMatchesRemainingTraces(t *testing.T) {
	rest, last := probabilistic("rest", 0.5), always("never-reached")
	rest.Otherwise, last.Otherwise = true, true
	small := latency(&samplingv1.LatencyRule{Min: seconds(1)})
	small.Share = &samplingv1.Policy_Ratio{Ratio: 0.1}
	set := compile(t, setOf(small, rest, last))
	got := evaluate(set, facts(t, &samplingv1.TraceFacts{RootDuration: seconds(2)}))
	require.Equal(t, []any{"slow", "e666"}, []any{got.Policy, got.Threshold.String()})
	got = evaluate(set, facts(t, &samplingv1.TraceFacts{RootDuration: seconds(0.5)}))
	require.Equal(t, []any{"rest", "8"}, []any{got.Policy, got.Threshold.String()})
}

// uniformTraces returns n traces per service, with evenly spaced randomness.
func uniformTraces(t *testing.T, n int, services ...string) []policy.Trace {
	traces := make([]policy.Trace, 0, n*len(services))
	for _, service := range services {
		one := trace(t, span{service: service, name: "GET"}, span{service: "db", parent: 1})
		for i := range n {
			one.Randomness = threshold.Randomness((2*i + 1) * (1 << 55 / n))
			traces = append(traces, one)
		}
	}
	return traces
}

func TestBudgetLimitsBurst(t *testing.T) {
	for name, c := range map[string]struct {
		target *samplingv1.Budget
		kept   int
	}{
		"traces": {&samplingv1.Budget{Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 10}}, 100},
		"spans":  {&samplingv1.Budget{Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 10}}, 50},
	} {
		t.Run(name, func(t *testing.T) {
			c.target.Name = "b"
			set := compile(t, &samplingv1.PolicySet{
				Budgets: []*samplingv1.Budget{c.target}, Policies: []*samplingv1.Policy{budgeted(always("all"), "b")},
			})
			var m policy.State
			kept, estimate := 0, 0.0

			for _, o := range set.Evaluate(&m, testTime, uniformTraces(t, 1000, "shop")) {
				if o.Keep {
					kept, estimate = kept+1, estimate+o.Threshold.AdjustedCount()
				}
			}
			require.Equal(t, c.kept, kept, "ten seconds' worth")
			require.InEpsilon(t, 1000, estimate, 0.02)

			kept = 0
			for i := range 100 {
				for _, o := range set.Evaluate(&m, testTime.Add(time.Duration(i)*time.Second), uniformTraces(t, 1000, "shop")) {
					if o.Keep {
						kept++
					}
				}
			}
			require.InEpsilon(t, 99*c.kept/10, kept, 0.1, "steady-state rate")
		})
	}
}

func TestPerKeyThresholds(t *testing.T) {
	m := &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 1e6}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b", "service", "operation", "status", "span.tier", "resource.zone")},
	}
	var state policy.State
	known := trace(t, span{service: "shop", name: "GET", attributes: map[string]any{"tier": 3}, resource: map[string]any{"zone": "a"}})
	other := trace(t, span{service: "cart"})
	rootless := trace(t, span{service: "cart", parent: 7})
	traces := []policy.Trace{known, other, rootless, known}
	traces[0].Randomness, traces[3].Incoming = 1<<55, 1<<55
	require.Equal(t, "0", compile(t, m).Evaluate(&state, testTime, traces)[0].Threshold.String(), "unknown keys are kept")

	traffic := map[string]float64{}
	for _, k := range state.Traffic() {
		require.Equal(t, "all", k.GetPolicy())
		require.Equal(t, k.GetTraces(), k.GetSpans())
		traffic[k.GetKey()] = k.GetTraces()
	}
	const key = "shop\x1fGET\x1funset\x1f3\x1fa"
	// The trace sampled upstream counts once, because the key's zero threshold caps its weight.
	require.Equal(t, map[string]float64{key: 2, "cart\x1f\x1funset\x1f\x1f": 1, "\x1f\x1f\x1f\x1f": 1}, traffic)

	m.Thresholds = []*samplingv1.KeyThreshold{{Policy: "all", Key: key, Threshold: "c"}, {Policy: "all", Threshold: "?"}}
	out := compile(t, m).Evaluate(&state, testTime, traces)
	require.Equal(t, "c", out[0].Threshold.String())
	require.False(t, out[0].Keep)
	require.Equal(t, "0", out[1].Threshold.String())
}

func TestFirstMatchingPolicyClaimsBudget(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 1e6}}},
		Policies: []*samplingv1.Policy{budgeted(errors("errors"), "b"), budgeted(always("all"), "b")},
		Thresholds: []*samplingv1.KeyThreshold{
			{Policy: "errors", Threshold: "8"},
			{Policy: "all", Threshold: "4"},
		},
	})
	var m policy.State
	out := set.Evaluate(&m, testTime, []policy.Trace{facts(t, &samplingv1.TraceFacts{Status: samplingv1.StatusCode_STATUS_CODE_ERROR}), facts(t, &samplingv1.TraceFacts{})})
	require.Equal(t, []string{"errors", "all"}, []string{out[0].Policy, out[1].Policy})
	require.Len(t, m.Traffic(), 2)
}

func TestKeysAreBounded(t *testing.T) {
	set := compile(t, &samplingv1.PolicySet{
		Budgets:  []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_Ratio{Ratio: 0.5}}},
		Policies: []*samplingv1.Policy{budgeted(always("all"), "b", "service")},
	})
	var m policy.State
	one := []policy.Trace{{}}
	for i := range 700 {
		one[0] = trace(t, span{service: fmt.Sprint("service-", i)})
		set.Evaluate(&m, testTime, one)
	}

	all := m.Traffic()
	require.Len(t, all, 501)

	for _, k := range all {
		if k.GetKey() == budget.OverflowKey {
			require.Equal(t, 200.0, k.GetTraces())
		}
	}
	require.Empty(t, m.Traffic())
	set.Evaluate(&m, testTime, one)
	require.Equal(t, "service-699", m.Traffic()[0].GetKey(), "idle keys must be evicted")
}

func TestEvaluateDoesNotAllocate(t *testing.T) {
	tr := trace(t, order...)
	traces := []policy.Trace{tr, tr}
	text := attribute(&samplingv1.AttributeRule{Key: "card", Values: []string{"amex", "diners"}, Patterns: []string{"^x"}})
	number := attribute(&samplingv1.AttributeRule{Key: "retries", Values: []string{"4"}, Min: new(float64)})
	number.Name = "numbered"
	set := compile(t, &samplingv1.PolicySet{
		Budgets: []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: 1}}},
		Policies: []*samplingv1.Policy{
			latency(&samplingv1.LatencyRule{Min: durationpb.New(time.Minute)}), text, allOf(samplingv1.Scope_SCOPE_SPAN, hasValue("code", "1"), failed()),
			budgeted(number, "b", "service", "span.tier"),
		},
	})
	var m policy.State
	set.Evaluate(&m, testTime, traces)
	require.Zero(t, testing.AllocsPerRun(100, func() { set.Evaluate(&m, testTime, traces) }))
}

func TestFromFactsReportsAllErrors(t *testing.T) {
	_, errs := policy.FromFacts(&samplingv1.TraceFacts{TraceId: "00", Randomness: "x", IncomingThreshold: "0123456789abcdef"})
	require.Equal(t, []policy.FieldError{
		{Path: "trace_id", Text: "2 characters, want 32 hex digits"},
		{Path: "randomness", Text: "1 characters, want 14 hex digits"},
		{Path: "incoming_threshold", Text: "16 characters, want 1 to 14 hex digits"},
	}, errs)
}

func TestEvaluateFacts(t *testing.T) {
	tr := facts(t, &samplingv1.TraceFacts{
		RootDuration: seconds(2), RangeDuration: seconds(10), CriticalPathDuration: seconds(3), SpanCount: 9,
		Status: samplingv1.StatusCode_STATUS_CODE_ERROR, RootService: "shop", RootOperation: "POST /order", Services: []string{"cart", "shop"},
		Attributes: []*samplingv1.AttributeFact{{Key: "tier", Values: []string{"bronze", "gold", "silver"}}, {Key: "code", Values: []string{"500"}}},
	})
	cartOnly := always("of")
	cartOnly.Service = "cart"
	lowest := 499.5
	for want, policies := range map[bool][]*samplingv1.Policy{
		true: {
			errors("e"), cartOnly, attribute(&samplingv1.AttributeRule{Key: "tier", Values: []string{"silver"}}),
			attribute(&samplingv1.AttributeRule{Key: "code", Min: &lowest, Source: samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE}),
			latency(&samplingv1.LatencyRule{Min: seconds(3), Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH}),
			ottl(`resource.attributes["service.name"] == "shop" and span.end_time - span.start_time == Duration("2s")`),
			{Name: "s", Rule: &samplingv1.Policy_Span{Span: &samplingv1.SpanRule{Service: "shop", Operation: "POST /order"}}},
		},
		false: {
			attribute(&samplingv1.AttributeRule{Key: "tier", Values: []string{"iron"}}), attribute(&samplingv1.AttributeRule{Key: "text"}),
			{Name: "s", Rule: &samplingv1.Policy_Span{Span: &samplingv1.SpanRule{Service: "cart", Operation: "POST /order"}}},
		},
	} {
		for _, p := range policies {
			require.Equal(t, want, evaluate(compile(t, setOf(p)), tr).Keep, p)
		}
	}
}

func TestAttributeKeys(t *testing.T) {
	require.Empty(t, policy.AttributeKeys(setOf(always("all"))))
	require.Equal(t, []string{"a", "b", "c", "d"}, policy.AttributeKeys(setOf(
		attribute(&samplingv1.AttributeRule{Key: "b"}), budgeted(always("all"), "x", "service", "span.d"),
		attribute(&samplingv1.AttributeRule{Key: "a"}), allOf(0, hasValue("c"), hasValue("b")))))
}

func BenchmarkEvaluate(b *testing.B) {
	spans := make([]span, 8)
	for i := range spans {
		spans[i] = span{service: "shop", name: "GET /cart", parent: i, end: time.Millisecond, attributes: map[string]any{
			"http.request.method": "GET", "http.route": "/cart", "http.response.status_code": 200, "server.address": "cart.example", "tier": "bronze",
		}}
	}

	traces := make([]policy.Trace, 512)
	for i := range traces {
		traces[i] = trace(b, spans...)
	}

	slow := latency(&samplingv1.LatencyRule{Min: seconds(1)})
	tier := attribute(&samplingv1.AttributeRule{Key: "tier", Values: []string{"gold"}, Source: samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SPAN})
	rest := budgeted(always("rest"), "b", "service", "operation")
	for name, set := range map[string]*samplingv1.PolicySet{
		"summary":             setOf(errors("errors"), slow, probabilistic("base", 0.1)),
		"summary, attribute":  setOf(errors("errors"), slow, tier, probabilistic("base", 0.1)),
		"summary, and budget": {Policies: []*samplingv1.Policy{errors("errors"), slow, rest}, Budgets: []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: 100}}}},
	} {
		b.Run(name, func(b *testing.B) {
			compiled := compile(b, set)
			var m policy.State
			b.ReportAllocs()

			now := testTime
			for b.Loop() {
				now = now.Add(time.Second)
				compiled.Evaluate(&m, now, traces)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(traces)), "ns/trace")
		})
	}
}
