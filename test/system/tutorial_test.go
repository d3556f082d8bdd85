package system

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/kubetest"
	"github.com/triflow/triflow/internal/testing/testenv"
)

// The test runs alone, because the load of other tests delays the shop and opens a second incident.
func TestIntegrationTutorialFirstIncident(t *testing.T) {
	testenv.Program(t, "curl")
	testenv.Program(t, "node")
	runTutorial(t, "first-incident.md", t.TempDir())
}

// The test installs the npm packages from the lock file of the testbed.
func TestIntegrationTutorialOwnApplication(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "curl")
	testenv.Program(t, "node")
	testenv.Program(t, "otelcol")

	testbed := t.TempDir()
	require.NoError(t, os.CopyFS(testbed, os.DirFS(filepath.Join(root, "test/lab/apps/testbed/install/node"))))

	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefer-offline", "--no-audit", "--no-fund")
	install.Dir = testbed
	output, err := install.CombinedOutput()
	require.NoError(t, err, "%s", output)

	text, err := os.ReadFile(filepath.Join(testbed, "package.json"))
	require.NoError(t, err)
	var manifest struct{ Dependencies map[string]string }
	require.NoError(t, json.Unmarshal(text, &manifest))
	const name = "own-application.md"
	for _, dependency := range []string{"@opentelemetry/auto-instrumentations-node", "express"} {
		require.Contains(t, readTutorial(t, name), dependency+"@"+manifest.Dependencies[dependency], "the tutorial must install the tested version")
	}

	dir := t.TempDir()
	require.NoError(t, os.Symlink(filepath.Join(testbed, "node_modules"), filepath.Join(dir, "node_modules")))
	runTutorial(t, name, dir)
}

// The nodes are simulated, so the steps that need containers are marked as skipped.
func TestIntegrationTutorialKubernetes(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "kubectl")
	testenv.Program(t, "helm")
	cluster, dir := kubetest.New(t, root), t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "deploy/helm"), os.DirFS(filepath.Join(root, "deploy/helm"))))
	runTutorial(t, "kubernetes.md", dir, "KUBECONFIG="+cluster.AdminConfig, "HOME="+dir)
}

func TestTutorialOutputPattern(t *testing.T) {
	pattern := outputPattern("ID   STATE\n...  open (1.0)\n...\ndone\n")
	for output, want := range map[string]bool{
		"ID STATE\nx1 open (1.0)\ndone\n":                     true,
		"log\n  ID  STATE\nlog\nx1   open (1.0)\ndone\nlog\n": true,
		"ID STATE\nx1 open (120)\ndone\n":                     false,
		"ID STATE\nx1 open (1.0)\nnot done\n":                 false,
		"done\nID STATE\nx1 open (1.0)\n":                     false,
		"ID STATE\nx1\nopen (1.0)\ndone\n":                    false,
	} {
		require.Equal(t, want, pattern.MatchString(output), output)
	}
}
