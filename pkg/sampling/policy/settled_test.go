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

func TestATraceIsSettledWhenNothingCanTakeItsKeepBack(t *testing.T) {
	failed := span{service: "cart", name: "get", parent: 9, status: tracev1.Status_STATUS_CODE_ERROR, attributes: map[string]any{"tier": "gold"}}
	sampled := failed
	sampled.state = "ot=th:8"
	const errors = "  - {name: errors, status: {codes: [error]}}\n"
	for name, c := range map[string]struct {
		policies string
		span     span
		settled  bool
	}{
		"an error":                      {errors, failed, true},
		"no error":                      {errors, span{service: "cart"}, false},
		"sampled before":                {errors, sampled, false},
		"a policy drops":                {errors + "  - {name: probes, attribute: {key: http.route, values: [/healthz]}, drop: true}\n", failed, false},
		"a policy dropped once":         {errors + "  - {name: probes, always: {}, drop: true, expire_time: 2020-01-01T00:00:00Z}\n", failed, true},
		"a part of the errors":          {"  - {name: errors, status: {codes: [error]}, ratio: 0.5}\n", failed, false},
		"only without an error":         {"  - {name: fine, status: {codes: [unset, ok]}}\n", failed, false},
		"only if nobody else wants it":  {"  - {name: errors, status: {codes: [error]}, otherwise: true}\n", failed, false},
		"an error of a span that fits":  {"  - {name: gold, all_of: {scope: span, conditions: [{status: {codes: [error]}}, {attribute: {key: tier, values: [gold]}}]}}\n", failed, true},
		"an error without an attribute": {"  - {name: rest, all_of: {conditions: [{status: {codes: [error]}}, {attribute: {key: user, invert: true}}]}}\n", failed, false},
	} {
		t.Run(name, func(t *testing.T) {
			part := trace(t, c.span)
			o, settled := readSet(t, c.policies).Settled(&part, noon)
			require.Equal(t, c.settled, settled)
			require.Equal(t, c.settled, o.Keep)
		})
	}
}

func TestWhatIsSettledIsWhatTheWholeTraceComesTo(t *testing.T) {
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
		part, whole := trace(t, spans[:1+random.IntN(len(spans))]...), trace(t, spans...)
		early, settled := set.Settled(&part, noon)
		if seen[settled]++; settled {
			final := judge(set, whole)
			require.Equal(t, final.Keep, early.Keep)
			require.Equal(t, final.Threshold, early.Threshold)
		}
	}
	require.Greater(t, min(seen[true], seen[false]), 100)
}
