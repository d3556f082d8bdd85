package system

import (
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/internal/testing/kubetest"
)

// Version 2.0 fails some requests and has migrated the schema, so that version 1.0 now fails all.
func TestIntegrationRollbackThatWorsensIsUndone(t *testing.T) {
	t.Parallel()
	cluster := kubetest.New(t, root)
	require.NoError(t, cluster.AddNamespace(t.Context(), "shop"))
	good, bad := deployCart(t, cluster, "1.0"), deployCart(t, cluster, "2.0")
	playbooks := tempPath(t, "playbooks.yaml")
	const playbook = "playbooks: [{name: back, mode: automatic, match: {fault_types: [bad_deploy]}, verify: {timeout: 1h}, steps: [{rollback: {}}]}]"
	require.NoError(t, os.WriteFile(playbooks, []byte(playbook), 0o600))
	flags, notifications := startNotificationSink(t)
	s := startAll(t, tempPath(t, "data"), append(flags, "--remediation-playbooks", playbooks, "--remediation-kube-config", cluster.TriflowConfig,
		"--remediation-kube-namespaces", "shop", "--remediation-kube-cluster", "eu/prod")...)

	// The versions run side by side for a minute, which confirms the cause.
	start := time.Now().Add(-6 * time.Minute)
	old := cartTraffic{s, start, rand.New(rand.NewPCG(1, 2))}
	traffic := cartTraffic{s, start.Add(4 * time.Minute), rand.New(rand.NewPCG(3, 4))}
	old.sendUntil(start.Add(5*time.Minute), good, "1.0", 0)
	traffic.sendUntil(time.Now(), bad, "2.0", 0.3)
	s.gateway.await(diagnosisTimeout+2*time.Minute, "the end of the plan", func() bool {
		pods, err := cluster.Resource("v1", "Pod", "shop").List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		if len(pods.Items) == 1 {
			version := pods.Items[0].GetLabels()["version"]
			traffic.sendUntil(time.Now(), pods.Items[0].GetName(), version, map[string]float64{"1.0": 1, "2.0": 0.3}[version])
		}

		// After a quick undo, plan.worsened already has the final state, so the state does not show the last event.
		_, later, _ := strings.Cut(notifications.String(), "plan.worsened")
		return strings.Contains(later, "plan.finished")
	})
	awaitCartPod(t, cluster, "2.0")
	require.Regexp(t, `(?s)plan.started.*plan.worsened.*plan.finished.*"state":"not_recovered"`, notifications.String())
	var list struct{ Remediations []struct{ Reason string } }
	require.Equal(t, http.StatusOK, s.get("/api/v1/remediations?state=REMEDIATION_STATE_NOT_RECOVERED", &list))
	require.Contains(t, list.Remediations[0].Reason, "worse than before the change")
}
