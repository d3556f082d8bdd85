package relay

import (
	"testing"

	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestPlanHasFirstWarnings(t *testing.T) {
	p := &remediationv1.Remediation{Steps: []*remediationv1.Step{{Warnings: []string{"a"}}, {Warnings: []string{"b", "c", "d", "e", "f"}}}}
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, summarizePlan(p).Warnings)
}
