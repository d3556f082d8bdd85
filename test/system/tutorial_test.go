package system

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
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
	runOnCluster(t, "kubernetes.md")
}

// TestIntegrationRepliesToAlerts covers the steps that need Alertmanager.
func TestIntegrationTutorialAlertFacts(t *testing.T) {
	t.Parallel()
	runOnCluster(t, "alert-facts.md", "create namespace monitoring", "delete namespace triflow")
}

// runOnCluster runs a tutorial against a new API server, after some commands of kubectl.
func runOnCluster(t *testing.T, name string, setup ...string) {
	t.Helper()
	testenv.Program(t, "helm")

	cluster := kubetest.New(t, root)

	for _, command := range setup {
		args := append(strings.Fields(command), "--kubeconfig", cluster.AdminConfig)

		output, err := exec.CommandContext(t.Context(), testenv.Program(t, "kubectl"), args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "deploy/helm"), os.DirFS(filepath.Join(root, "deploy/helm"))))

	runTutorial(t, name, dir, "KUBECONFIG="+cluster.AdminConfig, "HOME="+dir)
}

// The backend is the Jaeger API of a Triflow server. The tests of cmd/triflow read real backends.
func TestIntegrationTutorialPastIncident(t *testing.T) {
	t.Parallel()

	blocks := regexp.MustCompile("(?s)```sh\ntriflow (.*?)\n```").FindAllStringSubmatch(readTutorial(t, "past-incident.md"), -1)
	require.Len(t, blocks, 2)

	backend := startAll(t, tempPath(t, "data"))
	backend.sendFaultRecording(time.Now().Add(-2*time.Hour), 0, slowStoreOffset+2*recordedFaultLength)
	backend.gateway.await(3*time.Minute, "the incident", func() bool { return len(backend.incidents()) > 0 })

	fromBackend := launch(t, binaryPath, strings.Fields(strings.Replace(blocks[0][1], "http://jaeger:16686", backend.rest+"/jaeger", 1))...)
	<-fromBackend.exited
	require.NoError(t, fromBackend.err, "%s", fromBackend.output)
	require.Regexp(t, `(?m)^(Likely cause|Suspect( A)?) +store is slow`, fromBackend.output.String())

	dir := t.TempDir()
	writeSignals(t, filepath.Join(root, "examples/incidents/01/otlp.jsonl.zst"), dir)

	files := strings.NewReplacer("traces.json", filepath.Join(dir, "traces.json"), "metrics.json", filepath.Join(dir, "metrics.json"))

	// Without a PATH, the command finds no browser.
	fromFiles := launchWithEnv(t, []string{"PATH=" + dir}, binaryPath, strings.Fields(files.Replace(blocks[1][1]))...)
	defer fromFiles.stop()

	fromFiles.match(`Web UI: (http://\S+)`)
	fromFiles.match(`(payments)`)
}

// writeSignals writes the spans of a compressed recording to traces.json in dir, and its metrics to metrics.json.
func writeSignals(t *testing.T, recording, dir string) {
	t.Helper()

	compressed, err := os.ReadFile(recording)
	require.NoError(t, err)

	lines, err := zstd.DecodeTo(nil, compressed)
	require.NoError(t, err)

	for name, prefix := range map[string]string{"traces.json": `{"resourceSpans"`, "metrics.json": `{"resourceMetrics"`} {
		var signal []byte

		for line := range bytes.Lines(lines) {
			if bytes.HasPrefix(line, []byte(prefix)) {
				signal = append(signal, line...)
			}
		}

		require.NoError(t, os.WriteFile(filepath.Join(dir, name), signal, 0o600))
	}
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
