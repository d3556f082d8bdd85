package kube

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

func TestManager(t *testing.T) {
	const helm = "annotations: {meta.helm.sh/release-name: cart, meta.helm.sh/release-namespace: shop}"
	for _, tc := range []struct{ metadata, name, command string }{
		{"labels: {app.kubernetes.io/managed-by: Helm}", "", ""},
		{helm, "Helm", "helm rollback cart --namespace shop"},
		{`annotations: {meta.helm.sh/release-name: "a; reboot"}`, "Helm", "helm rollback NAME --namespace NAME"},
		{`annotations: {argocd.argoproj.io/tracking-id: "shop:apps/Deployment:shop/cart"}`, "Argo CD", "argocd app sync shop"},
		{"labels: {app.kubernetes.io/instance: shop}, managedFields: [{manager: argocd-controller}]", "Argo CD", "argocd app sync shop"},
		{
			helm + ", labels: {helm.toolkit.fluxcd.io/name: cart, helm.toolkit.fluxcd.io/namespace: apps}",
			"Flux", "flux reconcile helmrelease cart --namespace apps --with-source",
		},
		{"ownerReferences: [{kind: Kafka, name: events, controller: true}]", "Kafka events", ""},
	} {
		var w workload
		require.NoError(t, yaml.Unmarshal([]byte("{"+tc.metadata+"}"), &w.ObjectMeta))

		step := &remediationv1.Step{Kind: rollbackKind}
		managerOf(&w).describe(step, w.ref())
		require.Equal(t, tc.name, step.ManagedBy, tc.metadata)
		require.Equal(t, tc.command, step.PreferredCommand)
		require.Contains(t, strings.Join(step.Warnings, ""), tc.command)
	}
}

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
