package planner

import (
	"errors"
	"strings"

	"github.com/triflow/triflow/pkg/rpc"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// PreconditionError reports that the state, hash or guards of a plan do not allow an operation.
type PreconditionError struct {
	Reason  rpc.Reason
	Message string
}

// Error implements error.
func (e *PreconditionError) Error() string { return e.Message }

func isPreconditionError(err error) bool {
	_, ok := errors.AsType[*PreconditionError](err)
	return ok
}

// stateError explains that the state of p does not allow an operation.
func stateError(p *remediationv1.Remediation) error {
	var err PreconditionError

	switch p.GetState() {
	case plan.Rejected:
		err = PreconditionError{Reason: rpc.ReasonPlanRejected, Message: "the plan was rejected"}
	case plan.Refused:
		err = PreconditionError{Reason: rpc.ReasonPlanRefused, Message: "the plan was refused"}
	case plan.Expired:
		err = PreconditionError{Reason: rpc.ReasonPlanExpired, Message: "the plan has expired"}
	case plan.Void:
		err = PreconditionError{Reason: rpc.ReasonPlanVoid, Message: "the plan is void"}
	case plan.Planned, plan.Approved: // only a concurrent change causes this, and no client receives it
		return &PreconditionError{Message: "the plan is " + plan.Name(p.GetState())}
	default:
		return &PreconditionError{Reason: rpc.ReasonPlanStarted, Message: "the plan has already started"}
	}

	if p.GetReason() != "" {
		err.Message += ": " + strings.TrimPrefix(p.GetReason(), action.ErrRefused.Error()+": ")
	}
	return &err
}
