package planner

import (
	"time"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// Playbooks returns the active playbooks with the outcomes of the tenant's stored plans.
func (pl *Planner) Playbooks(tenant string) []*remediationv1.Playbook {
	var all []*remediationv1.Playbook
	for _, b := range pl.deps.Playbooks().Playbooks() {
		out := pl.outcomes(tenant, b.Name)
		out.Description, out.Mode = b.Description, b.Mode
		out.Demoted = out.Demoted && b.Mode == remediationv1.Mode_MODE_AUTOMATIC
		all = append(all, out)
	}
	return all
}

// outcomes counts the runs of a playbook. It sets Demoted regardless of the mode.
func (pl *Planner) outcomes(tenant, name string) *remediationv1.Playbook {
	out := &remediationv1.Playbook{Name: name}
	var latest time.Time
	for _, p := range pl.deps.Store.Plans(tenant) {
		if p.GetPlaybook() != name {
			continue
		}

		switch p.GetState() {
		case plan.Recovered:
			out.Recovered++
		case plan.NotRecovered:
			out.NotRecovered++
		case plan.Failed:
			out.Failed++
		case plan.Inconclusive:
			out.Inconclusive++
		}

		conclusive := guard.Unsuccessful(p) || p.GetState() == plan.Recovered || p.GetState() == plan.Completed
		if t := p.GetUpdateTime().AsTime(); conclusive && t.After(latest) {
			latest, out.Demoted = t, guard.Unsuccessful(p)
		}
	}
	if n := out.Recovered + out.NotRecovered + out.Failed; n > 0 {
		out.SuccessRate = new(float64(out.Recovered) / float64(n))
	}
	return out
}
