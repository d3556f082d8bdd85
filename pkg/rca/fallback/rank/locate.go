package rank

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxCauses is the number of alternatives that a diagnosis lists.
	maxCauses = 5
	// independentEvidence is what a further fault needs: about that of two clear symptoms.
	independentEvidence = 4
	// independentScore exceeds the deviations that a fault causes in others by sharing a machine.
	independentScore = 100
)

// hypothesis is a candidate as the cause of one fault.
type hypothesis struct {
	*node
	features    result.Features
	probability float64
	// affected lists the candidates whose symptoms the cause explains, sorted by ID. It and explained
	// are set for the first maxCauses of a ranking.
	affected  []*node
	explained findingSet
}

// ranking has the causes of one fault, most probable first. It is not empty.
type ranking []hypothesis

// coverage returns the number of entity IDs in focus that the first cause affects.
func (r ranking) coverage(focus []string) int {
	count := 0
	for _, n := range r[0].affected {
		if slices.Contains(focus, n.ID) {
			count++
		}
	}
	return count
}

// independentFaults finds the main fault and then, repeatedly, the cause of the remaining symptoms.
// It ranks the causes of each fault given the others, so that two faults do not compete.
func (a *analysis) independentFaults() []ranking {
	if len(a.candidates) == 0 {
		return nil
	}

	faults := []ranking{a.locate(nil)}
	if faults[0][0].negligible() {
		return nil
	}

	explained := maps.Clone(faults[0][0].explained)
	for len(faults) < len(a.candidates) {
		next := a.locate(explained)
		if !next[0].independent(explained) && !next[0].disjointFrom(faults) || !next[0].changed() && countUnchanged(faults) >= maxFaults {
			break
		}

		faults = append(faults, next)
		maps.Copy(explained, next[0].explained)
	}

	for i := range len(faults) - 1 {
		others := maps.Clone(explained)
		maps.DeleteFunc(others, func(f *finding, _ bool) bool { return faults[i][0].explained[f] })
		if again := a.locate(others); again[0].node == faults[i][0].node {
			faults[i] = again
		}
	}
	return faults
}

// changed reports whether the fault of n is attributed to its own deploy or configuration change.
func (n *node) changed() bool {
	kind := n.Type().Kind
	return kind == knowledge.BadDeploy || kind == knowledge.BadConfig
}

func countUnchanged(faults []ranking) (count int) {
	for _, r := range faults {
		if !r[0].changed() {
			count++
		}
	}
	return count
}

// negligible reports whether h rests on a small deviation that has no effect on requests.
func (h hypothesis) negligible() bool {
	return h.Mechanism().Kind == knowledge.Unknown && !h.deviatesBy(faulttype.ClearScore) &&
		!slices.ContainsFunc(h.affected, func(n *node) bool { return !n.Lacks(faulttype.ImpactKinds...) })
}

// indistinct reports whether h is improbable and has only deviations that healthy systems also show.
func (h hypothesis) indistinct() bool {
	return h.probability < result.LikelyConfidence && !h.deviatesBy(halfScore)
}

// deviatesBy reports whether a symptom other than traffic reaches a score.
func (n *node) deviatesBy(score float64) bool {
	return slices.ContainsFunc(n.Present(), func(f *finding) bool {
		return f.IsShare() || f.Score >= score && f.Kind != symptom.TrafficUp && f.Kind != symptom.TrafficDown
	})
}

// independent reports whether h is a fault of its own. It requires a bad state, a call graph and spans,
// or traces in which errors originate in h.
func (h hypothesis) independent(explained findingSet) bool {
	if state := h.BadState(); state != nil && !explained[state] {
		return true
	}
	if !h.Connected() && !h.Has(symptom.ErrorOrigin) || h.Mechanism().Kind == knowledge.Unknown {
		return false
	}

	located := slices.ContainsFunc(h.Present(), func(f *finding) bool {
		// Among many simultaneous faults, each has only a small share of the errors.
		afterChange := h.changed() && f.Kind == symptom.OwnErrors && f.Score >= faulttype.ClearScore
		return !explained[f] && (locatesFault(f) && !h.tracesRefute(f) || afterChange)
	})
	rest := h.without(explained)
	local := slices.DeleteFunc(rest.Present(), func(f *finding) bool { return !f.Local() })
	return located && local[0].Evidence()+rest.measureDeviation().total() >= independentEvidence
}

// disjointFrom reports whether metrics show that h and the cause of each fault cannot be victims of
// each other: one is only slow, and the other has many errors at its usual latency.
func (h hypothesis) disjointFrom(faults []ranking) bool {
	separate := func(slow, failing *node) bool {
		onlySlow := slow.Has(symptom.Latency) && slow.Lacks(faulttype.FailureKinds...)
		onlyFailing := failing.Has(symptom.Errors) && failing.Find(symptom.Errors).Score >= independentScore && failing.Lacks(faulttype.SlowKinds...)
		// A caller that retries failed calls is also slow without errors.
		unrelated := slow.exhaustion() >= faulttype.PresentStrength || slow.Connected() && failing.Connected() && !slices.Contains(slow.descendants(), failing)
		return slow.outsideGraph && failing.outsideGraph && onlySlow && onlyFailing && unrelated
	}
	return !slices.ContainsFunc(faults, func(r ranking) bool { return !separate(h.node, r[0].node) && !separate(r[0].node, h.node) })
}

// locatesFault reports whether the finding shows that requests are harmed in its entity.
func locatesFault(f *finding) bool {
	switch f.Kind {
	case symptom.Unanswered:
		return true
	case symptom.CriticalPath, symptom.ErrorOrigin:
		return f.Score >= 1.0/(maxFaults+1)
	case symptom.SelfTime, symptom.Transit, symptom.OwnErrors:
		// A much larger fault can take almost all of the critical path or of the errors.
		return f.Score >= independentScore
	}
	return false
}

// locate ranks the candidates as the cause of the findings that are not yet explained.
func (a *analysis) locate(explained findingSet) ranking {
	network := a.newCauseNetwork(explained)
	features := a.features(explained)
	probabilities := network.posterior(features, a.weights)

	order := make([]int, len(a.candidates))
	for i := range order {
		order[i] = i
	}

	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(probabilities[j], probabilities[i]) })
	var r ranking
	for _, i := range order {
		h := hypothesis{node: a.candidates[i], features: features[i], probability: result.MaxConfidence * probabilities[i], explained: findingSet{}}
		if len(r) < maxCauses {
			for j, role := range network.rolesGiven(i) {
				h.explain(a.candidates[j], role)
			}
		}
		slices.SortFunc(h.affected, compareIDs)
		r = append(r, h)
	}
	return r
}

func (h *hypothesis) explain(n *node, r role) {
	if r == unrelated {
		return
	}

	h.affected = append(h.affected, n)
	for _, f := range n.Findings {
		if r.explains(f) || n.Victim {
			h.explained[f] = true
		}
	}
}

// restrictCandidates removes the candidates on which no entity in focus depends. An entity that is not
// in the call graph may be related to any other.
func (a *analysis) restrictCandidates(focus []string) {
	related := map[*node]bool{}
	for _, id := range focus {
		n := a.byID[id]
		if n == nil || !n.Connected() {
			return
		}

		for _, dependency := range append(n.descendants(), n) {
			related[dependency] = true
		}
	}

	a.candidates = slices.DeleteFunc(a.candidates, func(n *node) bool { return n.Connected() && !related[n] })
}
