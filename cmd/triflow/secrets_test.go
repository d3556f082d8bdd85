package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

func TestConfigRedactsSecretsAndRejectsTheMarker(t *testing.T) {
	const url = "https://user:hunter2@host.example/?key=hunter2"
	args := []string{"config"}
	for name, redacted := range map[string]string{
		"redis": "redis://***@host", "consul": "https://host?***", "clickhouse": "***",
		"anomaly-remote-write-url": "***", "anomaly-remote-query-url": "***",
		"notify-alertmanager": "***", "notify-slack": "https://a.example,***", "notify-webhook": "***",
		"notify-webhook-secret": "***", "notify-slack-token": "***", "notify-pagerduty-token": "***", "remediation-webhook-secret": "***",
		"internal-secret": "***",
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

	for _, name := range []string{"assembly-forward", "notify-external-url", "diagnosis-model-url"} {
		code, _, stderr = triflow("config", "--"+name, url)
		require.Equal(t, cli.ExitUsage, code, name)
		require.NotContains(t, stderr, "hunter2")
	}

	_, err := discoveryFlags{Discovery: "consul", Consul: url}.consulClient()
	require.ErrorContains(t, err, `must not contain credentials or a query, got "https://***@host.example/?***"`)
}

func TestErrorsOmitMisplacedSecrets(t *testing.T) {
	for _, line := range []string{
		"config --notify-slack https://a.example/1 https://a.example/hunter2",
		"config --remediation-webhook-secret= hunter2",
		"documents https://a.example/hunter2 https://a.example/hunter2",
		"documents list --server u:hunter2@host",
	} {
		code, _, stderr := triflow(strings.Fields(line)...)
		require.Equal(t, cli.ExitUsage, code, line)
		require.Contains(t, stderr, settings.Redacted)
		require.NotContains(t, stderr, "hunter2")
	}

	for _, url := range []settings.Secret{
		"http://u:12/hunter2@host/db", "http://u:12?hunter2@host/db", "http://u:12#hunter2@host/db",
		"http://u:a@b/hunter2@host/db", "http://host/db?http_proxy=http://u:hunter2/@proxy",
	} {
		_, err := clickhouse.Open(clickhouse.Config{URL: url})
		require.Error(t, err, string(url))
		require.NotContains(t, err.Error(), "hunter2")
	}
}
