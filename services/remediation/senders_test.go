package remediation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestPlanWaitsWhileSendersAreAnonymous(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.hasAnonymousSenders.Store(true)

		p := f.expect(time.Second, "first planned")
		require.ErrorContains(t, f.approve(p), "guard authenticated_senders failed: anyone can send")

		_, err := f.api.ApproveRemediation(f.ctx, &remediationv1.ApproveRemediationRequest{
			Id: p.GetId(), PlanHash: p.GetPlanHash(), OverrideGuards: []string{"authenticated_senders"}, OverrideReason: "outage",
		})
		require.ErrorContains(t, err, "override_guards")

		f.hasAnonymousSenders.Store(false)
		require.NoError(t, f.approve(p))
		f.expect(time.Minute, "first recovered")
	})
}

func TestAutomaticPlanDoesNotRunWhileSendersAreAnonymous(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.hasAnonymousSenders.Store(true)
		advance(time.Minute)
		require.Empty(t, f.applied)

		f.hasAnonymousSenders.Store(false)
		advance(time.Minute)
		require.Equal(t, []remediationv1.ActionKind{restart}, f.applied)
	})
}
