package system

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

const dropProbes = `policies:
  - name: probes
    attribute: {key: http.route, values: [/healthz]}
    drop: true
  - name: rest
    always: {}
`

// The browser tests send their own telemetry, and explore it on the pages of traces, logs, metrics and services.
func TestIntegrationBrowserExploresTelemetry(t *testing.T) {
	b := openBrowser(t)

	// A complete trace is stored quickly, and a trace without a root stays live for as long as possible.
	s := startAll(t, tempPath(t, "data"), "--assembly-trace-idle-timeout", "1s", "--assembly-trace-max-wait", "50s")

	policies := tempPath(t, "policies.yaml")
	require.NoError(t, os.WriteFile(policies, []byte(dropProbes), 0o600))
	s.mustRun("settings", "policies", "apply", policies)

	t.Setenv("TRIFLOW_OTLP_URL", s.otlpHTTP)
	b.run(s.rest, "e2e:explore")
}
