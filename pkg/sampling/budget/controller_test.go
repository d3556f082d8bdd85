package budget

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const reportEvery = 10

var start = time.Unix(1_767_225_600, 0)

// simulation generates traffic on several nodes that report to one controller.
type simulation struct {
	t          *testing.T
	random     *rand.Rand
	controller *Controller
	budgets    []Budget
	active     Thresholds
	rates      map[Key]Amount // total traces per second; Spans and Bytes are per trace
	nodes      int
	second     int
	sequence   uint64
	pending    []map[Key]Amount
	kept       map[Key]float64 // traces kept during the last run
	truth      map[Key]float64
	estimated  map[Key]float64 // sum of adjusted counts
	keptTotal  Amount          // total kept during the last run
	changes    int
}

func newSimulation(t *testing.T, seed uint64, nodes int, budgets ...Budget) *simulation {
	w := &simulation{
		t: t, random: rand.New(rand.NewPCG(seed, 1)), controller: NewController(nil, start), budgets: budgets,
		rates: map[Key]Amount{}, nodes: nodes, truth: map[Key]float64{}, estimated: map[Key]float64{},
	}
	for range nodes {
		w.pending = append(w.pending, map[Key]Amount{})
	}
	return w
}

// poisson draws from a Poisson distribution with mean n.
func poisson(r *rand.Rand, n float64) int {
	if n > 50 {
		return int(math.Round(n + math.Sqrt(n)*r.NormFloat64()))
	}

	count, p := 0, r.Float64()
	for limit := math.Exp(-n); p > limit; count++ {
		p *= r.Float64()
	}
	return count
}

func (s *simulation) now() time.Time { return start.Add(time.Duration(s.second) * time.Second) }

// run simulates the given number of seconds.
func (s *simulation) run(seconds int) {
	s.kept, s.keptTotal = map[Key]float64{}, Amount{}
	for range seconds {
		s.second++
		for _, b := range s.budgets {
			for _, p := range b.Policies {
				s.generate(p.Name)
			}
		}

		for n := range s.nodes {
			if (s.second+n)%reportEvery == 0 { // stagger the reports
				s.report(n)
			}
		}
		if next := s.controller.Step(s.budgets, s.now()); next != nil {
			s.controller.SetActive(next, s.now())
			s.active = next
			s.changes++
		}
	}
}

func (s *simulation) generate(policy string) {
	for _, k := range sorted(s.rates) {
		if k.Policy != policy {
			continue
		}

		each := s.rates[k]
		t := s.active.Lookup(k)
		p := t.Probability()
		for _, at := range s.pending {
			// Thinning a Poisson process yields two independent Poisson processes.
			rate := each.Traces / float64(s.nodes)
			kept := poisson(s.random, rate*p)
			n := kept + poisson(s.random, rate*(1-p))
			one := Amount{1, each.Spans, each.Bytes}
			at[k] = at[k].plus(one, float64(n))
			s.truth[k] += float64(n)
			s.kept[k] += float64(kept)
			s.keptTotal = s.keptTotal.plus(one, float64(kept))
			s.estimated[k] += float64(kept) * t.AdjustedCount()
		}
	}
}

func (s *simulation) report(n int) {
	s.sequence++
	r := Report{Node: fmt.Sprint("node-", n), Incarnation: 1, Sequence: s.sequence, Period: reportEvery * time.Second}
	for _, k := range sorted(s.pending[n]) {
		r.Traffic = append(r.Traffic, Traffic{Key: k, Amount: s.pending[n][k]})
	}
	require.True(s.t, s.controller.Add(r, s.now()))
	clear(s.pending[n])
}

func TestBudgetHoldsUnderChangingLoad(t *testing.T) {
	for _, c := range []struct {
		unit   Unit
		target float64
		of     func(Amount) float64
	}{
		{Traces, 100, func(a Amount) float64 { return a.Traces }},
		{Spans, 1000, func(a Amount) float64 { return a.Spans }},
		{Bytes, 400_000, func(a Amount) float64 { return a.Bytes }},
	} {
		w := newSimulation(t, 7, 3, Budget{Unit: c.unit, Target: c.target, Policies: []Policy{{"a", 1}, {"b", 2}}})
		var sum float64
		const steps, each = 8, 300
		for step := range steps {
			for i := range 8 { // vary each key from 0.1x to 10x, out of phase
				load := math.Pow(10, math.Sin(float64(step+i)))
				w.rates[Key{"a", fmt.Sprint(i)}] = Amount{load * 50, 5 + float64(i), 2000}
				w.rates[Key{"b", fmt.Sprint(i)}] = Amount{load * 20, 30, 9000}
			}
			w.run(each)
			if step > 0 { // exclude the warm-up
				sum += c.of(w.keptTotal)
			}
		}
		require.InEpsilon(t, c.target*(steps-1)*each, sum, .03, "unit %v", c.unit)
	}
}

func TestRatioBudget(t *testing.T) {
	w := newSimulation(t, 3, 2, Budget{Unit: Ratio, Target: .1, Policies: []Policy{{"a", 1}}})
	w.rates[Key{"a", "frequent"}] = Amount{Traces: 990}
	w.rates[Key{"a", "rare"}] = Amount{Traces: 10}
	w.run(600)
	w.run(600)
	require.InEpsilon(t, .1*1000*600, w.keptTotal.Traces, .02)
	require.InEpsilon(t, 10*600, w.kept[Key{"a", "rare"}], .05, "all traces of the rare key must be kept")
}

func TestUnusedBudgetIsRedistributed(t *testing.T) {
	w := newSimulation(t, 1, 4, Budget{Target: 100, Policies: []Policy{{"heavy", 1}, {"light", 1}}})
	w.rates[Key{"heavy", "flood"}] = Amount{Traces: 3000}
	w.rates[Key{"heavy", "rare"}] = Amount{Traces: .2}
	w.rates[Key{"light", ""}] = Amount{Traces: 10}
	w.run(600) // repay the initial overspend
	w.run(1000)
	require.Zero(t, w.active.Lookup(Key{"heavy", "rare"}))
	require.Zero(t, w.active.Lookup(Key{"light", ""}))
	require.InEpsilon(t, 89.8*1000, w.kept[Key{"heavy", "flood"}], .03)
}

func TestPoliciesShareByWeight(t *testing.T) {
	w := newSimulation(t, 1, 2, Budget{Target: 100, Policies: []Policy{{"a", 1}, {"b", 3}}})
	for i := range 20 {
		w.rates[Key{"a", fmt.Sprint(i)}] = Amount{Traces: 50} // more keys must not increase the policy's share
	}

	w.rates[Key{"b", ""}] = Amount{Traces: 500}
	w.run(600) // repay the initial overspend
	w.run(1000)
	require.InEpsilon(t, 75*1000, w.kept[Key{"b", ""}], .03)
	require.InEpsilon(t, 100*1000, w.keptTotal.Traces, .03)
}

func TestBurstIsThrottledAndRepaid(t *testing.T) {
	w := newSimulation(t, 1, 1, Budget{Target: 100, Policies: []Policy{{"a", 1}}})
	w.rates[Key{"a", ""}] = Amount{Traces: 200}
	w.run(120)
	w.rates[Key{"a", ""}] = Amount{Traces: 5000}
	w.run(2 * reportEvery) // only the second report covers the full burst rate
	w.run(60)
	require.Less(t, w.keptTotal.Traces, 100.0*60)
	require.Greater(t, w.keptTotal.Traces, 100.0*60/2*.9, "repayment must use at most half the target")
	w.run(600)
	w.run(600)
	require.InEpsilon(t, 100*600, w.keptTotal.Traces, .02)
}

func TestSteadyTrafficRarelyChangesThresholds(t *testing.T) {
	w := newSimulation(t, 1, 5, Budget{Target: 100, Policies: []Policy{{"a", 1}}})
	for i := range 50 {
		w.rates[Key{"a", fmt.Sprint(i)}] = Amount{Traces: math.Pow(1.2, float64(i)) / 10}
	}
	w.run(300)
	w.changes = 0
	w.run(1200)
	require.Less(t, w.changes, 12, "changes in 120 periods")
}

// The mean error over many seeds must be within four standard errors of zero.
func TestAdjustedCountsAreUnbiased(t *testing.T) {
	const seeds = 200
	deviation := map[Key][]float64{}
	for seed := range uint64(seeds) {
		w := newSimulation(t, seed, 3, Budget{Target: 20, Policies: []Policy{{"a", 1}, {"b", 1}}})
		for step := range 6 {
			w.rates[Key{"a", "x"}] = Amount{Traces: 20 * math.Pow(3, float64(step%3))}
			w.rates[Key{"a", "y"}] = Amount{Traces: 5}
			w.rates[Key{"b", ""}] = Amount{Traces: 150 / float64(1+step)}
			w.run(40)
		}

		for k, n := range w.truth {
			deviation[k] = append(deviation[k], w.estimated[k]/n-1)
		}
	}

	for k, all := range deviation {
		var sum, squares float64
		for _, o := range all {
			sum, squares = sum+o, squares+o*o
		}

		mean := sum / seeds
		require.Less(t, math.Abs(mean), .01, "%v", k)
		require.Less(t, math.Abs(mean), 4*math.Sqrt(squares/seeds/seeds)+1e-12, "%v", k)
	}
}

func TestNewControllerResumesFromActiveThresholds(t *testing.T) {
	budgets := []Budget{{Target: 100, Policies: []Policy{{"a", 1}, {"b", 1}}}}
	w := newSimulation(t, 1, 4, budgets...)
	w.rates[Key{"a", ""}] = Amount{Traces: 4000}
	w.rates[Key{"b", ""}] = Amount{Traces: 4000}
	w.run(100)
	before := w.active
	w.controller = NewController(before, w.now())
	for range 29 { // nodes report one at a time during the warm-up
		w.run(1)
		require.GreaterOrEqual(t, w.active.Lookup(Key{"a", ""}), before.Lookup(Key{"a", ""}))
		require.GreaterOrEqual(t, w.active.Lookup(Key{"b", ""}), before.Lookup(Key{"b", ""}))
	}

	w.rates[Key{"a", ""}] = Amount{Traces: 50}
	w.run(60)
	require.Zero(t, w.active.Lookup(Key{"a", ""}), "thresholds may fall after the warm-up")
}
