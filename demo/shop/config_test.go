package shop

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestDefaultConfigIsValid(t *testing.T) {
	require.NoError(t, settings.Defaults[Config]().Validate())
}

func TestValidateReportsAllErrors(t *testing.T) {
	cfg := Config{Endpoint: "nowhere", ControlAddress: ":", Rate: math.NaN(), Fault: "flood", FaultAfter: -time.Second}
	err := cfg.Validate()
	require.ErrorContains(t, err, `endpoint must be host:port, got "nowhere"`)
	require.ErrorContains(t, err, `control-address must be host:port, got ":"`)
	require.ErrorContains(t, err, "rate must be between 0.1 and 2000 per second, got NaN")
	require.ErrorContains(t, err, "fault-after must be between 0s and 24h, got -1s")
	require.ErrorContains(t, err, `unknown fault "flood": must be one of slow-leaf`)
}

func TestFaultTargetRequiresFault(t *testing.T) {
	cfg := settings.Defaults[Config]()
	cfg.FaultTarget = "search"
	require.ErrorContains(t, cfg.Validate(), "fault-target")
}
