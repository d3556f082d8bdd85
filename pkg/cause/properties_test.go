package cause

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/cause/fact"
)

func drawFacts(t *rapid.T) (facts []*fact.Fact) {
	ids := rapid.SampledFrom([]string{"web", "orders", "search", "db", "cache", "absent"})
	sources := rapid.SampledFrom([]fact.Source{fact.Charges, fact.History, fact.Spans, fact.Logs, fact.Metrics, fact.State, fact.Change})
	kinds := rapid.SampledFrom([]fact.Symptom{
		fact.OwnErrors, fact.Latency, fact.CallLatency, fact.Unanswered, fact.Silence, fact.TrafficDown, fact.TrafficUp,
		fact.CPU, fact.Unfinished, fact.Working, fact.NewVersion, fact.NewAddress, fact.Restart,
	})

	for range rapid.IntRange(0, 12).Draw(t, "facts") {
		f := newFact(sources.Draw(t, "source"), kinds.Draw(t, "symptom"), ids.Draw(t, "entity"), float64(rapid.IntRange(0, 100).Draw(t, "harm")), withSeries)
		f.Strength = float64(rapid.IntRange(0, 4).Draw(t, "strength")) / 4
		f.Mentions = rapid.SliceOfN(ids, 0, 1).Draw(t, "mentions")

		if rapid.Bool().Draw(t, "is of calls") {
			f.Caller = ids.Draw(t, "caller")
		}

		facts = append(facts, f)
	}

	return facts
}

// Without examples, the posterior of the network has a closed form, which is the model of the fit: the softmax of the weighted scores.
func TestProbabilitiesMatchTheSoftmax(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := shop(drawFacts(t)...)
		require.NoError(t, in.Validate())

		odds := map[string]float64{}
		total := 1.0 // the cause is no candidate

		for id, byFeature := range Scores(in, Model{}) {
			var sum float64
			for name, score := range byFeature {
				sum += Weights()[name] * score
			}

			odds[id] = math.Exp(sum)
			total += odds[id]
		}

		for _, c := range Rank(in, Model{}) {
			require.NotEmpty(t, c.Facts)
			require.InDelta(t, odds[c.Entity]/total, c.Probability, 1e-9)
		}
	})
}

// The reference tries every path.
func TestStrongestPathsMatchAnExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"})
		edges := map[edge]float64{}

		for range rapid.IntRange(1, 12).Draw(t, "edges") {
			edges[edge{ids.Draw(t, "effect"), ids.Draw(t, "cause")}] = float64(rapid.IntRange(0, 10).Draw(t, "strength")) / 10
		}

		g := newCausalGraph(edges)

		var search func(path []string, to string) float64

		search = func(path []string, to string) (best float64) {
			last := path[len(path)-1]
			if last == to {
				return 1
			}

			for _, next := range g.ids {
				if !slices.Contains(path, next) {
					best = max(best, edges[edge{last, next}]*search(append(slices.Clip(path), next), to))
				}
			}

			return best
		}

		for _, effect := range g.ids {
			require.NotEmpty(t, g.roots(effect), "a cycle also has a root")

			for _, cause := range g.ids {
				require.InDelta(t, search([]string{effect}, cause), g.strength(effect, cause), 1e-9)
			}
		}
	})
}
