package kube

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

func TestIntegrationNewManagerVoidsPlan(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.blame(f.pods()[0])
	plans := []planned{f.plan(restartKind), f.plan(evictKind)}
	f.patch(f.ref, "metadata: {annotations: {argocd.argoproj.io/tracking-id: shop}}")

	for _, p := range plans {
		require.ErrorIs(t, p.apply(), action.ErrTargetChanged)
		require.Equal(t, "Argo CD", f.plan(p.Kind).ManagedBy)
	}
}

func TestIntegrationHelmUpgradeAfterRollback(t *testing.T) {
	f := newFixture(t, kindDeployment)
	requireVersions := func(image, config string) {
		t.Helper()
		o, err := shared.Resource("v1", "ConfigMap", f.ref.Namespace).Get(t.Context(), "cart", metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, map[string]any{"version": config}, o.Object["data"])
		require.Equal(t, "cart:"+image, f.image())
	}
	f.upgrade("version: 1")
	f.upgrade("version: 2")

	plan := newPlanFixture(f, "rollback").reconcile()
	require.Equal(t, remediationv1.Mode_MODE_APPROVAL, plan.Mode)
	require.Contains(t, plan.Reason, "managed by Helm")

	p := planned{plan.Steps[0], f, action.Call{Plan: plan}}
	require.Contains(t, p.Warnings[0], "ConfigMaps and Secrets remain at the faulty version")
	p.run()
	requireVersions("1", "2")
	f.upgrade("version: 3")
	requireVersions("3", "3")

	f.command(p.PreferredCommand)
	requireVersions("2", "2") // the previous revision of the release
}
