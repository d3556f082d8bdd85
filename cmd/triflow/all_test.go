package main

import (
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestBannerAnnouncesIncidentOnlyAfterBaseline(t *testing.T) {
	for after, announced := range map[time.Duration]bool{20 * time.Second: false, time.Minute: true} {
		var out strings.Builder
		demoFlags{DemoFault: "slow-leaf", DemoFaultAfter: after}.printBanner(&out, "http://127.0.0.1:7070")
		require.Equal(t, announced, strings.Contains(out.String(), "an incident will appear"), out.String())
	}
}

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
