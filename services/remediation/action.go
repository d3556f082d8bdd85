package remediation

import (
	"context"
	"fmt"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// action implements one kind of step. Do must be idempotent, because it is repeated after a crash.
type action interface {
	// DryRun describes what Do would do, or returns why it would fail. It has no side effects.
	DryRun(ctx context.Context, c call) (string, error)
	// Do performs the step and describes the result.
	Do(ctx context.Context, c call) (string, error)
}

// call identifies a step of a plan.
type call struct {
	plan  *remediationv1.Remediation // read-only
	index int
}

func (c call) parameters() map[string]string { return c.plan.GetSteps()[c.index].GetParameters() }

// key returns the step's idempotency key.
func (c call) key() string { return fmt.Sprintf("%s/%d", c.plan.GetId(), c.index+1) }
