package system

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/disk"
	"github.com/triflow/triflow/test/harness/restcheck"
)

// newDisk returns a file system whose power can be cut.
func newDisk(t *testing.T) *disk.Disk {
	if os.Getuid() != 0 {
		testenv.Missing(t, "mounting a file system requires root")
	}

	d, err := disk.New(t.TempDir(), 2<<30)
	if err != nil {
		testenv.Missing(t, "loop devices and mkfs.ext4: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, d.Close()) })

	return d
}

// The power of "triflow all" is cut at random times during a fault, and directly after the page and the approval.
func TestIntegrationPowerCutLosesNoSpanPageOrApproval(t *testing.T) {
	t.Parallel()

	const randomCuts = 3

	d := newDisk(t)
	o := newOutage(t, time.Now())
	data := filepath.Join(d.Dir, "data")

	s := startAll(t, data, o.flags...)
	stopExports := o.exportTo(t, s.otlpHTTP)

	cutPowerWithin := func(maxDelay time.Duration) {
		delay := rand.N(maxDelay)
		time.Sleep(delay)

		// A machine without power acknowledges nothing more.
		require.NoError(t, s.gateway.cmd.Process.Signal(syscall.SIGSTOP))
		require.NoError(t, d.CutPower())
		s.gateway.kill()
		stopExports()
		t.Logf("cut the power after %v, with %d acknowledged spans", delay, o.acknowledged)

		require.NoError(t, d.Remount())
		s = startAll(t, data, o.flags...)
		stopExports = o.exportTo(t, s.otlpHTTP)
		require.NotContains(t, s.gateway.output.String(), "quarantine")
	}

	for range randomCuts {
		cutPowerWithin(8 * time.Second)
	}

	o.awaitPage(s)
	cutPowerWithin(10 * time.Millisecond)

	plan := s.approvePlan()
	cutPowerWithin(10 * time.Millisecond)

	for range randomCuts {
		cutPowerWithin(8 * time.Second)
	}

	stopExports()
	o.requireNothingLost(s, plan)
}

func TestIntegrationPowerCutLosesNoAcknowledgedMetricPoint(t *testing.T) {
	t.Parallel()

	d := newDisk(t)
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
