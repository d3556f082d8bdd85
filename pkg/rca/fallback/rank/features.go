package rank

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// backgroundHarm is the evidence of harm that a healthy system shows. It keeps the shares of a
	// slight deviation small.
	backgroundHarm = 1
	// halfScore is the deviation at which a symptom has half of its full value: three times the noise.
	halfScore = 10
	// onsetTolerance is the time in which a fault spreads, in addition to the sampling interval.
	onsetTolerance = 20 * time.Second
)

// systemDeviation summarizes the deviations of all candidates.
type systemDeviation struct {
	slow, failing float64
	// highest has the largest value of each quantity.
	highest deviation
	// mostTime and mostFailures are the largest added time and the most failures per second.
	mostTime, mostFailures float64
	// fastest is the lowest usual latency among the entities with most of the failures.
	fastest float64
}

func summarize(deviations map[*node]deviation, order []*node) (s systemDeviation) {
	for _, n := range order {
		s.highest.rate = max(s.highest.rate, deviations[n].rate)
	}

	for _, n := range order {
		h := deviations[n]
		s.slow += h.slow
		s.failing += h.failing
		s.highest.delay = max(s.highest.delay, h.delay)
		s.highest.slowdown = max(s.highest.slowdown, h.slowdown)
		s.highest.failures = max(s.highest.failures, h.failures)
		s.mostTime = max(s.mostTime, h.delay*s.traffic(h))
		s.mostFailures = max(s.mostFailures, h.failures*s.traffic(h))
	}

	for _, n := range order {
		if h := deviations[n]; h.failures > 0 && h.usual > 0 && share(h.failures*s.traffic(h), s.mostFailures) == 1 {
			s.fastest = min(cmp.Or(s.fastest, h.usual), h.usual)
		}
	}
	return s
}

// traffic returns the request rate of h relative to the highest, or 1 if it is unknown.
func (s systemDeviation) traffic(h deviation) float64 {
	if h.rate <= 0 {
		return 1
	}
	return h.rate / s.highest.rate
}

// features returns the evidence for each candidate, without the findings that other faults explain.
func (a *analysis) features(explained findingSet) []result.Features {
	remaining, deviations := map[*node]*node{}, map[*node]deviation{}
	for _, n := range a.candidates {
		remaining[n] = n.without(explained)
		deviations[n] = remaining[n].measureDeviation()
	}

	system := summarize(deviations, a.candidates)
	total := system.slow + system.failing + backgroundHarm
	all := make([]result.Features, len(a.candidates))
	for i, cause := range a.candidates {
		f := result.Features{}
		all[i] = f
		if len(remaining[cause].Findings) == 0 {
			f[Unharmed] = -1 // it is the cause of another fault
			continue
		}

		for _, n := range a.candidates {
			role, p := roleOf(n, cause)
			f[ExplainedHarm] += p * deviations[n].total() / total
			// A cause also has the evidence of the entities in which it induces symptoms.
			if role != dependent {
				raise(f, OwnHarm, (1-n.inherited)*deviations[n].total()/(deviations[n].total()+backgroundHarm))
				addSymptoms(f, remaining[n], role, system)
			}
		}
		// Some resource always deviates in a large system, so it counts only with the harm that it explains.
		f[Resources] *= f[ExplainedHarm] + backgroundHarm/total
		if cause.outsideGraph {
			compareDeviation(f, cause, deviations[cause], system)
		}
		if cause.Lacks(faulttype.ImpactKinds...) && !cause.Has(symptom.CodePath, symptom.LostContext, symptom.ErrorLogs) && !cause.HasWorseVersion() && cause.BadState() == nil {
			f[Unharmed] = (backgroundHarm/total - 1) * (1 - cause.exhaustion())
		}
		if a.traced {
			f[Unlocated] = remaining[cause].localFault() - 1
		}
		if a.beganLate(remaining[cause]) {
			f[Late] = -1
		}
	}
	return all
}

func raise(f result.Features, feature result.Feature, value float64) {
	f[feature] = max(f[feature], value)
}

// compareDeviation sets the features that show how far from the origin of the harm an entity is.
func compareDeviation(f result.Features, n *node, h deviation, s systemDeviation) {
	weight := (1 - n.exhaustion()) / (h.total() + backgroundHarm)
	f[Slowdown] = weight * h.slow * shortfall(h.slowdown, s.highest.slowdown)
	f[AddedTime] = weight * h.slow * shortfall(share(h.delay*s.traffic(h), s.mostTime), 1) // queueing in a caller adds time
	f[FailureRatio] = weight * h.failing * shortfall(h.failures, s.highest.failures)
	f[Failures] = weight * h.failing * shortfall(h.failures*s.traffic(h), s.mostFailures)
	f[Depth] = weight * h.failing * shortfall(s.fastest, max(h.usual, s.fastest))
}

// shortfall returns the decimal logarithm of a quantity relative to its largest value, or 0 if it is
// unknown. Differences beyond a factor of 100 say no more.
func shortfall(value, largest float64) float64 {
	const lowest = -2
	if value <= 0 {
		return 0
	}
	return max(lowest, math.Log10(value/largest))
}

// addSymptoms adds the findings that n is expected to have in its role. Delays and errors count in
// proportion to their part in the harm.
func addSymptoms(f result.Features, n *node, r role, s systemDeviation) {
	for _, found := range n.Findings {
		feature, value := featureOf(found.Definition), valueOf(found)
		if feature == "" || !r.explains(found) || n.Victim || n.tracesRefute(found) {
			continue
		}

		switch feature {
		case OwnTime:
			value *= share(s.slow, s.failing) * share(found.AddedSeconds(), s.highest.delay)
		case CodePath:
			for _, callee := range n.callees {
				value *= 1 - valueOf(callee.Find(symptom.ErrorOrigin)) // a failed call changes the path
			}
		case CriticalPath:
			value *= share(s.slow, s.failing)
		case OwnErrors, ErrorOrigin:
			value *= share(s.failing, s.slow)
		}
		// Messages and waits are passed on to callers.
		if found.InducedBy(knowledge.EffectDependency) || feature == Pattern && !n.Has(symptom.ErrorOrigin, symptom.Silence) {
			value *= 1 - n.inherited
		}
		raise(f, feature, value)
	}
}

// valueOf returns the weight of the finding, reduced for doubt and for a small size. It is bounded, so
// that a deviation from an almost constant baseline does not outweigh other evidence. It is 0 for nil.
func valueOf(f *finding) float64 {
	if f == nil {
		return 0
	}

	size := f.Score / (f.Score + halfScore)
	switch {
	case f.IsShare():
		size = min(1, f.Score)
	case f.Effect > 0 && slices.Contains(faulttype.ResourceKinds, f.Kind):
		size = f.Effect * f.Effect / (f.Effect*f.Effect + 1)
	}
	return f.Definition.Weight * f.Strength * size
}

// tracesRefute reports whether f is a local delay of n that the critical paths of traces do not show. A
// few outliers move means and upper quantiles, and a large system always has some.
func (n *node) tracesRefute(f *finding) bool {
	return (f.Kind == symptom.SelfTime || f.Kind == symptom.Transit) && n.Lacks(symptom.CriticalPath)
}

// beganLate reports whether the strongest local symptom of n with a known onset followed the fault.
// Sampled traces are too sparse to show an onset.
func (a *analysis) beganLate(n *node) bool {
	for _, f := range n.Present() {
		if f.Local() && f.Onset != 0 && f.Series != nil {
			return f.Onset.Sub(a.Window.Fault.Start) > onsetTolerance+faulttype.Interval(f.Series)
		}
	}
	return false
}
