package watermark

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	second = int64(time.Second)
	begin  = 1_800_000_000 * second
	traces = handoffv1.Signal_SIGNAL_TRACES
)

func stamp(at int64) *timestamppb.Timestamp { return timestamppb.New(time.Unix(0, at)) }

func key(service string) Key { return Key{"acme", traces, service} }

// cluster simulates ingestion and assembly.
type cluster struct {
	tracker      *Tracker
	now          int64
	backlogs     []*anomalyv1.Backlog
	progress     anomalyv1.ReportProgressRequest
	assemblyDown bool
}

func newCluster() *cluster { return &cluster{tracker: New(begin, Checkpoint{}), now: begin} }

func (c *cluster) send(service, instance string, latest int64) {
	c.progress.LastReceiveTime = stamp(c.now)
	c.progress.Senders = append(c.progress.Senders, &anomalyv1.SenderProgress{
		Tenant: "acme", ServiceId: service, Instance: instance, LatestTime: stamp(latest), ReceiveTime: stamp(c.now),
	})
}

func (c *cluster) wait(seconds int) (w Watermarks) {
	for range seconds {
		c.now += second
		c.tracker.AddBacklog(c.now, &anomalyv1.ReportBacklogRequest{Backlogs: c.backlogs})
		if c.progress.Signal = traces; !c.assemblyDown {
			c.tracker.AddProgress(c.now, &c.progress)
		}

		c.progress.Senders, w = nil, c.tracker.Compute(c.now, map[Key]Marks{})
	}
	return w
}

func TestWatermarksUnderDelayAndSkew(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		offsets := rapid.SliceOfN(rapid.Int64Range(-300*second, 300*second), 1, 4).Draw(t, "offsets")
		interval := rapid.IntRange(1, 30).Draw(t, "export interval")
		c, latest := newCluster(), make([]int64, len(offsets))
		for tick := range 70 {
			c.send("punctual", "", c.now)
			c.send("mixed", "punctual", c.now)

			for i, offset := range offsets {
				if tick%interval == 0 {
					latest[i] = c.now + offset
					c.send(strconv.Itoa(i), "", latest[i])
					c.send("mixed", strconv.Itoa(i), latest[i])
				}
			}

			w := c.wait(1)
			if tick < 35 {
				continue
			}

			punctual := c.now - second - Grace
			require.Equal(t, punctual, w.Of(key("punctual")).Complete)
			require.Equal(t, punctual, w.Of(key("mixed")).Lead)
			require.Equal(t, punctual, w.Tenants["acme"])

			for i, offset := range offsets {
				own := w.Of(key(strconv.Itoa(i)))
				require.InDelta(t, offset, own.Lead-punctual, float64(maxDelay))
				require.LessOrEqual(t, own.Complete, latest[i])
				require.LessOrEqual(t, w.Of(key("mixed")).Complete, latest[i])
			}
		}
	})
}

func TestQueuedDataStopsWatermarks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster()
		c.send("pay", "", c.now)
		c.wait(20)
		queued := c.now
		c.backlogs = []*anomalyv1.Backlog{{Signal: traces, ReceiveTime: stamp(queued)}}
		switch rapid.SampledFrom([]string{"WAL", "assembly", "assembly down"}).Draw(t, "where") {
		case "assembly":
			c.send("pay", "", c.now)
			c.backlogs, c.progress.PendingReceiveTime = nil, stamp(queued)
		case "assembly down":
			c.assemblyDown = true
		}

		w := c.wait(rapid.IntRange(1, 290).Draw(t, "seconds"))
		require.Less(t, w.Of(key("pay")).Lead, queued)
		require.Less(t, w.Tenants["acme"], queued)

		c.backlogs, c.progress.PendingReceiveTime, c.assemblyDown = nil, nil, false
		w = c.wait(2)
		require.Equal(t, c.now-second-Grace, w.Of(key("pay")).Lead)
	})
}

func TestTenantWaitsForSignalThatHasNotReported(t *testing.T) {
	c := newCluster()
	c.backlogs = []*anomalyv1.Backlog{{Signal: handoffv1.Signal_SIGNAL_LOGS}}
	c.send("pay", "", c.now)
	w := c.wait(299)
	require.Empty(t, w.Tenants)
	require.Greater(t, w.Of(key("pay")).Lead, begin)
	require.NotEmpty(t, c.wait(2).Tenants, "a service that stays down must not stop diagnosis")
}

func TestRecordingLeavesNoServiceBehind(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, at := newCluster(), begin/2
		stop := rapid.IntRange(1, 30).Draw(t, "stop")
		for tick := range 30 {
			at += rapid.Int64Range(60, 3600).Draw(t, "speed") * second
			if c.send("pay", "", at); tick < stop {
				c.send("stops", "", at)
			}

			w := c.wait(1)
			require.LessOrEqual(t, w.Tenants["acme"], min(at, w.Of(key("stops")).Lead))
		}
		require.Equal(t, at+time.Minute.Nanoseconds()-Grace, c.wait(60).Tenants["acme"], "the tail advances in real time")
	})
}

func TestEndOfInputCompletesTheLatestTelemetry(t *testing.T) {
	const recorded = begin - 3600*second

	c := newCluster()
	c.send("cart", "", recorded)
	require.Less(t, c.wait(1).Of(key("cart")).Complete, recorded)

	c.tracker.EndInput()
	require.Equal(t, recorded, c.tracker.Compute(c.now, map[Key]Marks{}).Of(key("cart")).Complete)
}
