package rank

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxCandidates bounds the entities in the network, which makes the cost of inference
	// independent of the size of the system.
	maxCandidates = 48
	// minStrength is the strength below which a symptom does not make an entity a candidate.
	minStrength = 0.2
	// noiseScore is the deviation score that healthy series reach.
	noiseScore = 3.0
	// clearScore is the score of a clear symptom that has no magnitude, such as a deploy.
	clearScore = 30.0
	// maxScore bounds the evidence of a series whose baseline is almost constant.
	maxScore = 1e5
	// redundancy discounts each further symptom of an entity, because they are not independent.
	redundancy = 0.5
	// majorShare is the part of an increase from which a component is a main reason for it.
	majorShare = 0.4
)

// size returns the negative log probability of the deviation in a healthy entity. Telemetry has
// heavy tails, so that probability is taken to fall in proportion to the score.
func (a *analysis) size(o *symptom.Observation) float64 {
	clearSize := math.Log1p(clearScore / noiseScore)
	if o.Kind == symptom.CriticalPath || o.Kind == symptom.ErrorOrigin {
		return clearSize * min(o.Score, 1)
	}
	size := math.Log1p(min(o.Score, maxScore) / noiseScore)
	return max(0, clearSize+a.Weights[Deviation]*(size-clearSize))
}

// addedSeconds returns the increase of a duration, or 0 if the observation is not of a duration.
// Durations without a unit are assumed to have the same one.
func addedSeconds(o *symptom.Observation) float64 {
	if o.Unit != "s" && o.Unit != "" || o.Kind == symptom.Lag {
		return 0
	}
	return max(0, o.During-o.Before)
}

// addedSeconds returns the largest increase among the present symptoms of the given kinds.
func (n *node) addedSeconds(kinds ...symptom.Kind) float64 {
	added := 0.0
	for _, kind := range kinds {
		if f := n.find(kind); f.present() {
			added = max(added, addedSeconds(&f.Observation))
		}
	}
	return added
}

// share returns 1 if part is a main reason for whole or if either is unknown, and less otherwise.
func share(part, whole float64) float64 {
	if part <= 0 || whole <= 0 {
		return 1
	}
	return min(1, part/whole/majorShare)
}

// discountSideEffects weakens symptoms that are significant but cannot account for the fault, such as
// 2 ms of additional self time in requests that became 2 s slower.
func (a *analysis) discountSideEffects(n *node) {
	total := n.addedSeconds(symptom.Latency, symptom.SelfTime, symptom.Transit)
	if n.lacks(symptom.Latency) {
		total = max(total, n.addedSeconds(symptom.CallLatency))
	}
	if path := n.find(symptom.CriticalPath); path.present() && path.Score >= majorShare && path.During > 0 {
		// A request with many calls multiplies the delay of each.
		total = min(total, addedSeconds(&path.Observation))
	}
	if n.failsWithoutTimeouts() {
		n.dismiss(symptom.SelfTime, symptom.Transit, symptom.CriticalPath)
	}
	resource := n.find(resourceKinds...).evidence()
	for _, f := range n.findings {
		switch f.Kind {
		case symptom.SelfTime, symptom.Transit, symptom.PoolWait:
			f.Strength *= share(addedSeconds(&f.Observation), total)
		case symptom.CPU, symptom.Memory, symptom.Disk, symptom.Network:
			f.Strength *= share(math.Exp(f.evidence()), math.Exp(resource))
			if self := n.find(symptom.SelfTime); self.present() {
				// Slow requests overlap more, which by itself raises resource usage a little.
				f.Strength *= share(f.Score, min(self.Score, clearScore))
			}
		case symptom.Silence:
			if n.idle(f) {
				f.Strength = 0
			}
		}
	}
}

// failsWithoutTimeouts reports whether n mainly has errors of its own, and a delay that is too short to
// cause them, such as that of exception handling or of a new process.
func (n *node) failsWithoutTimeouts() bool {
	const minTimeoutSeconds = 0.05
	errors, delay := n.find(symptom.OwnErrors), n.find(symptom.SelfTime, symptom.Transit)
	return errors.present() && delay.present() && errors.evidence() > delay.evidence() &&
		n.addedSeconds(symptom.SelfTime, symptom.Transit) < minTimeoutSeconds
}

// idle reports whether an entity is silent because its failing callers no longer call it.
func (n *node) idle(silence *finding) bool {
	if silence.Series != nil && silence.Series.Source == evidence.Metrics || n.has(calleeKinds...) {
		return false
	}
	disrupted := func(caller *node) bool {
		return caller.has(symptom.TrafficDown, symptom.Silence, symptom.CodePath, symptom.PoolWait)
	}
	failing := func(caller *node) bool { return caller.has(failureKinds...) }
	return slices.ContainsFunc(n.callers, func(caller *node) bool {
		// If failures start at the direct caller, the silent entity may be their reason.
		return disrupted(caller) || !failing(caller) && slices.ContainsFunc(caller.callers, failing)
	})
}

// weigh sets the surprise of each finding. Local and propagated symptoms are discounted separately,
// so that a victim's large latency does not hide a fault of its own.
func (n *node) weigh() {
	slices.SortFunc(n.findings, compareFindings)
	discount := map[bool]float64{true: 1, false: 1}
	for _, f := range n.findings {
		f.surprise = f.evidence() * discount[f.local()]
		if f.surprise > 0 {
			discount[f.local()] *= redundancy
		}
	}
}

// surprise returns the total surprise of the findings that include accepts.
func (n *node) surprise(include func(*finding) bool) float64 {
	total := 0.0
	for _, f := range n.findings {
		if include(f) {
			total += f.surprise
		}
	}
	return total
}

// selectCandidates chooses the entities with the most evidence of a fault of their own.
func (a *analysis) selectCandidates() {
	priority := map[*node]float64{}
	for _, n := range a.nodes {
		n.weigh()
		if !slices.ContainsFunc(n.findings, func(f *finding) bool { return f.Strength >= minStrength && f.surprise > 0 }) {
			continue
		}
		victim := 0.0
		for _, callee := range n.callees {
			victim = max(victim, propagation(callee, n))
		}
		propagated := n.surprise(func(f *finding) bool { return !f.local() })
		priority[n] = n.surprise((*finding).local) + propagated*(1-victim*maxPropagation)
		a.candidates = append(a.candidates, n)
	}
	slices.SortStableFunc(a.candidates, func(x, y *node) int { return cmp.Compare(priority[y], priority[x]) })
	a.candidates = a.candidates[:min(len(a.candidates), maxCandidates)]
}
