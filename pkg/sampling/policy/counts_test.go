package policy_test

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// shop generates traffic from one template trace per service.
type shop struct {
	kinds []policy.Trace
	class []string
}

func newShop(t testing.TB) *shop {
	s := &shop{}
	for _, service := range []string{"web", "cart", "pay"} {
		s.kinds = append(s.kinds, trace(t, span{service: service, name: "GET"}, span{service: "db", parent: 1}))
		s.class = append(s.class, service)
	}
	return s
}

// draw returns a random trace and its class. Services are skewed, and some traces fail or were
// sampled upstream.
func (s *shop) draw(rng *rand.Rand) (policy.Trace, string) {
	kind := 0
	if u := rng.Float64(); u > 0.98 {
		kind = 2
	} else if u > 0.8 {
		kind = 1
	}

	t, class := s.kinds[kind], s.class[kind]
	t.Root = time.Duration(rng.ExpFloat64() * float64(400*time.Millisecond))
	if rng.Float64() < 0.05 {
		t.Status, class = otlp.StatusError, class+" failed"
	}
	if rng.Float64() < 0.3 { // sampled upstream at 25%
		t.Incoming, class = 3<<54, class+" sampled"
	}

	t.Randomness = threshold.Randomness(uint64(t.Incoming) + rng.Uint64N(1<<56-uint64(t.Incoming)))
	return t, class
}

// estimates compares the counts estimated from kept traces with the true counts.
type estimates struct{ truth, estimate, variance map[string]float64 }

func newEstimates() estimates {
	return estimates{map[string]float64{}, map[string]float64{}, map[string]float64{}}
}

func (e estimates) add(class string, t *policy.Trace, o policy.Outcome) {
	n, in := o.Threshold.AdjustedCount(), t.Incoming.AdjustedCount()
	for _, key := range []string{class, "all"} {
		e.truth[key] += in
		// A trace with weight in is kept with probability in/n, and then has weight n.
		e.variance[key] += in * (n - in)
		if o.Keep {
			e.estimate[key] += n
		}
	}
}

// The sum of 1/p over kept traces must estimate the total of every class, even when policies
// overlap.
func TestAdjustedCountsAreUnbiased(t *testing.T) {
	cart := probabilistic("cart", 0.25)
	cart.Service = "cart"
	slow := latency(&samplingv1.LatencyRule{Min: seconds(1)})
	slow.Share = &samplingv1.Policy_Ratio{Ratio: 0.5}
	set := compile(t, setOf(probabilistic("base", 0.03125), cart, errors("errors"), slow))
	shop, rng := newShop(t), rand.New(rand.NewPCG(1, 1))
	var m policy.State
	all, squares, variance := newEstimates(), 0.0, 0.0
	const seeds = 1000

	for range seeds {
		one := newEstimates()
		for range 100 {
			tr, class := shop.draw(rng)
			o := set.Evaluate(&m, testTime, []policy.Trace{tr})[0]
			one.add(class, &tr, o)
			all.add(class, &tr, o)
		}

		squares += math.Pow(one.estimate["all"]-one.truth["all"], 2)
		variance += one.variance["all"]
	}

	for class, want := range all.truth {
		require.InDelta(t, want, all.estimate[class], 4*math.Sqrt(all.variance[class])+1e-6, class)
	}
	require.InEpsilon(t, all.truth["all"], all.estimate["all"], 0.01)
	require.InEpsilon(t, variance, squares, 0.15, "the variance is Σ n·(n/p − n)")
}

// Estimates must stay unbiased and the budget must hold during a tenfold load spike, with
// thresholds derived from stale traffic.
func TestCountsAreUnbiasedUnderChangingLoad(t *testing.T) {
	const budget, runs, length = 40.0, 120, 60
	m := &samplingv1.PolicySet{
		Budgets: []*samplingv1.Budget{{Name: "b", Target: &samplingv1.Budget_TracesPerSecond{TracesPerSecond: budget}}},
		Policies: []*samplingv1.Policy{
			budgeted(always("rest"), "b", "service"), errors("errors"),
			latency(&samplingv1.LatencyRule{Min: seconds(1.5)}), probabilistic("base", 0.01),
		},
	}
	m.Policies[1].Share = &samplingv1.Policy_Ratio{Ratio: 0.5}
	shop := newShop(t)
	all, squares := newEstimates(), map[string]float64{}
	kept := 0
	for seed := range uint64(runs) {
		rng := rand.New(rand.NewPCG(seed, 2))
		var state policy.State
		m.Thresholds = nil
		set, one := compile(t, m), newEstimates()
		for second := range length {
			load := 60
			if second > 20 && second < 40 {
				load = 600
			}

			batch, classes := make([]policy.Trace, load), make([]string, load)
			for i := range batch {
				batch[i], classes[i] = shop.draw(rng)
			}

			for i, o := range set.Evaluate(&state, testTime.Add(time.Duration(second)*time.Second), batch) {
				one.add(classes[i], &batch[i], o)
				all.add(classes[i], &batch[i], o)
				if o.Keep && o.Policy == "rest" {
					kept++
				}
			}
			if second%5 == 4 {
				m.Thresholds = control(state.Traffic(), 5*budget)
				set = compile(t, m)
			}
		}

		for class := range one.truth {
			squares[class] += math.Pow(one.estimate[class]-one.truth[class], 2)
		}
	}

	for class, want := range all.truth {
		// Runs are independent, although the limiter correlates the traces within a run.
		require.InDelta(t, want, all.estimate[class], 4*math.Sqrt(squares[class])+1e-6, class)
	}
	require.InEpsilon(t, all.truth["all"], all.estimate["all"], 0.01)
	require.InEpsilon(t, all.variance["all"], squares["all"], 0.35, "a limit adds little to the variance of its thresholds")
	require.LessOrEqual(t, float64(kept), runs*(length+10)*budget*1.02)
	require.Greater(t, float64(kept), runs*length*budget*0.5)
}

// control is a simple adaptive controller that divides the budget equally among keys.
func control(traffic []*samplingv1.KeyTraffic, budget float64) []*samplingv1.KeyThreshold {
	var list []*samplingv1.KeyThreshold
	for _, k := range traffic {
		p := min(1, budget/float64(len(traffic))/k.GetTraces())
		if th, err := threshold.FromProbability(p, threshold.DefaultPrecision); err == nil {
			list = append(list, &samplingv1.KeyThreshold{Policy: k.GetPolicy(), Key: k.GetKey(), Threshold: th.String()})
		}
	}
	return list
}

func TestHigherRatioKeepsSuperset(t *testing.T) {
	shop := newShop(t)
	rapid.Check(t, func(rt *rapid.T) {
		small := rapid.Float64Range(1e-6, 1).Draw(rt, "small")
		large := rapid.Float64Range(small, 1).Draw(rt, "large")
		tr, _ := shop.draw(rand.New(rand.NewPCG(rapid.Uint64().Draw(rt, "seed"), 2)))
		before := evaluate(compile(t, setOf(errors("errors"), probabilistic("base", small))), tr)
		after := evaluate(compile(t, setOf(errors("errors"), probabilistic("base", large))), tr)
		require.LessOrEqual(rt, after.Threshold, before.Threshold)
		require.True(rt, after.Keep || !before.Keep)
		require.GreaterOrEqual(rt, after.Threshold, tr.Incoming)
		require.Equal(rt, after.Threshold.Keeps(tr.Randomness), after.Keep)
	})
}
