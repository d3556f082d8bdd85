package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/internal/testing/testenv"
)

// controlPlane runs kubectl against a cluster.
type controlPlane struct {
	t          *testing.T
	kubeconfig string
}

func (c *controlPlane) run(args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), testenv.Program(c.t, "kubectl"), args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+c.kubeconfig, "HOME="+filepath.Dir(c.kubeconfig))
	out, err := cmd.CombinedOutput()
	require.NoError(c.t, err, "kubectl %s: %s", strings.Join(args, " "), out)
	return string(out)
}

// The chart shares the cluster, which takes seconds to start. Each overlay must apply without
// warnings and idempotently, and its pods must be admitted under the restricted Pod Security Standard.
func TestIntegrationKubernetesAdmitsManifests(t *testing.T) {
	cluster := kubetest.New(t, root)
	t.Run("chart", func(t *testing.T) { testChart(t, cluster.AdminConfig) })
	files := filepath.Join(t.TempDir(), "k8s")
	require.NoError(t, os.CopyFS(files, os.DirFS(filepath.Join(root, "deploy", "k8s"))))

	for _, tc := range []struct{ base, component string }{
		{"microservices", ""},
		{"microservices", "secured"},
		{"microservices", "internal-tls"},
		{"microservices", "remediation"},
		{"microservices", "watcher"},
		{"microservices", "consul"},
		{"../production", ""},
	} {
		name := strings.TrimSuffix(filepath.Base(tc.base)+"-"+tc.component, "-")
		t.Run(name, func(t *testing.T) {
			c := &controlPlane{t, cluster.AdminConfig}
			overlay := filepath.Join(files, "my-"+name)
			require.NoError(t, os.MkdirAll(overlay, 0o750))

			text := fmt.Sprintf("namespace: %s\nresources: [../base/%s]\n", name, tc.base)
			if tc.component != "" {
				text += fmt.Sprintf("components: [../%s]\n", tc.component)
			}
			require.NoError(t, os.WriteFile(filepath.Join(overlay, "kustomization.yaml"), []byte(text), 0o600))

			c.run("delete", "clusterrole", "--ignore-not-found", "triflow-remediation", "triflow-remediation-nodes")
			c.run("create", "namespace", name)
			c.run("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted", "pod-security.kubernetes.io/warn=restricted")
			c.run("apply", "--warnings-as-errors", "-k", overlay)
			c.run("diff", "-k", overlay) // fails if applying again would change anything
			require.Eventually(t, func() bool { return c.podsAdmitted(name) }, time.Minute, 200*time.Millisecond, "pods were not admitted")

			withToken := c.run("get", "pods", "-n", name, "-o", "jsonpath={.items[?(@.spec.automountServiceAccountToken==true)].spec.serviceAccountName}")
			require.Equal(t, map[string]string{"remediation": "triflow-remediation", "watcher": "triflow-watcher"}[tc.component], withToken)
		})
	}
}

// podsAdmitted reports whether every StatefulSet and Deployment has created a pod.
func (c *controlPlane) podsAdmitted(namespace string) bool {
	c.t.Helper()
	var sets struct {
		Items []struct {
			Status struct {
				Replicas int `json:"replicas"`
			} `json:"status"`
		} `json:"items"`
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.run("get", "statefulsets,deployments", "-n", namespace, "-o", "json")), &sets))

	for _, s := range sets.Items {
		if s.Status.Replicas == 0 {
			return false
		}
	}
	return len(sets.Items) > 0
}
