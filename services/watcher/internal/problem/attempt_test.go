package problem

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube"
)

func TestRejectionKeepsItsRemovedPolicyUntilTheNextAttempt(t *testing.T) {
	for _, tc := range []struct {
		message, policy string
		id              kube.Object
	}{
		{
			message: `admission webhook "images.example" denied the request: no`,
			policy:  `ValidatingWebhookConfiguration {metadata: {name: policy}, webhooks: [{name: images.example}]}`,
			id:      kube.Object{Kind: "ValidatingWebhookConfiguration", Name: "policy"},
		},
		{
			message: "maximum memory usage per Pod is 16Mi, but limit is 33554432",
			policy:  `LimitRange {metadata: {name: sizes}}`,
			id:      kube.Object{Kind: "LimitRange", Name: "sizes"},
		},
		{
			message: "exceeded quota: pods, requested: pods=1, used: pods=2, limited: pods=2",
			policy:  `ResourceQuota {metadata: {name: pods}, spec: {hard: {pods: "2"}}, status: {used: {pods: "2"}}}`,
			id:      kube.Object{Kind: "ResourceQuota", Name: "pods"},
		},
	} {
		t.Run(tc.id.Kind, func(t *testing.T) {
			f := newFixture(t)
			f.put(rejected(tc.message), tc.policy)
			f.runUntil(30)
			require.False(t, f.reports[len(f.reports)-1].AwaitsRetry)

			f.state.Delete(tc.id)
			f.runUntil(31)

			last := f.reports[len(f.reports)-1]
			require.True(t, last.AwaitsRetry)
			require.False(t, last.Resolved)
			require.Contains(t, append(last.Related, last.Object), tc.id)
		})
	}
}

func TestQuotaThatHasRoomAgainInTimeIsNoProblem(t *testing.T) {
	f := newFixture(t)
	f.put(rejected("exceeded quota: pods, requested: pods=1, used: pods=2, limited: pods=2"))
	f.runUntil(60)

	require.Empty(t, f.history())
}
