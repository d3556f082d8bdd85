package plan

import (
	"testing"

	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestRunRequiresApproval(t *testing.T) {
	for n := range remediationv1.RemediationState_name {
		s := remediationv1.RemediationState(n)
		require.Equal(t, s == Approved || s == Executing, CheckTransition(s, Executing) == nil, s)
		require.Equal(t, s == Planned || s == Approved, CheckTransition(s, Rejected) == nil, s)
	}
}

func TestHash(t *testing.T) {
	hash := func(s *remediationv1.Step) string {
		return Hash(&remediationv1.Remediation{Steps: []*remediationv1.Step{s}})
	}
	require.Equal(t, hash(&remediationv1.Step{}), hash(&remediationv1.Step{State: remediationv1.StepState_STEP_STATE_APPLIED, Result: "done"}))

	seen := map[string]bool{}
	for _, s := range []*remediationv1.Step{
		{},
		{Kind: remediationv1.ActionKind_ACTION_KIND_SCALE},
		{Undoable: true},
		{Snapshot: []byte{1}},
		{Parameters: map[string]string{"a": "b c:d"}},
		{Parameters: map[string]string{"a": "b", "c": "d"}},
		{Target: &remediationv1.Target{Name: "a"}},
		{Target: &remediationv1.Target{Namespace: "a"}},
		{Diff: []*remediationv1.FieldChange{{Before: "a"}}},
		{Diff: []*remediationv1.FieldChange{{After: "a"}}},
	} {
		require.False(t, seen[hash(s)], s)
		seen[hash(s)] = true
	}
}
