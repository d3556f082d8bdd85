package cause

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

const (
	// minScore is the score below which a feature makes no entity a candidate.
	minScore = 0.02
	// maxCandidates limits the result of Rank.
	maxCandidates = 5
	// priorExamples is the number of reviewed incidents that the prior of each entity and fault type is worth.
	priorExamples = 4
	// maxLearned limits the incidents that count for one prior. They decide a tie, but do not override facts.
	maxLearned = 4
)

// Example is an incident whose cause a user has confirmed or corrected.
type Example struct {
	Entity string         `json:"entity"`
	Kind   knowledge.Kind `json:"kind"`
	// Keys has Fact.Key of the facts that a correction ties to the cause. IncidentID is then set too.
	Keys       []string `json:"keys,omitempty"`
	IncidentID string   `json:"incidentId,omitempty"`
	// Sizes has Fact.Size for some of Keys.
	Sizes map[string]float64 `json:"sizes,omitempty"`
	// OtherKeys has Fact.Key of the other facts that the corrected incident has shown.
	OtherKeys []string `json:"otherKeys,omitempty"`
}

// Outcome is the result of a remediation that addressed a cause.
type Outcome struct {
	Entity    string         `json:"entity"`
	Kind      knowledge.Kind `json:"kind"`
	Recovered bool           `json:"recovered"`
}

// Model holds the parameters of the ranking. The zero value is the default model.
type Model struct {
	// Knowledge defaults to knowledge.Default.
	Knowledge *knowledge.Base
	// Examples is sorted by descending time.
	Examples []Example
	Outcomes []Outcome
}

// timesSeen returns the number of earlier incidents that match. A remediation counts less than a statement of a user,
// because a fault may end by itself.
func (m Model) timesSeen(matches func(entity string, kind knowledge.Kind) bool) (n float64) {
	const recovered, notRecovered = 0.5, -0.25

	for _, e := range m.Examples {
		if matches(e.Entity, e.Kind) {
			n++
		}
	}

	for _, o := range m.Outcomes {
		switch {
		case !matches(o.Entity, o.Kind):
		case o.Recovered:
			n += recovered
		default:
			n += notRecovered
		}
	}

	return min(max(n, 0), maxLearned)
}

// Candidate is an entity that may be the cause.
type Candidate struct {
	Entity string
	// Probability is the posterior that it is the cause. The probabilities add up to less than 1.
	Probability float64
	// Facts has the facts that speak for the entity, most important first. It is not empty.
	Facts []*fact.Fact
	// Share is the part of the harm that has its root in the entity.
	Share float64
	Label
	// Control and OwnSignal are further witnesses, or nil. A control works although another cause would harm it. An own
	// signal is a state or a metric of the entity itself that defines its fault type, or its own log.
	Control, OwnSignal *fact.Fact
}

// evaluate returns the scores by feature, and the sorted IDs of the entities for which some fact speaks.
func (fs *facts) evaluate() (byFeature map[string]scores, ids []string) {
	byFeature = map[string]scores{}

	for _, f := range features {
		byFeature[f.name] = scores{}
		f.score(fs, byFeature[f.name])

		for id, s := range byFeature[f.name] {
			if s.value >= minScore && len(s.facts) > 0 {
				ids = append(ids, id)
			}
		}
	}

	return byFeature, slices.Compact(slices.Sorted(slices.Values(ids)))
}

// Scores returns the scores of each candidate by feature, from 0 to 1. The weights are fitted to them.
func Scores(in Input, m Model) map[string]map[string]float64 {
	byFeature, ids := newFacts(in, m).evaluate()
	all := map[string]map[string]float64{}

	for _, id := range ids {
		all[id] = map[string]float64{}

		for name, s := range byFeature {
			all[id][name] = s[id].value
		}
	}

	return all
}

// Rank returns the most probable causes first. The result is empty if no fact speaks for any entity.
func Rank(in Input, m Model) []Candidate {
	fs := newFacts(in, m)
	byFeature, ids := fs.evaluate()
	probabilities := posterior(ids, byFeature, m)

	var candidates []Candidate
	for n, id := range ids {
		candidates = append(candidates, Candidate{Entity: id, Probability: probabilities[n], Share: byFeature["graph"][id].value})
	}

	slices.SortStableFunc(candidates, func(a, b Candidate) int { return cmp.Compare(b.Probability, a.Probability) })
	candidates = candidates[:min(len(candidates), maxCandidates)]

	for n := range candidates {
		fs.describe(&candidates[n], byFeature)
	}

	return candidates
}

// posterior returns the probabilities of some entities. In its network, the cause is the parent of one variable for each
// feature, which is observed to be true. A further state of the cause stands for an entity that is no candidate. With a uniform
// prior, the result is the softmax of the weighted scores, which is the model that "make fit" fits.
func posterior(ids []string, byFeature map[string]scores, m Model) []float64 {
	states := len(ids) + 1
	uniform, seen := make([]float64, states), make([]float64, states)

	for n := range uniform {
		uniform[n] = 1 / float64(states)
	}

	for n, id := range ids {
		seen[n] = m.timesSeen(func(entity string, _ knowledge.Kind) bool { return entity == id })
	}

	var network bayesnet.Network

	cause := must(network.Add(nil, [][]float64{bayesnet.Estimate(uniform, priorExamples*float64(states), seen)}))
	observed := bayesnet.Evidence{}

	for _, f := range features {
		weight := Weights()[f.name]

		// Only the ratios of the likelihoods matter, so the highest possible likelihood is 1.
		likelihood := func(score float64) []float64 { return bernoulli(math.Exp(weight*score - max(0, weight))) }

		var table [][]float64
		for _, id := range ids {
			table = append(table, likelihood(byFeature[f.name][id].value))
		}

		table = append(table, likelihood(0))

		observed[must(network.Add([]bayesnet.Variable{cause}, table))] = bernoulli(1)
	}

	return must(network.Posterior(cause, observed))
}

// describe sets the facts, the label and the witnesses of a candidate.
func (fs *facts) describe(c *Candidate, byFeature map[string]scores) {
	importance := map[*fact.Fact]float64{}

	for _, f := range features {
		s := byFeature[f.name][c.Entity]

		for _, used := range s.facts {
			if _, isListed := importance[used]; !isListed {
				c.Facts = append(c.Facts, used)
			}

			importance[used] += max(0, Weights()[f.name]) * min(s.value, cmp.Or(fs.shares[used], 1))
		}
	}

	slices.SortStableFunc(c.Facts, func(a, b *fact.Fact) int { return cmp.Compare(importance[b], importance[a]) })

	c.Label = fs.label(c)
	c.Control = fs.controlOf(c)
	c.OwnSignal = fs.ownSignalOf(c)
}

// controlOf returns a fact that rules out the callers of a candidate, or its dependencies, or nil.
func (fs *facts) controlOf(c *Candidate) *fact.Fact {
	callers := fs.harmedCallers(c.Entity)

	// A timeout or an answer does not show whose fault it is.
	isPlain := len(c.Defining) > 0 && (c.Defining[0].Symptom == fact.CallLatency || fact.IsUnreachable(c.Defining[0].Quote))

	for _, f := range fs.Facts {
		// A slow replica may only share its host with the cause.
		hasHealthyPeer := f.Confined == c.Entity && !f.IsSequential && f.Harm > 0 && !f.BlamesOther() && (f.Version != "" || !f.IsDelay())
		reachesOthers := isPlain && f.Symptom == fact.Working && f.Entity != c.Entity && slices.Contains(callers, f.Caller)

		if f.IsClear() && (hasHealthyPeer || reachesOthers) {
			return f
		}
	}

	return nil
}

// ownSignalOf returns a fact in which a candidate reports its fault itself, or nil.
func (fs *facts) ownSignalOf(c *Candidate) *fact.Fact {
	// The fault of a dependency causes these too.
	passedOn := []fact.Symptom{fact.Lag, fact.Errors, fact.Latency, fact.TrafficUp, fact.PoolWait}

	for _, f := range c.Defining {
		// Missing telemetry has no series, and may have been lost on its way.
		isMeasured := f.Source == fact.Metrics && f.Series != nil && f.Caller == "" && !slices.Contains(passedOn, f.Symptom)

		if f.Entity == c.Entity && (f.Source == fact.State || isMeasured) {
			return f
		}
	}

	// An entity without spans may log the error that its callers report. A wrong statement or password is the fault of the caller.
	for _, f := range c.Facts {
		isOfCaller := fact.IsSchemaError(f.Quote) || fact.IsDenied(f.Quote) || fact.Specificity(f.Quote) < fact.ReasonText
		isOwnLog := f.Source == fact.Logs && f.Entity == c.Entity && f.IsClear() && !f.IsMinor && len(f.Mentions) == 0

		if isOwnLog && !isOfCaller && !fs.Entities[c.Entity].IsTraced && len(fs.harmedCallers(c.Entity)) > 0 {
			return f
		}
	}

	return nil
}

func bernoulli(p float64) []float64 { return []float64{1 - p, p} }

// must unwraps a result of package bayesnet. The networks of this package are trees whose evidence has a positive
// probability, so an error is a programming error.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}

	return value
}
