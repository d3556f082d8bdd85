package relay

import (
	"testing"

	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func TestPlanIsUndoneOnlyIfNoStepRemainsApplied(t *testing.T) {
	undone := &remediationv1.Step{State: remediationv1.StepState_STEP_STATE_UNDONE}
	applied := &remediationv1.Step{State: remediationv1.StepState_STEP_STATE_APPLIED}

	require.True(t, summarizePlan(&remediationv1.Remediation{Steps: []*remediationv1.Step{undone, undone}}).Undone)
	require.False(t, summarizePlan(&remediationv1.Remediation{Steps: []*remediationv1.Step{undone, applied}}).Undone)
}

func TestPlanHasFirstWarnings(t *testing.T) {
	p := &remediationv1.Remediation{Steps: []*remediationv1.Step{{Warnings: []string{"a"}}, {Warnings: []string{"b", "c", "d", "e", "f"}}}}
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, summarizePlan(p).Warnings)
}

func TestOnlyTheLatestFixHasARefusal(t *testing.T) {
	refused := &remediationv1.Remediation{State: plan.Refused, Reason: action.ErrRefused.Error() + ": no right", Verification: new(remediationv1.Verification)}
	later := &remediationv1.Remediation{Verification: new(remediationv1.Verification)}
	evidence := new(remediationv1.Remediation)

	require.Equal(t, "no right", refusalOf([]*remediationv1.Remediation{refused, evidence}))
	require.Empty(t, refusalOf([]*remediationv1.Remediation{refused, later}))
}
