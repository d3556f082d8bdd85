package rank

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// suspectDeployedNeighbor adds another suspect to a diagnosis whose first cause is n, if its errors began with a deploy
// of a callee or of its only caller. Only traces or old instances show whether that version gives wrong results or sends
// invalid requests, so neither entity is more probable.
func (a *analysis) suspectDeployedNeighbor(d *result.Diagnosis, n *faulttype.Node) {
	isTraced := n.Find(symptom.OwnErrors, symptom.ErrorOrigin) != nil
	if isTraced || n.Type().Kind != knowledge.Errors || !n.Has(symptom.Errors) {
		return
	}

	for _, r := range a.Rollouts {
		neighbor := a.Node(r.Entity)
		if !a.mayHaveFailed(r, n) {
			continue
		}

		for i := range d.Changes {
			if r.Includes(d.Changes[i].Change) {
				d.Changes[i].Assessment = fmt.Sprintf("The errors of %s began with this deploy. No traces show whether it causes them.", n.Name())
			}
		}

		for i := range d.Causes {
			d.Causes[i].Confidence /= 2
		}

		d.Rejected = slices.DeleteFunc(d.Rejected, func(rejected result.Rejection) bool { return rejected.Entity == neighbor.ID })

		c := &d.Causes[0]
		c.OtherSuspect = neighbor.ID
		c.LacksWitness(fmt.Sprintf("Check whether the errors end when the deploy of %s is rolled back.", neighbor.Name()))

		return
	}
}

// mayHaveFailed reports whether a rollout of another entity fits the errors of n, and no control clears it.
func (a *analysis) mayHaveFailed(r *faulttype.Rollout, n *faulttype.Node) bool {
	deployed := a.Node(r.Entity)

	// The old instances of a caller are controls. Those of a callee are none, because a wrong result is no error.
	isOnlyCaller := len(n.Callers) == 1 && n.Callers[0] == deployed
	isSuspect := slices.Contains(n.Callees, deployed) || isOnlyCaller && r.Outcome != baseline.Alike

	// The errors began in the export interval before their onset, and metrics show a new instance one interval late.
	errors := n.Find(symptom.Errors)
	tolerance := faulttype.ChangeDelay + faulttype.Interval(errors.Series)
	atOnset := evidence.Range{Start: errors.Onset.Add(-tolerance), End: errors.Onset.Add(tolerance)}

	return isSuspect && atOnset.Contains(r.Time)
}
