package diagnosis

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func (h *harness) poll() { require.NoError(h, h.s.monitor.Poll(h.Context())) }

// randomChange extends the open anomalies by one window, and may open, strengthen or end some.
func (h *harness) randomChange(rng *rand.Rand) {
	for range 5 {
		h.tick()
	}
	for _, id := range slices.Sorted(maps.Keys(h.anomalies)) {
		switch a, n := h.anomalies[id], rng.IntN(10); {
		case a.GetEndTime() != nil:
		case n == 0:
			a.EndTime, a.EndDetectTime = a.GetLastTime(), a.GetLastTime()
		case n == 1:
			a.Score += 2
			a.Peaks = append(a.Peaks, &anomalyv1.Peak{Time: a.GetLastTime(), Score: a.GetScore(), Value: 1})
		}
	}
	if rng.IntN(6) == 0 {
		series := []string{"service.latency.p90 ", "service.error.ratio ", "service.request.rate "}[rng.IntN(3)]
		a := h.openAnomaly(series+[]string{"front", "front", "shop", "store", "store"}[rng.IntN(5)], 6+4*rng.Float64(), 0.01, 0.5)
		a.StartTime = timestamppb.New(h.now.Add(-time.Duration(rng.IntN(4)) * eventtime.Step))
	}
}

func TestReplayGivesSameIncidentsAsLive(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	live := newHarness(t)
	live.open()
	for range 600 {
		live.randomChange(rng)
		live.poll()
	}
	want := live.incidents()
	require.Greater(t, len(want), 5)

	for _, restartInterval := range []time.Duration{215 * time.Second, 24 * time.Hour} {
		replay := newHarness(t)
		replay.anomalies, replay.clock = live.anomalies, live.now.AddDate(3, 0, 0)
		for replay.now.Before(live.now) {
			replay.now = replay.now.Add(min(restartInterval, live.now.Sub(replay.now)))
			replay.open()
			replay.poll()
			replay.poll() // one poll makes a limited number of steps
		}
		got := replay.incidents()
		require.Len(t, got, len(want))
		for i := range want {
			got[i].UpdateTime = want[i].GetUpdateTime()
			require.Equal(t, prototext.Format(want[i]), prototext.Format(got[i]))
		}
	}
}

func TestLateAnomaliesOpenOrJoinIncident(t *testing.T) {
	for _, late := range []string{"store", "front shop store"} {
		h := newHarness(t)
		h.open()
		h.openAnomaly("service.request.rate unrelated", 9, 1, 5)
		h.storeSlow()
		start := h.now
		for range 20 {
			h.tick()
		}
		h.endAnomalies()
		all := maps.Clone(h.anomalies)
		maps.DeleteFunc(h.anomalies, func(_ string, a *anomalyv1.Anomaly) bool { return strings.Contains(late, a.GetService()) })
		h.advance(5 * time.Minute)
		h.anomalies = all
		h.open()
		h.poll()

		require.Len(t, h.incidents(), 1)
		i := h.incidents()[0]
		require.Equal(t, "store is slow", i.GetTitle())
		require.Len(t, i.GetAnomalies(), 6)
		require.Equal(t, start, i.GetStartTime().AsTime())
		require.Equal(t, start.Add(20*time.Second), i.GetEndTime().AsTime())
	}
}

func TestAnomaliesOfClockAheadOpenOrJoinIncidentImmediately(t *testing.T) {
	for _, ahead := range []string{"store", "front shop store"} {
		h := newHarness(t)
		h.open()
		h.storeSlow()
		for _, a := range h.anomalies {
			if at := timestamppb.New(h.now.Add(5 * time.Minute)); strings.Contains(ahead, a.GetService()) {
				a.StartTime, a.LastTime, a.DetectTime, a.Peaks[0].Time = at, at, at, at
			}
		}
		h.poll()
		require.Len(t, h.incidents()[0].GetAnomalies(), 6)
		h.advance(20 * time.Second)
		h.endAnomalies()
		end := h.now
		h.open()
		h.advance(20 * time.Minute)
		require.Len(t, h.incidents(), 1)
		require.Equal(t, "store is slow", h.incidents()[0].GetTitle())
		require.Equal(t, end, h.incidents()[0].GetEndTime().AsTime())
	}
}

func TestIncidentIsWithdrawnWithItsAnomalies(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.storeSlow()
	h.poll()
	require.Len(t, h.incidents(), 1)
	h.anomalies = nil
	h.poll()
	require.Empty(t, h.incidents())
}

func TestCorrectedWatermarkSkipsNoAnomalies(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.openAnomaly("service.request.rate unrelated", 9, 1, 5)
	h.poll()
	h.now, h.clock = h.now.AddDate(-1, 0, 0), h.now
	h.storeSlow()
	h.tick()
	h.endAnomalies()
	h.advance(2 * time.Second)
	require.Len(t, h.incidents(), 1)
}

func TestAnomaliesOfClockBehindJoinIncident(t *testing.T) {
	for _, behind := range []string{"store", "front"} {
		for _, offset := range []time.Duration{150 * time.Second, 280 * time.Second} {
			h := newHarness(t)
			h.open()
			h.storeSlow()
			for _, a := range h.anomalies {
				if l := a.GetSeries().GetLabels(); l["service"] == behind || l["client"] == behind {
					at := timestamppb.New(h.now.Add(-offset))
					a.StartTime, a.LastTime, a.DetectTime, a.Peaks[0].Time = at, at, at, at
				}
			}
			h.advance(40 * time.Second)
			require.Len(t, h.incidents(), 1)
			require.Len(t, h.incidents()[0].GetAnomalies(), 6)
			require.Equal(t, "store is slow", h.incidents()[0].GetTitle())
		}
	}
}

func TestPointOfReplicaAheadDoesNotShiftIncident(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.storeSlow()
	for _, a := range h.anomalies {
		a.LastTime = timestamppb.New(h.now.Add(100 * time.Second))
	}
	h.poll()
	require.Equal(t, h.now, h.incidents()[0].GetStartTime().AsTime())
}
