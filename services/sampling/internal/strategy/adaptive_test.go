package strategy

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/sampling/budget"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// simulation models SDKs that poll every minute and nodes that report the received traces.
type simulation struct {
	adaptive *Adaptive
	settings *Settings
	random   *rand.Rand
	rates    map[budget.Key]float64 // traces per second before sampling
	active   Probabilities
	polled   Probabilities
	now      time.Time
	sequence uint64
}

func newSimulation(s *Settings, rates map[budget.Key]float64) *simulation {
	f := &simulation{adaptive: NewAdaptive(nil, start), settings: s, random: rand.New(rand.NewPCG(1, 2)), rates: rates, now: start}
	f.adaptive.SetSettings(s, start)
	return f
}

func (s *simulation) probability(k budget.Key) float64 {
	got := s.settings.For(k.Policy, s.polled, s.now)
	for _, o := range got.OperationSampling.PerOperationStrategies {
		if o.Operation == k.Key {
			return o.ProbabilisticSampling.SamplingRate
		}
	}
	return got.OperationSampling.DefaultSamplingProbability
}

// run simulates the given minutes and returns the sampled traces per second of each operation.
func (s *simulation) run(minutes int) map[budget.Key]float64 {
	const nodes = 3
	received := map[budget.Key]float64{}
	for range minutes {
		s.polled = s.active
		for range 6 {
			s.now = s.now.Add(10 * time.Second)
			s.sequence++
			s.adaptive.SetSettings(s.settings, s.now)

			for n := range nodes {
				r := budget.Report{Node: fmt.Sprint(n), Incarnation: 1, Sequence: s.sequence, Period: 10 * time.Second}
				var roots []*samplingv1.RootTraffic
				for _, k := range slices.SortedFunc(maps.Keys(s.rates), byName) {
					rate, lowerBound := s.rates[k], s.settings.Adaptive.MinTracesPerSecond
					sampled := max(rate*s.probability(k), min(rate, lowerBound)) // SDKs enforce the per-operation lower bound
					count := poisson(s.random, sampled*10/nodes)
					received[k] += count / float64(60*minutes)
					roots = append(roots, &samplingv1.RootTraffic{Service: k.Policy, Operation: k.Key, Traces: uint64(count), Adjusted: count})
				}
				s.adaptive.Add(r, roots, s.now)
			}
			if next := s.adaptive.Step(s.now); next != nil {
				s.adaptive.SetActive(next, s.now)
				s.active = ToProbabilities(next)
			}
		}
	}
	return received
}

func byName(a, b budget.Key) int {
	return cmp.Or(cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Key, b.Key))
}

// poisson draws from a Poisson distribution with mean n by summing exponential intervals.
func poisson(r *rand.Rand, n float64) float64 {
	count := -1.0
	for left := n; left >= 0; count++ {
		left -= r.ExpFloat64()
	}
	return count
}

func sum(rates map[budget.Key]float64) (all float64) {
	for _, n := range rates {
		all += n
	}
	return all
}

func TestConvergesWithoutSDKThresholds(t *testing.T) {
	busy, usual, rare := budget.Key{Policy: "shop", Key: "list"}, budget.Key{Policy: "shop", Key: "pay"}, budget.Key{Policy: "mail", Key: "send"}
	s := parse(t, `{"adaptive": {"traces_per_second": 20, "min_traces_per_second": 0.05}}`)
	f := newSimulation(s, map[budget.Key]float64{busy: 2000, usual: 100, rare: 1})
	f.run(30)
	got := f.run(120)
	require.InEpsilon(t, 20, sum(got), .1)
	require.InEpsilon(t, 1, got[rare], .1, "rare operations must be sampled in full")
	require.Greater(t, got[usual], 5.0)

	f.rates[busy] = 200
	f.run(15)
	require.InEpsilon(t, 20, sum(f.run(60)), .1, "the probability must rise when the load falls")
}

func TestBoostDoesNotSkewEstimates(t *testing.T) {
	pay := budget.Key{Policy: "shop", Key: "pay"}
	s := parse(t, `{"adaptive": {"traces_per_second": 10}, "boosts": [{"service": "shop", "operation": "pay", "probability": 1, "until": "2026-01-01T13:00:00Z"}]}`)
	f := newSimulation(s, map[budget.Key]float64{pay: 200})
	require.InEpsilon(t, 200, f.run(59)[pay], .02)
	f.run(3)
	require.InEpsilon(t, 10, f.run(30)[pay], .15)
}

func TestUsesAdjustedCounts(t *testing.T) {
	s := parse(t, `{"adaptive": {"traces_per_second": 10}}`)
	a := NewAdaptive(nil, start)
	a.SetSettings(s, start)
	var next budget.Thresholds
	for i := range 30 {
		now := start.Add(time.Duration(i) * 10 * time.Second)
		roots := []*samplingv1.RootTraffic{{Service: "a", Operation: "x", Traces: 100, Adjusted: 1000}, {Operation: "no name", Traces: 5, Adjusted: 5}}
		a.Add(budget.Report{Node: "n", Incarnation: 1, Sequence: uint64(i + 1), Period: 10 * time.Second}, roots, now)
		if next = a.Step(now); next != nil {
			break
		}
	}
	require.Len(t, next, 1)
	// The true rate is 100/s and the budget is 10/s, plus credit for earlier underspend.
	require.InDelta(t, .125, next.Lookup(budget.Key{Policy: "a", Key: "x"}).Probability(), .025)
}

func TestSkipsServicesWithExplicitStrategy(t *testing.T) {
	s := parse(t, `{"adaptive": {"traces_per_second": 1}, "service_strategies": [{"service": "own", "type": "probabilistic", "param": 1}]}`)
	explicit, other := budget.Key{Policy: "own", Key: "x"}, budget.Key{Policy: "other", Key: "x"}
	f := newSimulation(s, map[budget.Key]float64{other: 100})
	f.run(10)
	require.Contains(t, f.active, "other")

	r := budget.Report{Node: "n", Incarnation: 1, Sequence: 1, Period: time.Second}
	roots := []*samplingv1.RootTraffic{{Service: explicit.Policy, Operation: explicit.Key, Traces: 9, Adjusted: 9}}
	f.adaptive.Add(r, roots, f.now.Add(time.Hour))
	require.NotContains(t, f.adaptive.services, "own")
}
