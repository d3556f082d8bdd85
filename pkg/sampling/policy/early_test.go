package policy_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/sampling/policy"
)

func readSet(t *testing.T, text string) *policy.Set {
	t.Helper()

	m, err := policy.Read([]byte("policies:\n" + text))
	require.NoError(t, err)
	return compile(t, m)
}

func TestEvaluateEarly(t *testing.T) {
	failed := span{service: "cart", name: "get", parent: 9, status: tracev1.Status_STATUS_CODE_ERROR, attributes: map[string]any{"tier": "gold"}}
	sampled := failed
	sampled.state = "ot=th:8"
	const errors = "  - {name: errors, status: {codes: [error]}}\n"
	for name, c := range map[string]struct {
		policies string
		span     span
		decided  bool
	}{
		"an error":               {errors, failed, true},
		"no error":               {errors, span{service: "cart"}, false},
		"sampled upstream":       {errors, sampled, false},
		"drop policy":            {errors + "  - {name: probes, attribute: {key: http.route, values: [/healthz]}, drop: true}\n", failed, false},
		"expired drop policy":    {errors + "  - {name: probes, always: {}, drop: true, expire_time: 2020-01-01T00:00:00Z}\n", failed, true},
		"ratio below 1":          {"  - {name: errors, status: {codes: [error]}, ratio: 0.5}\n", failed, false},
		"non-error status":       {"  - {name: fine, status: {codes: [unset, ok]}}\n", failed, false},
		"otherwise":              {"  - {name: errors, status: {codes: [error]}, otherwise: true}\n", failed, false},
		"span-scoped conditions": {"  - {name: gold, all_of: {scope: span, conditions: [{status: {codes: [error]}}, {attribute: {key: tier, values: [gold]}}]}}\n", failed, true},
		"inverted attribute":     {"  - {name: rest, all_of: {conditions: [{status: {codes: [error]}}, {attribute: {key: user, invert: true}}]}}\n", failed, false},
	} {
		t.Run(name, func(t *testing.T) {
			part := trace(t, c.span)
			o, decided := readSet(t, c.policies).EvaluateEarly(&part, testTime)
			require.Equal(t, c.decided, decided)
			require.Equal(t, c.decided, o.Keep)
		})
	}
}

func TestEarlyOutcomeMatchesFinalOutcome(t *testing.T) {
	set := readSet(t, `
  - {name: some, probabilistic: {ratio: 0.01}}
  - {name: many, span_count: {min: 3, max: 5}}
  - {name: quick, latency: {min: 1ms, max: 1s}, ratio: 0.5}
  - {name: cart, span: {service: cart, operation: get}}
  - name: gold
    all_of:
      scope: span
      conditions: [{status: {codes: [error]}}, {any_of: {conditions: [{attribute: {key: tier, values: [gold]}}, {span: {service: pay}}]}}]
`)
	random := rand.New(rand.NewPCG(1, 1))
	some := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	seen := map[bool]int{}
	for range 2000 {
		spans := make([]span, 1+random.IntN(7))
		for i := range spans {
			spans[i] = span{
				service: some("cart", "pay", "web"), name: some("get", "put"), parent: random.IntN(3), end: time.Duration(random.IntN(2000)) * time.Millisecond,
				status: tracev1.Status_StatusCode(random.IntN(3)), attributes: map[string]any{"tier": some("gold", "free")},
			}
		}

		part, complete := trace(t, spans[:1+random.IntN(len(spans))]...), trace(t, spans...)
		early, decided := set.EvaluateEarly(&part, testTime)
		if seen[decided]++; decided {
			final := evaluate(set, complete)
			require.Equal(t, final.Keep, early.Keep)
			require.Equal(t, final.Threshold, early.Threshold)
		}
	}
	require.Greater(t, min(seen[true], seen[false]), 100)
}
