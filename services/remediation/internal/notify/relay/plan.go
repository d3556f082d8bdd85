package relay

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/security/redact"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// maxWarnings limits the size of a notification. A step can have a warning for each pod.
const maxWarnings = 5

func summarizePlan(p *remediationv1.Remediation) event.Plan {
	out := event.Plan{
		ID: p.GetId(), Title: clipMessage(p.GetTitle()), State: plan.Name(p.GetState()),
		Reason: clipMessage(p.GetReason()), Hash: p.GetPlanHash(), ExpireTime: p.GetExpireTime().AsTime(), Undone: isUndone(p),
	}
	for _, step := range p.GetSteps() {
		for _, warning := range step.GetWarnings() {
			if len(out.Warnings) < maxWarnings {
				out.Warnings = append(out.Warnings, clipMessage(warning))
			}
		}
	}
	return out
}

// isUndone reports whether p has undone a step, and no step may still be applied.
func isUndone(p *remediationv1.Remediation) (undone bool) {
	for _, step := range p.GetSteps() {
		switch step.GetState() {
		case remediationv1.StepState_STEP_STATE_UNDONE:
			undone = true
		case remediationv1.StepState_STEP_STATE_PENDING:
		default:
			return false
		}
	}
	return undone
}

// summarizeFix returns Incident.Fix, given the plans of the incident, oldest first. It omits those that had started
// when a remediation was undone, if undoTime is set.
func summarizeFix(plans []*remediationv1.Remediation, undoTime time.Time) event.Plan {
	for _, p := range slices.Backward(plans) {
		if p.GetVerification() == nil { // it only collects evidence
			continue
		}
		if p.GetStartTime() != nil && p.GetStartTime().AsTime().Before(undoTime) {
			continue
		}

		switch p.GetState() {
		case plan.Planned:
			if p.GetMode() == remediationv1.Mode_MODE_APPROVAL {
				return summarizePlan(p)
			}
		case plan.Approved, plan.Executing, plan.Verifying, plan.Recovered:
			return summarizePlan(p)
		default:
		}
	}
	return event.Plan{}
}

// refusalOf returns Incident.Refusal, given the plans of the incident, oldest first.
func refusalOf(plans []*remediationv1.Remediation) string {
	for _, p := range slices.Backward(plans) {
		switch {
		case p.GetVerification() == nil: // it only collects evidence
		case p.GetState() == plan.Refused:
			return clipMessage(strings.TrimPrefix(p.GetReason(), action.ErrRefused.Error()+": "))
		default:
			return ""
		}
	}
	return ""
}

// clipMessage masks the text of a stored plan first, because a part of a credential may not be recognized.
func clipMessage(s string) string { return event.Clip(redact.Message(s)) }

func (t *Transition) updatePlans(r *record, plans []*remediationv1.Remediation) {
	for _, p := range plans {
		for _, c := range classifyPlan(p) {
			if r.lacks(p, c.kind) {
				r.PlanEvents = append(slices.Clip(r.PlanEvents), planEventKey(p, c.kind))
				t.emit(c.kind, r.Incident, summarizePlan(p))
			}
		}
	}
}

// lacks reports whether receivers need an event that a plan has reached.
func (r record) lacks(p *remediationv1.Remediation, kind event.Type) bool {
	isReported := func(kind event.Type) bool { return slices.Contains(r.PlanEvents, planEventKey(p, kind)) }

	switch {
	case isReported(kind):
		return false
	case kind == event.ApprovalRequired:
		return r.Incident.IsOpen()
	case kind == event.PlanVoided: // after a resolution, nobody expects to approve the plan
		return r.Incident.IsOpen() && isReported(event.ApprovalRequired)
	default:
		return true
	}
}

func planEventKey(p *remediationv1.Remediation, kind event.Type) string {
	return p.GetId() + " " + string(kind)
}

// planEvent is an event that a plan has reached, with the name of its alert while that is firing.
type planEvent struct {
	kind  event.Type
	alert string
}

// classifyPlan returns the events that the state of a plan implies, in order.
func classifyPlan(p *remediationv1.Remediation) (events []planEvent) {
	// Plans without a verification only collect evidence.
	if p.GetMode() == remediationv1.Mode_MODE_AUTOMATIC && p.GetVerification() != nil && p.GetStartTime() != nil {
		started := planEvent{kind: event.PlanStarted}
		if !plan.IsFinal(p.GetState()) {
			started.alert = "TriflowPlanRunning"
		}

		events = append(events, started)
	}
	if p.GetVerification().GetWorsened() {
		events = append(events, planEvent{event.PlanWorsened, "TriflowPlanWorsened"})
	}

	switch p.GetState() {
	case plan.Planned:
		if p.GetMode() == remediationv1.Mode_MODE_APPROVAL {
			events = append(events, planEvent{event.ApprovalRequired, "TriflowApprovalRequired"})
		}
	case plan.Void, plan.Expired:
		events = append(events, planEvent{kind: event.PlanVoided})
	case plan.Recovered, plan.Completed:
		events = append(events, planEvent{kind: event.PlanFinished})
	case plan.Failed, plan.NotRecovered, plan.Inconclusive:
		events = append(events, planEvent{event.PlanFinished, "TriflowPlanUnsuccessful"})
	}
	return events
}
