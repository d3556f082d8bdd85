package deployer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/pkg/kube"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestOf(t *testing.T) {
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
		var w metav1.ObjectMeta
		require.NoError(t, yaml.Unmarshal([]byte("{"+tc.metadata+"}"), &w))

		step := &remediationv1.Step{Kind: remediationv1.ActionKind_ACTION_KIND_ROLLBACK}
		Of(&w).Describe(step, kube.Object{Kind: "Deployment", Namespace: "shop", Name: "cart"})
		require.Equal(t, tc.name, step.ManagedBy, tc.metadata)
		require.Equal(t, tc.command, step.PreferredCommand)
		require.Contains(t, strings.Join(step.Warnings, ""), tc.command)
	}
}
