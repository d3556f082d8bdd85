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
	require.Len(t, actions, 6)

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

// A copied manifest names another workload in the telemetry of the service at fault.
func TestIntegrationWorkloadNameDoesNotSelectTarget(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	cart, cartPod := f.ref, f.pods()[0].Metadata.Name
	f.ref.Name = "payments"
	f.deploy(v1)
	f.apply(`{apiVersion: v1, kind: Pod, metadata: {name: standalone}, spec: {containers: [{name: app, image: cart}]}}`)

	for _, cluster := range []string{"", "prod"} {
		f.cluster.cfg.Cluster = cluster
		for podName, want := range map[string]string{
			"cart-7d9f8b6c5d-x2k4q":     "none of the reported pods exists",
			"payments-7d9f8b6c5d-x2k4q": "none of the reported pods exists",
			cartPod:                     "pods belong to " + cart.String(),
			"standalone":                "does not belong to",
		} {
			clear(f.entities)
			f.reportResource(cluster, f.ref, podName, "1")
			require.ErrorContains(t, errorOf(f.dryRun(restartKind)), want, podName)
		}
		clear(f.entities)
		f.reportWorkload(cluster, f.ref)
		f.requireError(restartKind, action.ErrRefused, `runs service "cart"`)
	}
}

func TestIntegrationReplacementThatNeverReports(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.cluster.cfg.Cluster = "prod"
	clear(f.entities)
	const recreate = "strategy: {type: Recreate}"
	f.deploy(release{version: "1", spec: recreate})
	f.reportResource("prod", f.ref, f.pods()[0].Metadata.Name, "1")
	f.deploy(release{version: "2", spec: recreate, labels: unready})
	require.Contains(t, f.plan(rollbackKind).changes(), "containers[app].image: cart:2 -> cart:1")
}

func TestIntegrationSameNameInTwoNamespaces(t *testing.T) {
	f := newFixture(t, kindDeployment)
	clear(f.entities)
	f.deploy(v1, v2)
	healthy, healthyPod := f.ref, f.pods()[0].Metadata.Name
	f.ref.Namespace += "-second"
	require.NoError(t, shared.AddNamespace(t.Context(), f.ref.Namespace))
	f.cluster.cfg.Namespaces = append(f.cluster.cfg.Namespaces, f.ref.Namespace)
	f.deploy(v1, v2)
	f.reportResource("", healthy, healthyPod, "2")
	f.reportResource("", f.ref, f.pods()[0].Metadata.Name, "2")
	f.requireError(rollbackKind, action.ErrRefused, "ambiguous")

	f.blame(f.pods()[0])
	f.plan(rollbackKind).run()
	require.Equal(t, "cart:1", f.image())
	f.ref = healthy
	require.Equal(t, "cart:2", f.image())
}

// The pods of a StatefulSet have the same names in every cluster.
func TestIntegrationSameNameInTwoClusters(t *testing.T) {
	f := newFixture(t, kindStatefulSet)
	f.cluster.cfg.Cluster = "prod"
	f.deploy(v1, v2)

	for other, want := range map[string]string{"staging": `from cluster "staging"`, "": "without a cluster name"} {
		clear(f.entities)
		f.reportResource(other, f.ref, "cart-0", "2")
		f.requireError(rollbackKind, action.ErrNotApplicable, "remediation.kube-cluster")

		clear(f.entities)
		f.reportResource("prod", f.ref, "cart-0", "2")
		f.reportResource(other, f.ref, "cart-0", "3")
		p := f.plan(rollbackKind) // the other cluster does not run the version at fault
		f.reportResource(other, f.ref, "cart-0", "2")
		f.requireError(rollbackKind, action.ErrRefused, want)
		require.ErrorContains(t, p.apply(), want)
	}
	require.Equal(t, "cart:2", f.image())
}

func TestIntegrationTargetIsCheckedBeforeChange(t *testing.T) {
	f := newFixture(t, kindDeployment)
	clear(f.entities)
	f.deploy(v1, v2)
	cart, cartPod := f.ref, f.pods()[0]
	f.reportPod(cartPod, "2")
	p := f.plan(rollbackKind)

	f.reportPod(cartPod, "2.1") // the image tag was reused
	require.ErrorContains(t, p.apply(), `does not run version "2"`)

	f.ref.Name = "canary"
	f.deploy(v2)
	f.reportPod(f.pods()[0], "2")
	require.ErrorContains(t, p.apply(), "now belongs to "+f.ref.String())
	f.ref = cart
	require.Equal(t, "cart:2", f.image())
}

func TestIntegrationSilenceRequiresUnreadyPod(t *testing.T) {
	f := newFixture(t, kindStatefulSet)
	f.deploy(v1)
	only := f.pods()[0]
	f.blame(only)
	f.request.Cause.Mechanism = down
	f.setReady(only, false)
	plans := []planned{f.plan(restartKind), f.plan(evictKind)}
	f.setReady(only, true)

	for _, p := range plans {
		f.requireError(p.Kind, action.ErrRefused, "most calls to it do not fail")
		require.ErrorContains(t, p.check(), "most calls to it do not fail")
		require.ErrorContains(t, p.apply(), "most calls to it do not fail")
	}
	require.Equal(t, only.Metadata.UID, f.pods()[0].Metadata.UID)
}
