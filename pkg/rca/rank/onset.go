package rank

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// onsetTolerance is the uncertainty of an onset, in addition to the sampling interval.
	onsetTolerance = 20 * time.Second
	// latePrior is the prior weight of an entity whose own symptoms began after the fault.
	latePrior = 0.02
)

// firstOwnErrors returns the unexplained errors with which the fault began, if both series and traces
// locate them in one entity, or nil. Unlike delays, errors have a distinct onset.
func (a *analysis) firstOwnErrors(explained findingSet) *finding {
	for _, n := range a.candidates {
		f := n.find(symptom.OwnErrors)
		if f.present() && !explained[f] && f.Score >= clearScore && n.has(symptom.ErrorOrigin) &&
			f.Onset != 0 && f.Onset.Sub(a.window.Fault.Start) <= onsetTolerance {
			return f
		}
	}
	return nil
}

// onsetPrior keeps a later, larger fault from displacing the cause of first, which may be nil. The
// strongest local symptom with a known onset dates the fault of n.
func (n *node) onsetPrior(first *finding) float64 {
	if first == nil || first.Entity == n.ID {
		return 1
	}
	for _, f := range n.present() {
		if !f.local() || f.Onset == 0 {
			continue
		}
		if f.Onset.Sub(first.Onset) > onsetTolerance+interval(f.Series) {
			return latePrior
		}
		break
	}
	return 1
}
