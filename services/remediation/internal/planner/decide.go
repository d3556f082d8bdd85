package planner

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

// Override names the failed guards that an approver accepts for one plan. The zero value names none.
type Override struct {
	Guards []string
	Reason string
}

// Approve approves p if it has the given hash and may start now. If p is already approved, it returns
// p unchanged. Otherwise it returns a PreconditionError, or another error if the diagnosis or the
// target cannot be read.
func (pl *Planner) Approve(ctx context.Context, p *remediationv1.Remediation, hash, actor string, override Override) (*remediationv1.Remediation, error) {
	switch {
	case p.GetState() != plan.Planned && !isApproved(p):
		return nil, stateError(p)
	case p.GetMode() == remediationv1.Mode_MODE_RECOMMEND:
		message := fmt.Sprintf("playbook %s only recommends this plan", p.GetPlaybook())
		return nil, &PreconditionError{Reason: rpc.ReasonPlanRecommendationOnly, Message: message}
	case hash != p.GetPlanHash() || hash != plan.Hash(p):
		return nil, &PreconditionError{Reason: rpc.ReasonPlanHashMismatch, Message: "plan_hash does not match; review the plan again"}
	case isApproved(p):
		return repeatApproval(p, override)
	}

	approved, err := pl.refresh(ctx, p)
	if err == nil {
		approved, err = pl.approve(approved, actor, p.GetTitle(), override)
	}

	// A concurrent request may have approved the plan during the refresh.
	if current := pl.deps.Store.Get(p.GetTenant(), p.GetId()); err != nil && isApproved(current) {
		return repeatApproval(current, override)
	}
	return approved, err
}

// isApproved reports whether p is approved and waits for its start, or has started.
func isApproved(p *remediationv1.Remediation) bool {
	switch p.GetState() {
	case remediationv1.RemediationState_REMEDIATION_STATE_UNSPECIFIED, plan.Planned, plan.Rejected, plan.Refused, plan.Expired, plan.Void:
		return false
	}
	return true
}

// repeatApproval returns the approved plan p, unless the approver expects a new override to unblock it.
func repeatApproval(p *remediationv1.Remediation, override Override) (*remediationv1.Remediation, error) {
	for _, g := range p.GetGuards() {
		blocks := p.GetState() == plan.Approved && !g.GetPassed() && !slices.Contains(p.GetOverriddenGuards(), g.GetName())
		if blocks && slices.Contains(override.Guards, g.GetName()) {
			message := fmt.Sprintf("the plan is already approved, so guard %s can no longer be overridden", g.GetName())
			return nil, &PreconditionError{Reason: rpc.ReasonPlanGuardFailed, Message: message}
		}
	}
	return p, nil
}

func (pl *Planner) approveAutomatic(p *remediationv1.Remediation) (err error) {
	if p.GetMode() == remediationv1.Mode_MODE_AUTOMATIC && checkReady(p, plan.Planned) == nil {
		_, err = pl.approve(p, store.SystemActor, "the playbook is automatic and the verdict is confirmed", Override{})
	}
	return err
}

func (pl *Planner) approve(p *remediationv1.Remediation, actor, detail string, override Override) (*remediationv1.Remediation, error) {
	return pl.update(p, func(next *remediationv1.Remediation) (store.Event, error) {
		var accepted []string
		for _, g := range next.GetGuards() {
			// A guard that passes now still blocks the plan if it fails later.
			if !g.GetPassed() && slices.Contains(override.Guards, g.GetName()) {
				next.OverriddenGuards = append(next.OverriddenGuards, g.GetName())
				accepted = append(accepted, fmt.Sprintf("%s (%s)", g.GetName(), g.GetDetail()))
			}
		}
		if len(accepted) > 0 { // first, because the audit log truncates long details
			detail = fmt.Sprintf("overrode %s, with the reason: %s; %s", strings.Join(accepted, " and "), override.Reason, detail)
		}

		err := checkReady(next, plan.Planned)
		next.State = plan.Approved
		next.DecidedBy = actor
		next.Reason = ""
		return store.Event{Actor: actor, Detail: detail}, err
	})
}

// Reject rejects p. It returns a PreconditionError if p has started or ended.
func (pl *Planner) Reject(p *remediationv1.Remediation, actor, reason string) (*remediationv1.Remediation, error) {
	return pl.update(p, func(next *remediationv1.Remediation) (store.Event, error) {
		next.State = plan.Rejected
		next.DecidedBy = actor
		next.Reason = reason
		return store.Event{Actor: actor, Detail: reason}, nil
	})
}

func (pl *Planner) end(p *remediationv1.Remediation, state remediationv1.RemediationState, reason string) (*remediationv1.Remediation, error) {
	return pl.update(p, func(next *remediationv1.Remediation) (store.Event, error) {
		next.State, next.Reason = state, reason
		return store.Event{Detail: reason}, nil
	})
}

// storeChecks stores the guard results, signals and blast radii of p.
func (pl *Planner) storeChecks(p *remediationv1.Remediation) (*remediationv1.Remediation, error) {
	return pl.update(p, func(next *remediationv1.Remediation) (store.Event, error) {
		wasBlocked := guard.Err(next) != nil
		next.Guards = p.GetGuards()
		next.Verification = p.GetVerification()
		next.Steps = p.GetSteps()
		if err := guard.Err(next); err != nil && !wasBlocked {
			return store.Event{Name: "blocked", Detail: err.Error()}, nil
		}
		return store.Event{}, nil
	})
}

// update changes the stored version of p, unless it has started or ended.
func (pl *Planner) update(p *remediationv1.Remediation, change func(*remediationv1.Remediation) (store.Event, error)) (*remediationv1.Remediation, error) {
	return pl.deps.Store.Update(p.GetTenant(), p.GetId(), func(next *remediationv1.Remediation) (store.Event, error) {
		if !isWaiting(next) {
			return store.Event{}, stateError(next)
		}
		return change(next)
	})
}

func (pl *Planner) create(p *remediationv1.Remediation, incident *diagnosisv1.Incident) (*remediationv1.Remediation, error) {
	pl.createMu.Lock()
	defer pl.createMu.Unlock()
	if err := pl.checkPending(p); err != nil {
		return nil, err
	}
	return pl.deps.Store.Create(p, describeEvidence(playbook.CauseOf(incident)))
}
