package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFormerNotifySettingsWorkButAreHidden(t *testing.T) {
	expect := func(want string, args ...string) {
		t.Helper()

		_, stdout, stderr := triflow(append([]string{"config"}, args...)...)
		require.Contains(t, stdout, "\nnotify-cluster: "+want, stderr)
	}

	file := filepath.Join(t.TempDir(), "config.yaml")
	for _, text := range []string{"notify: {cluster: file}", "remediation: {notify: {cluster: file}}", "remediation-notify-cluster: file"} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		expect("file", "--config", file)
	}

	t.Setenv("TRIFLOW_REMEDIATION_NOTIFY_CLUSTER", "former")
	expect("former", "--config", file)

	t.Setenv("TRIFLOW_NOTIFY_CLUSTER", "chart")
	expect("former")
	expect("flag", "--remediation-notify-cluster=flag")

	_, help, _ := triflow("all", "--help-all")
	require.Contains(t, help, "--notify-slack")
	require.NotRegexp(t, "(?i)remediation.notify", help)
}
