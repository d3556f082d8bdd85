package kube

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

func TestActionsAreDisabledByDefault(t *testing.T) {
	actions, err := New(Config{}, nil)
	require.NoError(t, err)
	require.Len(t, actions, 5)
	for _, a := range actions {
		_, err := a.DryRun(t.Context(), action.Request{Cause: &diagnosisv1.Cause{Node: "a", Instances: []string{"b"}}})
		require.ErrorIs(t, err, action.ErrNotApplicable)
	}
}

func TestValidate(t *testing.T) {
	require.NoError(t, Config{Namespaces: []string{"shop", "acme/shop"}, NodeTenants: []string{"default", "acme"}}.Validate())
	for _, entry := range []string{"", "*", "acme/", "/shop", "a/b/c"} {
		require.ErrorContains(t, Config{Namespaces: []string{entry}}.Validate(), "kube-namespaces[0]")
	}
	require.ErrorContains(t, Config{NodeTenants: []string{"acme"}}.Validate(), "kube-node-tenants[0]")
}

func TestIntegrationTargetFromPods(t *testing.T) {
	f := newFixture(t, kindDeployment)
	clear(f.entities)
	f.requireError(restartKind, action.ErrNotApplicable, "k8s.namespace.name")
	f.reportWorkload("", ref{"Job", f.ref.Namespace, "migrate"})
	f.requireError(restartKind, action.ErrNotApplicable, "does not belong to")
	f.deploy(v1)
	stable := f.reportPod(f.pods()[0], "1")
	require.Equal(t, "cart", f.plan(restartKind).Target.Name)

	f.ref.Name = "canary"
	f.deploy(v2)
	byUID := f.pods()[0]
	byUID.Metadata.Name = string(byUID.Metadata.UID)
	f.reportPod(byUID, "2")
	require.Equal(t, "canary", f.plan(restartKind).Target.Name, "the cause is version 2")
	f.request.Cause.Version = ""
	f.requireError(restartKind, action.ErrRefused, "ambiguous")
	f.request.Cause.Instances = []string{stable}
	require.Equal(t, "cart", f.plan(restartKind).Target.Name)
}

func TestIntegrationTargetInAnotherCluster(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.reportPod(pod{Metadata: metadata{Namespace: f.ref.Namespace, Name: "cart-elsewhere"}}, "1")
	f.requireError(restartKind, action.ErrRefused, "none of the reported pods exists")

	clear(f.entities)
	f.reportWorkload("staging", f.ref)
	f.requireError(restartKind, action.ErrNotApplicable, `cluster "staging"`)
	f.cluster.cfg.Cluster = "staging"
	f.plan(restartKind)
	f.reportWorkload("prod", f.ref)
	f.requireError(restartKind, action.ErrRefused, `also reported from cluster "prod"`)
}

func TestIntegrationTargetAfterPodsWereReplaced(t *testing.T) {
	f := newFixture(t, kindDeployment)
	clear(f.entities)
	f.deploy(v1)
	old := f.pods()[0]
	f.blame(old)
	f.plan(restartKind).run()
	f.await(func() bool {
		p, err := f.cluster.findPod(t.Context(), old.ref(), old.Metadata.UID)
		return p == nil && err == nil
	})
	replacement := f.pods()[0]

	f.ref.Name = "cart-stable"
	f.deploy(v1)
	f.reportPod(f.pods()[0], "1")
	f.requireError(restartKind, action.ErrRefused, "none of the reported pods exists")
	f.reportPod(replacement, "3")
	require.Equal(t, "cart", f.plan(restartKind).Target.Name)
	f.blame(old) // it still reports, so it is in another cluster
	f.requireError(restartKind, action.ErrRefused, "none of the reported pods exists")
}

func TestIntegrationForgedAttributes(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, v2)
	f.blame(f.pods()[0])
	other := tenant.NewContext(t.Context(), "other")
	for _, kind := range []remediationv1.ActionKind{rollbackKind, restartKind, scaleKind, evictKind} {
		require.ErrorContains(t, errorOf(f.actions[kind].DryRun(other, f.request)), "not in remediation.kube-namespaces")
		require.ErrorIs(t, errorOf(f.actions[kind].Apply(other, f.plan(kind).call)), action.ErrRefused)
	}
	clear(f.entities)
	f.reportWorkload("", ref{kindDeployment, f.ref.Namespace, "../deployments/cart"})
	f.requireError(restartKind, action.ErrRefused, "invalid resource name")

	clear(f.entities)
	f.reportWorkload("", ref{kindDeployment, "other", "cart"})
	require.ErrorContains(t, errorOf(f.actions[restartKind].DryRun(other, f.request)), "forbidden", "the role is not bound")
}
