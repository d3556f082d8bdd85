package relay

import (
	"testing"

	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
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
