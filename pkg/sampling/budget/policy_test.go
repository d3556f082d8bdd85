package budget_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Several nodes evaluate overlapping policies on partly pre-sampled traffic. Adjusted counts must
// stay unbiased and the combined kept rate must match the budget.
func TestBudgetWithRealPolicies(t *testing.T) {
	const nodes, seeds, seconds, target = 3, 24, 240, 60.0
	set := &samplingv1.PolicySet{
		Budgets: []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: target}}},
		Policies: []*samplingv1.Policy{
			{Name: "slow", Rule: &samplingv1.Policy_Latency{Latency: &samplingv1.LatencyRule{Min: durationpb.New(time.Second)}}, Share: &samplingv1.Policy_Budget{Budget: "b"}, Weight: 2},
			{Name: "rest", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Budget{Budget: "b"}, KeyFields: []string{"service"}},
			{Name: "base", Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}, Share: &samplingv1.Policy_Ratio{Ratio: .005}},
		},
	}
	shared := []budget.Budget{{Target: target, Policies: []budget.Policy{{Name: "slow", Weight: 2}, {Name: "rest", Weight: 1}}}}
	kinds := map[string]policy.Trace{}
	names := []string{"web", "cart", "pay", "thin"}

	for _, service := range names {
		kind, violations := policy.FromFacts(&samplingv1.TraceFacts{
			TraceId: "0123456789abcdef0080000000000000", RootService: service, Services: []string{service}, RootDuration: durationpb.New(1), SpanCount: 3,
		})
		require.Empty(t, violations)

		kinds[service] = kind
	}

	truth, estimate, squares := map[string]float64{}, map[string]float64{}, map[string]float64{}
	var steadyKept float64 // traces kept after the thresholds converged
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 3))
		now := time.Unix(1_767_225_600, 0)
		controller := budget.NewController(nil, now)
		var states [nodes]policy.State
		compiled, violations := policy.Compile(set)
		require.Empty(t, violations)

		actual, estimated := map[string]float64{}, map[string]float64{}
		for second := range seconds {
			now = now.Add(time.Second)
			for n := range states {
				var batch []policy.Trace
				var services []string
				for i, rate := range []int{40 + 40*(second/40%2), 10, second % 2, 2} {
					service := names[i]
					for range rate {
						one := kinds[service]
						one.Root = time.Duration(random.ExpFloat64() * float64(time.Second) / 3)
						if service == "thin" { // head-sampled at 1/64, below its allocation
							one.Incoming = 63 << 50
						} else if random.IntN(4) == 0 { // head-sampled at 1/2
							one.Incoming = 1 << 55
						}

						one.Randomness = threshold.Randomness(uint64(one.Incoming) + random.Uint64N(1<<56-uint64(one.Incoming)))
						batch, services = append(batch, one), append(services, service)
					}
				}

				for i, o := range compiled.Evaluate(&states[n], now, batch) {
					actual[services[i]] += batch[i].Incoming.AdjustedCount()
					if o.Keep {
						estimated[services[i]] += o.Threshold.AdjustedCount()
						if second >= seconds/2 && o.Policy != "base" {
							steadyKept++
						}
					}
				}
				if (second+3*n)%10 == 9 {
					r := budget.Report{Node: fmt.Sprint(n), Incarnation: 1, Sequence: uint64(second + 1), Period: 10 * time.Second}
					for _, k := range states[n].Traffic() {
						r.Traffic = append(r.Traffic, budget.Traffic{
							Key: budget.Key{Policy: k.GetPolicy(), Key: k.GetKey()}, Amount: budget.Amount{Traces: k.GetTraces(), Spans: k.GetSpans(), Bytes: k.GetBytes()},
						})
					}
					require.True(t, controller.Add(r, now))
				}
			}
			if next := controller.Step(shared, now); next != nil {
				controller.SetActive(next, now)

				set.Thresholds = nil
				for _, k := range next.Keys() {
					set.Thresholds = append(set.Thresholds, &samplingv1.KeyThreshold{Policy: k.Policy, Key: k.Key, Threshold: next[k].String()})
				}

				compiled, _ = policy.Compile(set)
			}
		}

		set.Thresholds = nil

		for service, n := range actual {
			truth[service] += n
			estimate[service] += estimated[service]
			squares[service] += math.Pow(estimated[service]-n, 2)
		}
	}

	for service, n := range truth {
		require.InDelta(t, n, estimate[service], 4*math.Sqrt(squares[service])+1e-6, service)
		t.Logf("%s: bias %.3f %%, standard error %.3f %%", service, 100*(estimate[service]/n-1), 100*math.Sqrt(squares[service])/n)
	}
	require.InEpsilon(t, truth["web"], estimate["web"], .01)
	t.Logf("kept %.3f of the budget", steadyKept/(seeds*seconds/2*target))
	require.InEpsilon(t, seeds*seconds/2*target, steadyKept, .1)
}
