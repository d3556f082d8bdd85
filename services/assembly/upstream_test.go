package assembly

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func parsePolicies(t *testing.T, text string) *samplingv1.PolicySet {
	t.Helper()

	set, err := policy.Read([]byte(text))
	require.NoError(t, err)
	require.Empty(t, policy.Validate(set))
	set.Epoch = 1
	return set
}

func TestLateSpansGetTheRandomnessOfTheirTrace(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.policies = parsePolicies(t, `policies: [{name: half, probabilistic: {ratio: 0.5}}]`)
	var roots, late []*tracev1.Span

	for n := uint64(1); n <= 90; n++ {
		root := NewSpan(n, 1, 0, "root", KindServer, 0, 50)
		root.TraceState = []string{"", "ot=th:4", "ot=th:4;rv:f0000000000000"}[n%3]
		roots, late = append(roots, root), append(late, NewSpan(n, 2, 1, "late", KindInternal, 10, 20))
	}
	h.push(1, ServiceSpans("cart", roots...))
	h.wait(3 * time.Second)
	h.push(2, ServiceSpans("cart", late...))
	h.wait(35 * time.Second)

	kept := 0
	for n := uint64(1); n <= 90; n++ {
		got, err := h.trace(n)
		if err != nil {
			continue
		}
		kept++
		states := traceStates(got)
		require.Equal(t, []string{states[0], states[0]}, states)
		s := threshold.ParseState([]byte(states[0]))
		require.Equal(t, "8", s.Threshold.String())
		require.True(t, s.Threshold.Keeps(cmp.Or(s.Randomness, threshold.TraceIDRandomness(TraceID(n)))), states[0])
	}
	require.InDelta(t, 15+20+30, kept, 12)
}

func TestSimulationSharesBudgetAmongKeys(t *testing.T) {
	set := parsePolicies(t, `
policies: [{name: all, always: {}, budget: b, key_fields: [operation]}]
budgets: [{name: b, traces_per_second: 5}]`)
	const seconds, perSecond = 200, 50
	var spans []*tracev1.Span

	for n := range uint64(seconds * perSecond) {
		s := NewSpan(n+1, 1, 0, fmt.Sprint("rare=", n%perSecond == 0), KindServer, 0, 1)
		s.EndTimeUnixNano += n * uint64(time.Second/perSecond)
		spans = append(spans, s)
	}

	traces, err := SimulatePolicies(set, [][]byte{EncodeRequest(t, ServiceSpans("cart", spans...))}, BaseTime())
	require.NoError(t, err)

	kept := map[bool]int{}
	for n, tr := range traces {
		if tr.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
			kept[n%perSecond == 0]++
		}
	}
	require.Greater(t, kept[true], seconds*8/10, "without per-key thresholds, only a tenth of the rare key is kept")
	require.InEpsilon(t, 5*seconds, kept[true]+kept[false], 0.3)
}

func TestUnknownTenantDoesNotBlockOthersDuringOutage(t *testing.T) {
	h := newHarness(t, shortProvisionalAfter)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.wait(3 * time.Second)
	h.sampler.down = true
	h.push(2, ShopTrace(2)...)
	h.tenant = "new"
	h.push(3, ShopTrace(3)...)
	h.waitIgnoringErrors(20 * time.Second)
	waiting, err := h.store.Provisional(10)
	require.NoError(t, err)
	require.Len(t, waiting, 2)

	h.sampler.down = false
	h.waitIgnoringErrors(5 * time.Second) // the backoff repeats the last error
	waiting, err = h.store.Provisional(10)
	require.NoError(t, err)
	require.Empty(t, waiting)
}
