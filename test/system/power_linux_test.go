package system

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/disk"
	"github.com/triflow/triflow/test/harness/restcheck"
)

func TestIntegrationPowerCutLosesNoAcknowledgedMetricPoint(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		testenv.Missing(t, "mounting a file system requires root")
	}

	d, err := disk.New(t.TempDir(), 512<<20)
	if err != nil {
		testenv.Missing(t, "loop devices and mkfs.ext4: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, d.Close()) })

	data, start, points := filepath.Join(d.Dir, "data"), time.Now().Add(-time.Minute), 0
	awaitPoints := func(s *system) {
		check := restcheck.Check{
			Get: "/prometheus/api/v1/query", Query: map[string]string{"query": "count_over_time(power[1h])"}, Items: "data.result.*.value.1", Reduce: "sum",
		}
		s.gateway.await(time.Minute, strconv.Itoa(points)+" points", func() bool { return int(s.measure(check)) == points })
	}
	s := startAll(t, data)
	for range 2 { // a new TSDB, and a reopened one
		for range 20 {
			points++
			resp, body := s.postOTLP(metricPayload(resourceWith(), gaugeMetric("power", uint64(start.UnixNano())+uint64(points)*1e6, 1)))
			require.Equal(t, 200, resp.StatusCode, body)
		}
		awaitPoints(s)
		require.NoError(t, d.CutPower())
		s.gateway.kill()
		require.NoError(t, d.Remount())
		s = startAll(t, data)
		awaitPoints(s)
		require.NotContains(t, s.gateway.output.String(), "quarantine")
	}
}
