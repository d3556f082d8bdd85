package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
)

func TestConfigRedactsSecretsAndRejectsTheMarker(t *testing.T) {
	const url = "https://user:hunter2@host.example/?key=hunter2"
	args := []string{"config"}
	for name, redacted := range map[string]string{
		"redis": "redis://***@host", "consul": "https://host?***", "clickhouse": "***",
		"anomaly-remote-write-url": "***", "anomaly-remote-query-url": "***",
		"remediation-notify-alertmanager": "***", "remediation-notify-slack": "https://a.example,***", "remediation-notify-webhook": "***",
		"remediation-notify-webhook-secret": "***", "remediation-webhook-secret": "***",
	} {
		args = append(args, "--"+name, url)
		file := filepath.Join(t.TempDir(), "triflow.yaml")
		require.NoError(t, os.WriteFile(file, []byte(name+": '"+redacted+"'"), 0o600))
		for _, source := range [][]string{{"--config", file}, {"--" + name, redacted}} {
			code, _, stderr := triflow(append([]string{"config"}, source...)...)
			require.Equal(t, cli.ExitUsage, code, source)
			require.Regexp(t, name+".*redact", stderr)
		}
	}
	code, stdout, stderr := triflow(args...)
	require.Zero(t, code, stderr)
	require.NotContains(t, stdout, "hunter2")

	for _, name := range []string{"assembly-forward", "remediation-notify-external-url"} {
		code, _, stderr = triflow("config", "--"+name, url)
		require.Equal(t, cli.ExitUsage, code, name)
		require.NotContains(t, stderr, "hunter2")
	}
	_, err := discoveryFlags{Discovery: "consul", Consul: url}.consulClient()
	require.ErrorContains(t, err, `must not contain credentials or a query, got "https://***@host.example/?***"`)
}
