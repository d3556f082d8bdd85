package anomaly

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// noisy returns reproducible values around 40, multiplied by factor in [from, to].
func noisy(from, to int, factor float64) func(n int) float64 {
	return func(n int) float64 {
		value := 38 + 4*rand.New(rand.NewPCG(uint64(n), 1)).Float64()
		if from <= n && n <= to {
			return value * factor
		}
		return value
	}
}

func steady(n int) float64 { return noisy(0, 0, 1)(n) }

// gauges returns the points [from, to] of a gauge, where point 0 is at begin.
func gauges(name string, interval time.Duration, from, to int, value func(n int) float64) (all []*metricsv1.Metric) {
	for n := from; n <= to; n++ {
		all = append(all, gauge(name, begin.Add(time.Duration(n)*interval), value(n)))
	}
	return all
}

func threads(from, to int, value func(window int) float64) []*metricsv1.Metric {
	return gauges("threads", 5*time.Second, from, to, value)
}

// export sends metrics from an instance of the service "pay".
func (h *harness) export(instance string, metrics []*metricsv1.Metric) {
	h.sequence++
	h.deliver(resourceBatch(h.t, h.sequence, map[string]string{"service.name": "pay", "service.instance.id": instance}, metrics))
}

func (h *harness) all() []*anomalyv1.Anomaly {
	return h.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies()
}

func (h *harness) chart(a *anomalyv1.Anomaly) []*anomalyv1.ChartPoint {
	got, err := h.GetAnomaly(h.t.Context(), &anomalyv1.GetAnomalyRequest{Id: a.GetId()})
	require.NoError(h.t, err)
	return got.GetPoints()
}

func TestGaugesOfAnyScaleIntervalAndDirectionAreEvaluated(t *testing.T) {
	h, want := newHarness(t, nil), []string{}
	for interval, scale := range map[time.Duration]float64{time.Second: 1e-9, time.Minute: 1, time.Hour: 1e12} {
		for _, factor := range []float64{0.5, 2} {
			name := fmt.Sprint("m", interval, factor)
			h.export(name, gauges(name, interval, -80, 0, func(n int) float64 { return scale * noisy(-10, 0, factor)(n) }))
			want = append(want, fmt.Sprintf("pay %s %d-", name, -2*int(interval.Seconds())))
		}
	}
	require.ElementsMatch(t, want, h.anomalies())
}

func TestRareEventsAreNormalUntilTheyBurst(t *testing.T) {
	h, random := newHarness(t, nil), rand.New(rand.NewPCG(1, 2))
	var all []*metricsv1.Metric
	for n, total := -300, int64(0); n <= 0; n++ {
		for x := random.ExpFloat64(); x < 0.2; x += random.ExpFloat64() {
			total++
		}
		if n >= -5 {
			total += 15
		}

		all = append(all, counter("errors", windowEnd(12*n).Add(-time.Duration(random.IntN(1e7))), total))
	}
	h.export("a", all)
	require.Equal(t, []string{"pay errors -60-"}, h.anomalies())
	require.Equal(t, "1/s", h.all()[0].GetUnit())
}

func TestReplayWithRestartEqualsTheDetector(t *testing.T) {
	all := gauges("load", 5*time.Minute, -2400, -1, func(n int) float64 {
		return noisy(-230, -190, 3)(n%1000) + 10*math.Sin(2*math.Pi*float64(n)/288)
	})
	scores := map[float64]bool{}
	for _, falseAlarms := range []float64{0.1, 0.001} {
		h := newHarness(t, func(c *Config) { c.FalseAlarmsPerDay = falseAlarms })
		for i, part := range slices.Collect(slices.Chunk(all, 1200)) {
			if i == 1 { // during an anomaly
				h.restart(0)
			}
			h.export("a", part)
			h.wait(time.Second)
		}
		var want, got []string
		reference := detect.New(detect.Untyped, detect.Options{FalseAlarmsPerDay: falseAlarms})
		for _, m := range all {
			p := m.GetGauge().GetDataPoints()[0]
			if reference.Add(detect.Point{At: int64(p.GetTimeUnixNano()), Value: p.GetAsDouble()}).Change == detect.Closed {
				a := reference.Anomaly()
				want = append(want, fmt.Sprint(a.Start, a.End, a.Score))
			}
		}

		for _, a := range h.all() {
			got = append(got, fmt.Sprint(a.GetStartTime().AsTime().UnixNano(), a.GetEndTime().AsTime().UnixNano(), a.GetScore()))
			require.Greater(t, len(h.chart(a)), 60)
		}
		require.ElementsMatch(t, want, got)

		scores[h.all()[0].GetScore()] = true
	}
	require.Len(t, scores, 2, "the false-alarm rate must have an effect")
}

func TestOldOrCorruptSnapshotIsCompletedFromRecentData(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		h := newHarness(t, nil)
		path := filepath.Join(h.deps.Dir, "anomalies", "baselines")
		h.export("a", threads(-80, -21, steady))
		h.replay(-80, -21, healthy("pay"))
		h.wait(time.Second)
		require.NoError(t, h.s.monitor.SaveBaselines())

		old, err := os.ReadFile(path)
		require.NoError(t, err)
		if corrupt {
			old[len(old)/2]++
		}
		h.export("a", threads(-20, 0, noisy(-5, 0, 2)))
		h.replay(-20, 0, failing("pay", -5, 0))
		require.NoError(t, h.s.close())
		require.NoError(t, os.WriteFile(path, old, 0o600))
		h.open()
		h.wait(time.Second)
		require.Equal(t, []string{"pay service.error.ratio -5-", "pay threads -5-"}, h.anomalies())
	}
}

// The file has the baselines of threads and of the requests of pay, from the history up to window 0.
func TestSnapshotOfDetectorVersion5IsRestored(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", threads(0, 0, steady))
	h.replay(0, 0, healthy("pay"))
	h.wait(13 * time.Second)
	require.NoError(t, h.s.close())

	old, err := os.ReadFile(filepath.Join("testdata", "baselines-detector-v5"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(h.deps.Dir, "anomalies", "baselines"), old, 0o600))
	h.open()
	h.export("a", threads(1, 3, noisy(2, 3, 3)))
	h.live(1, 5, failing("pay", 2, 9))
	require.Equal(t, []string{"pay service.error.ratio 2-", "pay threads 2-"}, h.anomalies())
}

func TestIdleStreamKeepsItsBaselineUntilItExpires(t *testing.T) {
	h := newHarness(t, nil)
	scratch := h.s.anomalies.Scratch()
	h.export("a", threads(-4, 0, steady)) // too few to be absent
	h.export("a", gauges("queue", time.Hour, -40, 0, steady))
	h.wait(time.Second)

	before := scratch.Len()
	h.wait(time.Hour)
	require.Equal(t, before+1, scratch.Len(), "threads is evicted, and queue replaces its record")

	h.export("a", gauges("queue", time.Hour, 1, 1, noisy(1, 1, 5)))
	require.Equal(t, []string{"pay queue 720-"}, h.anomalies())

	h.replay(500, 720, healthy("pay"))

	for range 3 {
		h.wait(48 * time.Hour)
	}
	require.Zero(t, h.s.monitor.Stats().Series)
	require.Zero(t, h.s.monitor.Stats().PackedBytes)
	require.Zero(t, scratch.Len())
}

func TestDetectorsLeaveMemoryWhileTheLimitIsTooSmall(t *testing.T) {
	h := newHarness(t, nil)
	h.deps.Memory = membudget.New(1 << 30)
	h.restart(time.Second)

	h.export("a", threads(-500, -10, steady))
	inMemory := h.s.monitor.Stats().PackedBytes
	records := h.s.anomalies.Scratch().Len()

	h.deps.Memory.ObserveHeap(800, 1000)

	for window := -9; window <= 0; window++ {
		h.export("a", threads(window, window, steady))
	}

	require.Less(t, h.s.monitor.Stats().PackedBytes, inMemory/5)
	require.LessOrEqual(t, h.s.anomalies.Scratch().Len(), records+1, "each record replaces the previous one")
	require.Empty(t, h.anomalies())

	h.export("a", threads(1, 3, noisy(2, 3, 3)))
	require.Equal(t, []string{"pay threads 2-"}, h.anomalies())
}

func TestLongOutageIsNotLearnedByARestart(t *testing.T) {
	h := newHarness(t, nil)
	h.replay(-1100, 0, failing("pay", -1000, 9))
	h.replay(-1100, -1001, healthy("silent"))
	h.live(1, 4, failing("pay", -1000, 9))
	h.wait(time.Minute)
	h.replay(5, 16, failing("pay", 5, 99))
	h.restart(time.Second)
	h.live(17, 20, failing("pay", 5, 99))
	require.Subset(t, h.anomalies(), []string{"pay service.error.ratio -1000-", "silent service.request.rate -1000-"})
}

func TestNewInstanceStartsFromItsPeers(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", threads(-80, 0, steady))
	h.export("b", threads(-80, 0, steady))
	h.export("healthy", threads(-5, 0, noisy(-5, 0, 1.3)))
	h.export("faulty", threads(-5, 0, noisy(-5, 0, 10)))
	require.Equal(t, []string{"pay threads -5-"}, h.anomalies())
	require.Equal(t, "faulty", h.all()[0].GetEntities().GetInstance())

	h.export("large", threads(-80, 0, noisy(-80, 0, 5)))
	h.export("larger", threads(-5, 0, noisy(-5, 0, 50)))
	require.Len(t, h.all(), 1, "peers that disagree are not a baseline")
}

func TestAbsenceOfHourlyMetricSurvivesRestart(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", gauges("backups", time.Hour, -20, 0, steady))
	h.wait(time.Minute)
	h.wait(150 * time.Minute)
	require.Empty(t, h.anomalies())
	h.wait(time.Hour)
	h.restart(time.Second)
	h.wait(29 * time.Minute)
	require.Equal(t, []string{"pay backups 720- absent"}, h.anomalies())
	h.export("a", gauges("backups", time.Hour, 4, 4, steady))
	h.wait(time.Minute)
	require.Equal(t, []string{"pay backups 720-2880 absent"}, h.anomalies())
}

func TestLatePointsEndAnAbsence(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", threads(-40, 0, steady))
	h.wait(time.Second)
	h.wait(2 * time.Minute)
	require.Equal(t, []string{"pay threads 1- absent"}, h.anomalies())

	h.export("a", threads(1, 24, steady))
	h.wait(10 * time.Second)
	require.Equal(t, []string{"pay threads 1-22 absent"}, h.anomalies())
}

func TestSilenceThatIsNotAnAbsence(t *testing.T) {
	for name, scenario := range map[string]func(*harness){
		"replaced instance": func(h *harness) { h.export("b", threads(2, 24, steady)); h.wait(2 * time.Minute) },
		"Triflow was down":  func(h *harness) { h.restart(2 * time.Minute); h.wait(0); h.export("a", threads(24, 24, steady)) },
		"backfill":          func(h *harness) { h.export("b", threads(-2000, -1900, steady)) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, nil)
			h.export("a", threads(-40, 0, steady))
			h.wait(time.Second)
			scenario(h)
			h.wait(10 * time.Second)
			require.Empty(t, h.anomalies())
		})
	}
}

func TestChartShowsTheExpectedBand(t *testing.T) {
	h := newHarness(t, nil)
	h.export("a", threads(-1100, -995, noisy(-1000, 0, 100)))
	h.export("a", threads(-994, -991, noisy(-1000, 0, 100)))
	a := h.all()[0]
	require.Equal(t, anomalyv1.AnomalyKind_ANOMALY_KIND_LEVEL_SHIFT, a.GetKind())
	require.Regexp(t, `^threads rose to \d{4} \(expected [\d.]+\)\.$`, a.GetDescription())
	require.Len(t, h.chart(a), 70)

	for i, p := range h.chart(a) {
		require.InDelta(t, 40, p.GetBand().GetExpected(), 3)
		require.Equal(t, i >= 60, p.GetValue() > p.GetBand().GetUpper())
	}
	h.export("a", threads(-990, 0, noisy(-1000, 0, 100)))
	long := h.chart(a)
	require.LessOrEqual(t, len(long), 400)
	require.Equal(t, -1060, windowOf(long[0].GetTime()))
	require.InDelta(t, 0, windowOf(long[len(long)-1].GetTime()), 6)

	_, err := h.GetAnomaly(tenant.NewContext(t.Context(), "acme"), &anomalyv1.GetAnomalyRequest{Id: a.GetId()})
	require.Equal(t, codes.NotFound, status.Code(err))
}
