package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// After immediateReplans void plans for one incident and playbook, the next plan is delayed
// exponentially, up to 64 times replanDelay.
const (
	immediateReplans = 2
	replanDelay      = 5 * time.Second
)

// skipError explains why a playbook gives no plan and the next one is tried.
type skipError struct{ error }

// Reconcile checks the waiting plans of an incident and creates a plan if no fix is unfinished. If
// that is not possible, it returns the reason. Calls for one incident must not overlap.
func (pl *Planner) Reconcile(ctx context.Context, incidentID string) (reason string, err error) {
	name := tenant.FromContext(ctx)
	var errs []error
	for _, p := range pl.incidentPlans(name, incidentID) {
		if isWaiting(p) {
			p, err := pl.refresh(ctx, p)
			if err == nil {
				err = pl.approveAutomatic(p)
			}
			if !isPreconditionError(err) { // the plan was decided concurrently
				errs = append(errs, err)
			}
		}
	}

	plans := pl.incidentPlans(name, incidentID)
	if !hasUnfinishedFix(plans) {
		reason, err = pl.propose(ctx, incidentID, plans)
	}
	return reason, errors.Join(append(errs, err)...)
}

func hasUnfinishedFix(plans []*remediationv1.Remediation) bool {
	for _, p := range plans {
		if guard.IsFix(p) && !plan.IsFinal(p.GetState()) {
			return true
		}
	}
	return false
}

// incidentPlans returns the plans of an incident, latest first.
func (pl *Planner) incidentPlans(tenant, incidentID string) (plans []*remediationv1.Remediation) {
	for _, p := range pl.deps.Store.Plans(tenant) {
		if p.GetIncidentId() == incidentID {
			plans = append(plans, p)
		}
	}
	return plans
}

// propose tries the matching playbooks in order until one gives a fix.
func (pl *Planner) propose(ctx context.Context, incidentID string, plans []*remediationv1.Remediation) (string, error) {
	incident, err := pl.incident(ctx, incidentID)
	if err != nil {
		return "", err
	}
	if reason := pl.ineligible(incident, plans); reason != "" {
		return reason, nil
	}
	var reasons []string
	isStated := map[string]bool{} // several playbooks can have one reason
	fixMatched := false
	for _, m := range pl.deps.Playbooks().Match(tenant.FromContext(ctx), incident, playbook.CauseOf(incident)) {
		p := pl.draft(tenant.FromContext(ctx), incident, m)
		fixMatched = fixMatched || guard.IsFix(p)
		if t := replanTime(p, plans); pl.deps.Now().Before(t) {
			reasons = append(reasons, fmt.Sprintf("earlier plans of playbook %s became void, so the next is delayed until %s", p.GetPlaybook(), t.Format(time.RFC3339)))
			if guard.IsFix(p) {
				break
			}
			continue
		}

		switch err := pl.try(ctx, p, incident, m); {
		case err == nil && guard.IsFix(p):
			return "", nil
		case err == nil:
		case errors.Is(err, action.ErrAwaitingEvidence):
			// A later playbook could undo the same change, for example with a webhook.
			return err.Error(), nil
		case errors.As(err, &skipError{}) && !guard.IsFix(p) && m.Err == nil:
			// A playbook that only collects evidence does not explain why there is no fix.
		case errors.As(err, &skipError{}) || !guard.IsFix(p):
			if reason := skipReason(err); !isStated[reason] {
				isStated[reason] = true
				reasons = append(reasons, "playbook "+p.GetPlaybook()+" "+reason)
			}
		default:
			return "", fmt.Errorf("playbook %s: %w", p.GetPlaybook(), err)
		}
	}
	if !fixMatched {
		reasons = slices.Insert(reasons, 0, "no playbook has a fix for this cause")
	}
	return strings.Join(reasons, "; "), nil
}

// skipReason describes why a matching playbook gave no plan.
func skipReason(err error) string {
	if _, detail, ok := strings.Cut(err.Error(), action.ErrNotApplicable.Error()+": "); ok {
		return "does not apply, because " + detail
	}
	if _, detail, ok := strings.Cut(err.Error(), action.ErrRefused.Error()+": "); ok {
		return "was refused, because " + detail
	}
	return fmt.Sprintf("was skipped (%v)", err)
}

// ineligible returns why an incident gets no new plan from any playbook, or "".
func (pl *Planner) ineligible(incident *diagnosisv1.Incident, plans []*remediationv1.Remediation) string {
	switch {
	case incident.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_OPEN:
		return "the incident has ended"
	case incident.GetMute() != nil:
		return "the incident is muted until " + incident.GetMute().GetEndTime().AsTime().Format(time.RFC3339)
	case incident.GetDowngrade() != nil:
		return "an identical incident was marked as a false alarm"
	case pl.deps.Store.AwaitsRestore():
		return "remediation is stopped until a backup is restored or it is resumed"
	case !incident.GetLive():
		return "the incident is historical, because it was found in old telemetry"
	case incident.GetChronic():
		return "the operation has failed since it was first seen, so there is no healthy state to restore"
	case playbook.CauseOf(incident) == nil:
		return "the incident has no diagnosed cause"
	}

	last := incident.GetLastTime().AsTime()
	for _, p := range plans {
		applied := p.GetState() == plan.Recovered || p.GetState() == plan.Inconclusive
		if applied && !last.After(p.GetUpdateTime().AsTime()) {
			return fmt.Sprintf("the analysis has found no symptoms since plan %s ended", p.GetId())
		}
	}
	if err := (guard.Input{Limits: pl.cfg.Limits, Now: pl.deps.Now(), LastSymptom: last}).CheckEvidence(); err != nil {
		return err.Error()
	}
	return ""
}

// replanTime returns the earliest time at which next may replace the void plans of its playbook.
func replanTime(next *remediationv1.Remediation, plans []*remediationv1.Remediation) time.Time {
	var void []*remediationv1.Remediation
	for _, p := range plans {
		if p.GetPlaybook() == next.GetPlaybook() && p.GetState() == plan.Void {
			void = append(void, p)
		}
	}

	if len(void) <= immediateReplans {
		return time.Time{}
	}
	return void[0].GetUpdateTime().AsTime().Add(replanDelay << min(len(void)-immediateReplans-1, 6))
}

// mode returns the mode of p after its dry run, and the reason if it differs from the configured one.
func (pl *Planner) mode(p *remediationv1.Remediation, configured remediationv1.Mode, incident *diagnosisv1.Incident) (remediationv1.Mode, string) {
	reason := approvalReason(p)
	switch causes := incident.GetCauses(); {
	case configured != remediationv1.Mode_MODE_AUTOMATIC:
		return configured, ""
	case reason != "":
	case guard.Input{Limits: pl.cfg.Limits, Plan: p}.CheckHealthyShare() != nil:
		// Unlike the other guards, this one may never pass, as with a single replica.
		reason = "too few replicas would remain ready"
	case len(causes) == 0 || !addresses(p, incident, causes[0]):
		reason = "a user corrected the cause"
	case causes[0].GetTied():
		reason = "the cause is tied with another"
	case incident.GetVerdict() != diagnosisv1.Verdict_VERDICT_CONFIRMED:
		reason = "the verdict is not confirmed"
	case pl.outcomes(p.GetTenant(), p.GetPlaybook()).GetDemoted():
		reason = "the playbook's last run was unsuccessful"
	case guard.IsFix(p) && pl.hasAttemptedOtherFix(p):
		reason = "another fix for this incident has run or was rejected"
	default:
		return configured, ""
	}
	return remediationv1.Mode_MODE_APPROVAL, "approval is required because " + reason
}

// approvalReason returns why a step of p requires approval, or "".
func approvalReason(p *remediationv1.Remediation) string {
	for _, s := range p.GetSteps() {
		if s.GetManagedBy() != "" {
			return "the workload is managed by " + s.GetManagedBy()
		}
		if s.GetApprovalReason() != "" {
			return s.GetApprovalReason()
		}
	}
	return ""
}

// hasAttemptedOtherFix reports whether another fix for the incident of p has started or was rejected.
func (pl *Planner) hasAttemptedOtherFix(p *remediationv1.Remediation) bool {
	for _, other := range pl.incidentPlans(p.GetTenant(), p.GetIncidentId()) {
		if other.GetId() == p.GetId() || !guard.IsFix(other) {
			continue
		}
		if other.GetStartTime() != nil || other.GetState() == plan.Rejected {
			return true
		}
	}
	return false
}
