package kube

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// This is the only test that changes nodes.
func TestIntegrationCordon(t *testing.T) {
	f := newFixture(t, kindDeployment)
	target, other := ref{Kind: kindNode, Name: "node-0"}, ref{Kind: kindNode, Name: "node-1"}
	const cordon, uncordon = "spec: {unschedulable: true}", "spec: {unschedulable: false}"
	cordoned := func() bool {
		var n node
		require.NoError(t, f.cluster.get(t.Context(), target, &n))
		return n.Spec.Unschedulable
	}
	f.deploy(release{version: "1", podSpec: "nodeName: " + target.Name})
	forged := f.pods()[0]
	forged.Spec.NodeName, f.request.Cause.Node = other.Name, other.Name
	f.reportPod(forged, "1")
	f.requireError(cordonKind, action.ErrRefused, "runs none of the reported pods")

	f.request.Cause.Node = target.Name
	f.reportPod(f.pods()[0], "1")
	f.requireError(cordonKind, action.ErrRefused, "kube-node-tenants")
	f.cluster.cfg.NodeTenants = []string{tenant.Default}
	f.request.Cause.Mechanism = down
	f.requireError(cordonKind, action.ErrRefused, "most calls to it do not fail")
	f.request.Cause.Mechanism = 0
	p := f.plan(cordonKind)
	for _, tc := range []struct {
		node                ref
		patch, revert, want string
	}{
		{other, cordon, uncordon, "only 1 of 3"},
		{target, cordon, uncordon, "cordoned"},
		{target, `metadata: {labels: {node-role.kubernetes.io/control-plane: ""}}`, "metadata: {labels: {node-role.kubernetes.io/control-plane: null}}", "control plane"},
	} {
		f.patch(tc.node, tc.patch)
		f.requireError(cordonKind, action.ErrRefused, tc.want)
		require.ErrorContains(t, p.apply(), tc.want)
		f.patch(tc.node, tc.revert)
	}
	require.NoError(t, p.check())
	require.False(t, cordoned())
	f.withLostResponses(1, p.apply)
	require.True(t, cordoned())
	f.withLostResponses(1, p.undo)
	require.False(t, cordoned())

	// An administrator's changes take precedence over retries and the undo.
	p = f.plan(cordonKind)
	p.run()
	f.patch(target, uncordon)
	p.requireChangedBy("during the run")
	f.withLostResponses(0, p.apply)
	f.patch(target, cordon)
	require.ErrorIs(t, p.undo(), action.ErrTargetChanged)
	f.patch(target, uncordon)
	result, err := f.actions[cordonKind].Undo(t.Context(), p.call)
	require.NoError(t, err)
	require.Contains(t, result, "Nothing to restore")
}
