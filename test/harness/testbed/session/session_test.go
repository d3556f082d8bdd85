package session

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/testbed"
)

func TestSessionFilesAreValid(t *testing.T) {
	paths, err := filepath.Glob("../sessions/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		_, err = Parse(data)
		require.NoError(t, err, path)
	}
}

func TestParseRejectsInvalidSteps(t *testing.T) {
	for step, want := range map[string]string{
		"action: reboot, service: orders":                    "unknown action",
		"action: lock, service: orders":                      "service must be one of",
		"action: kill, service: orders, at: 50, for: 11":     "at most 60",
		"action: kill, service: orders, kind: down":          "for must be positive",
		"action: kill-store, service: redis, one: true":      "one is not supported",
		"action: traffic, service: orders":                   "factor must be positive",
		"action: retry-storm, service: orders":               "callee must be one of",
		"action: set, service: orders, settings: {sleep: 1}": "unknown field",
	} {
		_, err := Parse([]byte("{duration: 60, rate: 1, steps: [{" + step + "}]}"))
		require.ErrorContains(t, err, want, step)
	}
}

func TestStepOverridesOnlyItsOwnSettings(t *testing.T) {
	r := runner{session: &Session{Settings: map[string]testbed.Settings{testbed.Orders: {TimeoutMs: 2000, SerialMs: 70}}}}
	got := r.settings(&Step{Service: testbed.Orders, Settings: testbed.Settings{TimeoutMs: 500}})
	require.Equal(t, testbed.Settings{TimeoutMs: 500, SerialMs: 70}, got)
}
