package servicecmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

func TestFormatProcesses(t *testing.T) {
	const mib = 1 << 20

	text, err := formatProcesses([]*gatewayv1.ProcessMemory{
		{
			Service: "anomaly", Address: "10.0.0.5:7405", LimitBytes: 256 * mib, RuntimeBytes: 200 * mib, LiveBytes: 180 * mib,
			LimitTooSmall: true, Paused: true,
			Holders: []*gatewayv1.MemoryHolder{{Name: "storage_cache", UsedBytes: mib / 2, ShareBytes: 30 * mib}, {Name: "detectors", UsedBytes: 90 * mib}},
		},
		{Service: "logs", Address: "10.0.0.4:7404", Error: "timeout"},
		{Service: "gateway", RuntimeBytes: 30 * mib, LiveBytes: 10 * mib},
	})

	require.EqualError(t, err, "logs at 10.0.0.4:7404 is unreachable: timeout")
	require.Equal(t, `anomaly at 10.0.0.5:7405
  Live heap   180.0 MiB
  Go runtime  200.0 MiB
  Limit       256.0 MiB
  Warning     The limit is too small. Processing is paused, and telemetry waits in the ingestion WAL.

  HOLDER         USED      SHARE
  detectors      90.0 MiB  -
  storage_cache  0.5 MiB   30.0 MiB
  other          89.5 MiB  -

gateway
  Live heap   10.0 MiB
  Go runtime  30.0 MiB
  Limit       unknown

  HOLDER  USED      SHARE
  other   10.0 MiB  -
`, text)
}
