package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBannerAnnouncesIncidentOnlyAfterBaseline(t *testing.T) {
	for after, announced := range map[time.Duration]bool{20 * time.Second: false, time.Minute: true} {
		var out strings.Builder
		demoFlags{DemoFault: "slow-leaf", DemoFaultAfter: after}.printBanner(&out, "http://127.0.0.1:7070")
		require.Equal(t, announced, strings.Contains(out.String(), "an incident will appear"), out.String())
	}
}
