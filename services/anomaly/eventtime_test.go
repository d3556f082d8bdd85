package anomaly

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestLateAndSkewedServicesAreDetectedAsFastAsPunctualOnes(t *testing.T) {
	h := newHarness(t, nil)
	offsets := []int{-60, -4, 0, 3, 60}
	h.live(1, 23, func(n int) (all []load) {
		for _, offset := range offsets {
			all = append(all, failing(fmt.Sprint(offset), 20+offset, 999)(n+offset)...)
		}
		return all
	})
	var want []string
	for _, offset := range offsets {
		want = append(want, fmt.Sprintf("%d service.error.ratio %d-", offset, 20+offset))
	}
	require.ElementsMatch(t, want, h.anomalies(), "10 s after the second failing window")
}

func TestOnlyACompletedWindowTriggersAReportOfProgress(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 4, healthy("pay"))
	<-h.s.monitor.WindowCompleted()

	h.wait(time.Second)
	require.Empty(t, h.s.monitor.WindowCompleted())
	h.wait(time.Second) // the window that ended 7 s ago
	require.Len(t, h.s.monitor.WindowCompleted(), 1)
}

func TestOutlierTimestampsHaveNoEffect(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 30, func(n int) []load {
		all := failing("pay", 25, 99)(n)
		if n == 1 || n == 20 {
			all = append(all, load{window: n + 100, service: "pay", ok: 1}, load{window: -300_000_000, service: "pay", ok: 1})
		}
		return all
	})
	require.Equal(t, []string{"pay service.error.ratio 25-"}, h.anomalies())
}

// replicas returns two replicas of a service. The second has most of the traffic, fails in the
// windows 80 to 85, and delivers the windows that second returns.
func replicas(second func(now int) (from, to int)) func(int) []load {
	return func(now int) []load {
		all := []load{{window: now, service: "pay", instance: "a", ok: 100}}
		for n, to := second(now); n <= to; n++ {
			all = append(all, failing("pay", 80, 85)(n)...)
		}
		return all
	}
}

func TestWindowsWaitForAReplicaWithASteadyLag(t *testing.T) {
	h := newHarness(t, nil)
	fiveMinutesLate := replicas(func(now int) (int, int) { return now - 60, now - 60 })
	h.live(1, 139, fiveMinutesLate)
	require.Empty(t, h.anomalies())

	h.live(140, 155, fiveMinutesLate)
	require.Equal(t, []string{"pay service.error.ratio 80-88"}, h.anomalies())
}

func TestStalledReplicaIsNotADrop(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 155, replicas(func(now int) (from, to int) {
		switch {
		case now == 100:
			return 52, now
		case now >= 52 && now < 100:
			return 1, 0
		}
		return now, now
	}))

	require.Zero(t, h.changes.Load(), h.anomalies())
	require.NotZero(t, h.ledger().GetUnevaluatedSpanPoints()["late"])
}

func TestDeadReplicaIsADropAfterSixMinutes(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 100, replicas(func(now int) (int, int) { return now, min(now, 20) }))
	require.Equal(t, []string{"pay service.request.rate 92-"}, h.anomalies())
}

func TestLateDataDoesNotReviseADrop(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 20, healthy("pay"))
	h.wait(20 * time.Second)
	require.Equal(t, []string{"pay service.request.rate 21-"}, h.anomalies())
	h.wait(3 * time.Minute)
	h.replay(21, 60, failing("pay", 30, 35))
	h.live(61, 66, healthy("pay"))
	require.Equal(t, []string{"pay service.request.rate 21-61"}, h.anomalies())
	require.Equal(t, 100.0/(200+30%7), h.values("service.error.ratio")[29], "late data is stored at its own time")
}

func TestBacklogAndOutageAreNotSilence(t *testing.T) {
	h := newHarness(t, nil)
	h.live(1, 20, healthy("pay"))
	h.backlog.Backlogs = []*anomalyv1.Backlog{{Signal: handoffv1.Signal_SIGNAL_TRACES, ReceiveTime: timestamppb.New(windowEnd(21))}}
	h.wait(200 * time.Second)
	h.replay(21, 60, healthy("pay"))
	h.restart(200 * time.Second)
	h.live(101, 110, healthy("pay"))
	require.Zero(t, h.changes.Load(), h.anomalies())
}

func TestReplayAndRestartGiveTheLiveResult(t *testing.T) {
	const windows = 200
	traffic := func(n int) []load {
		all := slices.Concat(failing("pay", 20, 30)(n), failing("cart", 95, 105)(n))
		if n <= 60 { // stops while failing
			all = append(all, failing("mail", 55, 60)(n)[0], load{window: n, service: "pay", server: "mail", ok: 200})
		}
		if n >= 195 {
			all = append(all, load{window: n, service: "cart", severity: "error", ok: 20})
		}
		return all
	}
	result := func(h *harness) string {
		h.wait(5 * time.Second)
		h.wait(8 * time.Second)
		series, err := h.QuerySeries(t.Context(), &anomalyv1.QuerySeriesRequest{})
		require.NoError(t, err)
		return protojson.Format(h.list(&anomalyv1.ListAnomaliesRequest{})) + protojson.Format(series)
	}
	live := newHarness(t, nil)
	live.live(1, windows, traffic)
	want := result(live)
	require.Equal(t, []string{
		"cart log.template.rate 195-", "cart service.error.ratio 95-108", "mail edge.fanout 61-", "mail edge.request.rate 61-",
		"mail service.error.ratio 55-60", "mail service.request.rate 61-", "pay service.error.ratio 20-33",
	}, live.anomalies())

	for name, between := range map[string]func(*harness){
		"at once":   func(*harness) {},
		"in parts":  func(h *harness) { h.wait(time.Second) },
		"restarted": func(h *harness) { h.wait(time.Second); h.restart(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, nil)
			h.wait(3 * 365 * 24 * time.Hour)
			h.replay(1, 100, traffic)
			between(h)
			h.replay(101, windows, traffic)
			require.Equal(t, want, result(h))
		})
	}
}

func TestChangeOfHeadSamplingIsNotAnAnomaly(t *testing.T) {
	h := newHarness(t, nil)
	h.replay(-200, 0, func(n int) []load {
		switch {
		case n < -150 || n > -40:
			return []load{{window: n, service: "pay", ok: 198, failed: 2}}
		case n == -100:
			return []load{{window: n, service: "pay", failed: 1, weight: 1000}}
		case n%5 == 0:
			return []load{{window: n, service: "pay", ok: 1, weight: 1000}}
		}
		return nil
	})
	h.live(1, 10, failing("pay", 5, 10))
	require.Equal(t, []string{"pay service.error.ratio 5-"}, h.anomalies())
}

func TestFaultOfEitherReplicaIsDetectedWhenOneIsAhead(t *testing.T) {
	for _, offsets := range [][2]int{{56, 0}, {0, 56}} {
		h, faulty, other := newHarness(t, nil), offsets[0], offsets[1]
		h.live(1, 29+faulty, func(n int) []load {
			return append(failing("pay", 26+faulty, 999)(n+faulty), load{window: n + other, service: "pay", instance: "b", ok: 200})
		})

		want := []string{fmt.Sprintf("pay service.error.ratio %d-", 26+faulty)}
		require.Equal(t, want, h.anomalies())
		h.restart(time.Second)
		h.wait(time.Second)
		require.Equal(t, want, h.anomalies())
	}
}

func TestSkewedReplicaDoesNotChangeTheRate(t *testing.T) {
	for _, offset := range []int{-20, 20} {
		for name, active := range map[string][2]int{"always": {1, 999}, "starts": {50, 999}, "stops": {1, 50}} {
			t.Run(fmt.Sprint(name, offset), func(t *testing.T) {
				h, each := newHarness(t, nil), 200.0
				traffic := func(n int) []load {
					if n < active[0] || n > active[1] {
						return []load{{window: n, service: "pay", ok: 2 * each}}
					}
					return []load{{window: n, service: "pay", ok: each}, {window: n + offset, service: "pay", instance: "b", ok: each}}
				}
				h.live(1, 100, traffic)
				require.Empty(t, h.anomalies())
				h.restart(0)
				h.wait(time.Second)
				require.Empty(t, h.anomalies())

				each *= 10
				h.live(101, 130, traffic)
				require.Len(t, h.anomalies(), 1, "a real increase")
			})
		}
	}
}
