package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// draft returns the plan that m describes, before its dry run.
func (pl *Planner) draft(tenant string, incident *diagnosisv1.Incident, m playbook.Match) *remediationv1.Remediation {
	c := playbook.CauseOf(incident)
	now := pl.deps.Now()
	timeout := cmp.Or(pl.cfg.ApprovalTimeout, approvalTimeout)
	p := &remediationv1.Remediation{
		Id: id.New(now, pl.deps.Rand()), Tenant: tenant, IncidentId: incident.GetId(), Playbook: m.Name, PlaybookDigest: m.Digest, State: plan.Planned,
		Service: c.GetService(), ServiceId: c.GetServiceId(), CauseKind: c.GetKind(), FaultType: c.GetFaultType(), Confidence: c.GetConfidence(),
		Version: c.GetVersion(), Instances: slices.Sorted(slices.Values(c.GetInstances())), Node: c.GetNode(),
		SilenceOnly: action.Request{Incident: incident, Cause: c}.SilenceOnly(),
		Mode:        m.Mode, Steps: m.Steps, Verification: m.Verification,
		CreateTime: timestamppb.New(now), ExpireTime: timestamppb.New(now.Add(timeout)),
	}

	if hasStep(p, remediationv1.ActionKind_ACTION_KIND_REVERT) {
		p.Edit = editID(incident, c)
	}
	return p
}

func hasStep(p *remediationv1.Remediation, kind remediationv1.ActionKind) bool {
	return slices.ContainsFunc(p.GetSteps(), func(s *remediationv1.Step) bool { return s.GetKind() == kind })
}

// editID identifies the edit that is implicated in a cause. It is empty if there is none.
func editID(incident *diagnosisv1.Incident, c *diagnosisv1.Cause) string {
	e := playbook.EditOf(incident, c)
	if e == nil {
		return ""
	}

	o := e.GetObject()
	return fmt.Sprintf("%s %s/%s at %s", o.GetKind(), o.GetNamespace(), o.GetName(), e.GetTime().AsTime().Format(time.RFC3339Nano))
}

// checkOffered returns an error if another plan for the incident has offered to revert the same edit.
func (pl *Planner) checkOffered(p *remediationv1.Remediation) error {
	for _, q := range pl.incidentPlans(p.GetTenant(), p.GetIncidentId()) {
		if q.GetState() == plan.Void || q.GetState() == plan.Expired || q.GetState() == plan.Refused {
			continue
		}
		if revertsSameEdit(p, q) || revertsSameEdit(q, p) {
			return fmt.Errorf("plan %s for the same edit is %s", q.GetId(), describeState(q))
		}
	}
	return nil
}

// revertsSameEdit reports whether revert has a revert step, and other has one for the same edit, or rolls
// back or scales the same workload.
func revertsSameEdit(revert, other *remediationv1.Remediation) bool {
	if revert.GetEdit() == "" {
		return false
	}
	if other.GetEdit() != "" {
		return revert.GetEdit() == other.GetEdit()
	}

	for _, s := range other.GetSteps() {
		canRevert := s.GetKind() == remediationv1.ActionKind_ACTION_KIND_ROLLBACK || s.GetKind() == remediationv1.ActionKind_ACTION_KIND_SCALE
		hasSameTarget := func(t *remediationv1.Step) bool { return proto.Equal(s.GetTarget(), t.GetTarget()) }
		if canRevert && slices.ContainsFunc(revert.GetSteps(), hasSameTarget) {
			return true
		}
	}
	return false
}

// try completes and stores a draft. It returns a skipError if the playbook cannot be used.
func (pl *Planner) try(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident, m playbook.Match) error {
	if m.Err != nil {
		return skipError{m.Err}
	}

	if reason := obstacle(p, incident); reason != "" {
		return skipError{fmt.Errorf("%w: %s", action.ErrNotApplicable, reason)}
	}

	refusedBefore := false
	for _, q := range pl.incidentPlans(p.GetTenant(), p.GetIncidentId()) {
		switch {
		case q.GetPlaybook() != p.GetPlaybook() || q.GetServiceId() != p.GetServiceId() || q.GetEdit() != p.GetEdit():
		case q.GetState() == plan.Refused:
			refusedBefore = true
		case q.GetState() != plan.Void && q.GetState() != plan.Expired:
			return skipError{fmt.Errorf("plan %s is %s", q.GetId(), describeState(q))}
		}
	}

	err := pl.dryRun(ctx, p, incident)
	if errors.Is(err, action.ErrRefused) && !refusedBefore {
		p.State = plan.Refused
		p.Reason = err.Error()
		p.Title = fmt.Sprintf("Playbook %s for %s", p.GetPlaybook(), p.GetService())
		if _, err := pl.create(p, incident); err != nil {
			return err
		}
	}
	if errors.Is(err, action.ErrRefused) || errors.Is(err, action.ErrNotApplicable) {
		return skipError{err}
	}
	if err != nil {
		return err
	}
	if err := pl.checkOffered(p); err != nil {
		return skipError{err}
	}
	if err := pl.guardInput(p, incident).CheckRepeat(); err != nil {
		return skipError{err}
	}

	p.Title = title(p)
	p.Mode, p.Reason = pl.mode(p, m.Mode, incident)
	pl.addTrafficShare(ctx, p)
	pl.evaluateGuards(ctx, p, incident)
	if p, err = pl.create(p, incident); err != nil {
		return err
	}
	return pl.approveAutomatic(p)
}

// dryRun replaces each step of p with the result of its dry run, up to the first error.
func (pl *Planner) dryRun(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	request := pl.request(p.GetTenant(), incident)
	if err := pl.checkWebhookEvidence(ctx, p, request); err != nil {
		return err
	}

	for i, s := range p.GetSteps() {
		request.Parameters = s.GetParameters()
		step, err := pl.deps.Actions[s.GetKind()].DryRun(ctx, request)
		if err != nil {
			// Only the action can remove secrets from the parameters.
			for _, rest := range p.GetSteps()[i:] {
				rest.Parameters = nil
			}

			s.DryRunError = err.Error()
			return err
		}

		step.Kind, step.State = s.GetKind(), remediationv1.StepState_STEP_STATE_PENDING
		p.Steps[i] = step
	}
	return nil
}

// describeEvidence summarizes a cause for the audit log.
func describeEvidence(c *diagnosisv1.Cause) string {
	const maxStatements = 3
	text := "cause: " + c.GetTitle() + "."
	for _, e := range c.GetEvidence()[:min(len(c.GetEvidence()), maxStatements)] {
		text += " " + e.GetStatement()
	}
	return text
}

func title(p *remediationv1.Remediation) string {
	steps := p.GetSteps()
	if len(steps) == 1 {
		return steps[0].GetDryRun()
	}
	return fmt.Sprintf("%s (first of %d steps)", steps[0].GetDryRun(), len(steps))
}

// addTrafficShare sets the traffic share of the steps that change the service, if it is known.
func (pl *Planner) addTrafficShare(ctx context.Context, p *remediationv1.Remediation) {
	if !guard.IsFix(p) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()

	graph, err := pl.deps.Graph.GetGraph(ctx, &assemblyv1.GetGraphRequest{})
	if err != nil {
		return
	}

	for _, s := range p.GetSteps() {
		if s.GetKind() == remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST || s.GetKind() == remediationv1.ActionKind_ACTION_KIND_CORDON_NODE {
			continue
		}
		if s.BlastRadius == nil {
			s.BlastRadius = &remediationv1.BlastRadius{}
		}

		s.BlastRadius.TrafficShare = trafficShare(graph, p.GetServiceId(), s.BlastRadius)
	}
}

// checkPending limits the unfinished plans of a tenant. Fixes and other plans are counted separately.
func (pl *Planner) checkPending(next *remediationv1.Remediation) error {
	n := 0
	for _, p := range pl.deps.Store.Plans(next.GetTenant()) {
		if !plan.IsFinal(p.GetState()) && guard.IsFix(p) == guard.IsFix(next) {
			n++
		}
	}
	if n >= maxPending {
		return fmt.Errorf("the tenant has reached the limit of %d unfinished plans", maxPending)
	}
	return nil
}
