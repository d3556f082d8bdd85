package planner

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// confidenceMargin is how far the confidence may fall below a playbook's minimum before a plan that
// a user reviews becomes void. The confidence varies from one analysis to the next.
const confidenceMargin = 0.15

// Preflight returns nil if an approved plan may start now. It ends a plan that is outdated, and
// stores the results of the guards.
func (pl *Planner) Preflight(ctx context.Context, p *remediationv1.Remediation) error {
	p, err := pl.refresh(ctx, p)
	if err != nil {
		return err
	}
	return checkReady(p, plan.Approved)
}

// checkReady returns a PreconditionError unless p has the given state and its guards have passed.
func checkReady(p *remediationv1.Remediation, state remediationv1.RemediationState) error {
	if p.GetState() != state {
		return stateError(p)
	}
	if err := guard.Err(p); err != nil {
		return &PreconditionError{Reason: rpc.ReasonPlanGuardFailed, Message: err.Error()}
	}
	return nil
}

func describeState(p *remediationv1.Remediation) string {
	return strings.ReplaceAll(plan.Name(p.GetState()), "_", " ")
}

func isWaiting(p *remediationv1.Remediation) bool {
	return p.GetState() == plan.Planned || p.GetState() == plan.Approved
}

// refresh checks a waiting plan against the current diagnosis, target and guards, and returns the
// updated plan.
func (pl *Planner) refresh(ctx context.Context, p *remediationv1.Remediation) (*remediationv1.Remediation, error) {
	if !pl.deps.Now().Before(p.GetExpireTime().AsTime()) {
		return pl.end(p, plan.Expired, "the plan did not start within the approval timeout")
	}

	incident, err := pl.incident(ctx, p.GetIncidentId())
	if err != nil {
		return nil, err
	}
	if reason := pl.outdated(p, incident); reason != "" {
		return pl.end(p, plan.Void, reason)
	}

	current, err := pl.checkTargets(ctx, p, incident)
	if action.IsPermanent(err) {
		return pl.end(p, plan.Void, err.Error())
	}
	if err != nil {
		return nil, err
	}

	pl.evaluateGuards(ctx, current, incident)
	if !equalSteps(p, current) || !slices.ContainsFunc(p.GetSteps(), hasTrafficShare) {
		pl.addTrafficShare(ctx, current)
	}

	sameSignalCount := len(p.GetVerification().GetSignals()) == len(current.GetVerification().GetSignals())
	if equalGuards(p, current) && equalSteps(p, current) && sameSignalCount {
		return p, nil
	}
	return pl.storeChecks(current)
}

func equalSteps(p, q *remediationv1.Remediation) bool {
	return slices.EqualFunc(p.GetSteps(), q.GetSteps(), func(a, b *remediationv1.Step) bool { return proto.Equal(a, b) })
}

func equalGuards(p, q *remediationv1.Remediation) bool {
	return slices.EqualFunc(p.GetGuards(), q.GetGuards(), func(a, b *remediationv1.GuardResult) bool { return proto.Equal(a, b) })
}

func hasTrafficShare(s *remediationv1.Step) bool {
	return s.GetBlastRadius() != nil && s.BlastRadius.TrafficShare != nil
}

// outdated returns why p no longer follows from the incident and the playbooks, or "".
func (pl *Planner) outdated(p *remediationv1.Remediation, incident *diagnosisv1.Incident) string {
	if incident.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_OPEN {
		return "the incident has ended"
	}
	if incident.GetMute() != nil {
		return "the incident was muted"
	}

	cause := proto.CloneOf(playbook.CauseOf(incident))
	if !addresses(p, incident, cause) || p.GetSilenceOnly() != (action.Request{Incident: incident, Cause: cause}).SilenceOnly() {
		return "the diagnosis has changed"
	}
	if reason := obstacle(p, incident); reason != "" {
		return reason
	}

	switch {
	case p.GetMode() == remediationv1.Mode_MODE_AUTOMATIC:
	case p.GetEdit() != "":
		cause.Confidence = max(cause.Confidence, p.GetConfidence())
		cause.Tied = false
	default:
		cause.Confidence = max(cause.Confidence, min(p.GetConfidence(), cause.Confidence+confidenceMargin))
	}

	for _, m := range pl.deps.Playbooks().Explain(p.GetTenant(), incident, cause) {
		switch {
		case m.Name != p.GetPlaybook():
			continue
		case !m.Matched || m.Err != nil:
			return "the playbook no longer matches the incident: " + m.Reason
		case m.Digest != p.GetPlaybookDigest():
			return "the playbook was edited"
		}

		// A user's approval remains valid if the plan could now start without it.
		mode, _ := pl.mode(p, m.Mode, incident)
		keepsApproval := mode == remediationv1.Mode_MODE_AUTOMATIC && p.GetState() == plan.Approved
		if mode == p.GetMode() || keepsApproval {
			return ""
		}
		return "the verdict, the target or the playbook now requires a different mode"
	}
	return "the playbook was removed"
}

// addresses reports whether p was planned for c, which is a cause of incident.
func addresses(p *remediationv1.Remediation, incident *diagnosisv1.Incident, c *diagnosisv1.Cause) bool {
	if p.GetEdit() != "" {
		return p.GetEdit() == editID(incident, c)
	}

	// The dry run of these steps would now refuse them.
	if hasStep(p, remediationv1.ActionKind_ACTION_KIND_RESTART) && playbook.RestartObstacle(incident, c) != "" {
		return false
	}
	if hasStep(p, remediationv1.ActionKind_ACTION_KIND_SCALE) && c.GetProblem() != "" {
		return false
	}

	sameFault := p.GetCauseKind() == c.GetKind() && p.GetFaultType() == c.GetFaultType()
	sameLocation := p.GetServiceId() == c.GetServiceId() && p.GetVersion() == c.GetVersion() && p.GetNode() == c.GetNode()
	if !sameFault || !sameLocation {
		return false
	}
	return slices.Equal(p.GetInstances(), slices.Sorted(slices.Values(c.GetInstances())))
}

// checkTargets returns a copy of p with the current blast radius of each step.
func (pl *Planner) checkTargets(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) (*remediationv1.Remediation, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	if err := pl.checkWebhookTarget(ctx, p, incident); err != nil {
		return nil, err
	}

	current := proto.CloneOf(p)
	for i, step := range current.GetSteps() {
		radius, err := pl.deps.Actions[step.GetKind()].Check(ctx, action.Call{Plan: p, Index: i})
		if err != nil {
			return nil, fmt.Errorf("step %d: %w", i+1, err)
		}
		if radius != nil {
			if step.BlastRadius != nil {
				radius.TrafficShare = step.BlastRadius.TrafficShare
			}

			radius.OtherReplicas = step.GetBlastRadius().GetOtherReplicas()
			step.BlastRadius = radius
		}
	}
	return current, nil
}

// evaluateGuards sets the guard results and the signals of p. If the signals are unavailable, only
// the time of the latest symptom determines whether the evidence is fresh.
func (pl *Planner) evaluateGuards(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) {
	recovered := false
	if v := p.GetVerification(); v != nil {
		ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
		defer cancel()

		out, err := pl.deps.Diagnosis.CheckRecovery(ctx, &diagnosisv1.CheckRecoveryRequest{IncidentId: incident.GetId(), StableFor: v.GetStableFor()})
		if err == nil {
			v.Signals, recovered = out.GetSignals(), out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_RECOVERED
		}
	}

	in := pl.guardInput(p, incident)
	in.Recovered = recovered

	if pl.deps.CheckSenders != nil {
		ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
		defer cancel()

		in.SendersErr = pl.deps.CheckSenders(ctx)
	}

	p.Guards = guard.Evaluate(in)
}

func (pl *Planner) guardInput(p *remediationv1.Remediation, incident *diagnosisv1.Incident) guard.Input {
	return guard.Input{
		Limits: pl.cfg.Limits, Now: pl.deps.Now(), Plan: p, History: pl.deps.Store.Plans(p.GetTenant()),
		LastSymptom: incident.GetLastTime().AsTime(), Stopped: pl.deps.Store.StopSwitch().GetStopped(),
		AllowsNamespace: pl.deps.AllowsNamespace,
	}
}
