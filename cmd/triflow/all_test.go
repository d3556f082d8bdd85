package main

import (
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestDemoRelaxesOnlyTheDefaultCooldown(t *testing.T) {
	cooldown := func(args ...string) time.Duration {
		var c allCmd
		k, err := kong.Must(&c, settings.Units(), kong.DefaultEnvars("TRIFLOW")).Parse(args)
		require.NoError(t, err)
		c.setDemoDefaults(k)
		return c.Remediation.Planner.Cooldown
	}
	require.Equal(t, 10*time.Minute, cooldown())
	require.Zero(t, cooldown("--demo"))
	require.Equal(t, 10*time.Minute, cooldown("--demo", "--remediation-cooldown=10m"))
	t.Setenv("TRIFLOW_REMEDIATION_COOLDOWN", "1m")
	require.Equal(t, time.Minute, cooldown("--demo"))
}

func TestEmptyDataFlagIsNotTheWorkingDirectory(t *testing.T) {
	var c allCmd

	_, err := kong.Must(&c, settings.Units()).Parse([]string{"--data", ""})
	require.NoError(t, err)
	require.Empty(t, c.Data)
}
