package anomaly

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/ingest"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

// exportsOfAllTypes returns n exports that end at begin, with a gauge, a cumulative and a delta sum,
// and two histograms. The sender restarts after a third of them. Ten of the last 30 are anomalous.
func exportsOfAllTypes(n int) (exports [][]*metricsv1.Metric) {
	const (
		cumulative = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE
		delta      = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	)
	var start, fast, slow uint64
	for i := 1 - n; i <= 0; i++ {
		at := uint64(windowEnd(i).UnixNano())
		if i == 1-n || i == n/3-n {
			start, fast, slow = at-uint64(4*time.Second), 0, 0
		}

		value := noisy(-29, -20, 5)(i)
		fast += 40
		slow += uint64(value) - 35
		count, seconds := fast+slow, 0.5*float64(fast)+3*float64(slow)
		total, added := counter("total", windowEnd(i), int64(count)), counter("added", windowEnd(i), int64(value))
		total.GetSum().DataPoints[0].StartTimeUnixNano = start
		added.GetSum().AggregationTemporality = delta
		classic := &metricsv1.Histogram{AggregationTemporality: cumulative, DataPoints: []*metricsv1.HistogramDataPoint{{
			StartTimeUnixNano: start, TimeUnixNano: at, Count: count, Sum: &seconds, ExplicitBounds: []float64{1, 4}, BucketCounts: []uint64{fast, slow, 0},
		}}}
		native := &metricsv1.ExponentialHistogram{AggregationTemporality: cumulative, DataPoints: []*metricsv1.ExponentialHistogramDataPoint{{
			StartTimeUnixNano: start, TimeUnixNano: at, Count: count, Sum: &seconds,
			Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: -1, BucketCounts: []uint64{fast, 0, slow}},
		}}}
		exports = append(exports, []*metricsv1.Metric{
			gauge("level", windowEnd(i), value), total, added,
			{Name: "classic", Unit: "s", Data: &metricsv1.Metric_Histogram{Histogram: classic}},
			{Name: "native", Unit: "s", Data: &metricsv1.Metric_ExponentialHistogram{ExponentialHistogram: native}},
		})
	}
	return exports
}

func (h *harness) exportEach(exports [][]*metricsv1.Metric) {
	for _, metrics := range exports {
		h.export("a", metrics)
	}
}

// crash restarts the service without saving the baselines or a checkpoint.
func (h *harness) crash() {
	require.NoError(h.t, errors.Join(h.s.anomalies.Close(), h.s.store.Close()))
	h.open()
}

// scoredAnomalies describes the anomalies of single series exactly.
func (h *harness) scoredAnomalies() (out []string) {
	for _, a := range h.all() {
		if a.GetKind() != anomalyv1.AnomalyKind_ANOMALY_KIND_MULTIVARIATE {
			out = append(out, fmt.Sprintln(a.GetSeries().GetName(), a.GetId(), windowOf(a.GetEndTime()), a.GetScore(), a.GetValue(), a.GetExpected()))
		}
	}
	slices.Sort(out)
	return out
}

func TestDeliveryOfMetricsDoesNotChangeAnomalies(t *testing.T) {
	exports := exportsOfAllTypes(120)
	live := newHarness(t, nil)
	live.exportEach(exports)

	for _, name := range []string{"level", "total", "added", "classic.rate", "classic.mean", "native.rate", "native.mean"} {
		require.Contains(t, fmt.Sprint(live.anomalies()), "pay "+name+" -29-")
	}

	for name, deliver := range map[string]func(*harness){
		"at once": func(h *harness) { h.export("a", slices.Concat(exports...)) },
		"repeated": func(h *harness) {
			h.exportEach(exports[:100])
			h.exportEach(exports[50:])
		},
		"shuffled within a request": func(h *harness) {
			var shuffled []*metricsv1.Metric
			for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(exports)) {
				shuffled = append(shuffled, exports[i]...)
			}
			h.export("a", shuffled)
		},
		"restart": func(h *harness) {
			h.exportEach(exports[:95])
			h.restart(0)
			h.exportEach(exports[95:])
		},
		"crash before a snapshot": func(h *harness) {
			h.exportEach(exports[:95])
			h.crash()
			h.exportEach(exports[95:])
		},
		"crash after a snapshot": func(h *harness) {
			h.exportEach(exports[:60])
			require.NoError(h.t, h.s.monitor.SaveBaselines())
			h.exportEach(exports[60:95])
			h.crash()
			h.exportEach(exports[95:])
		},
		"crash before evaluation": func(h *harness) {
			h.exportEach(exports[:60])
			require.NoError(h.t, h.s.monitor.SaveBaselines())
			h.s.ingester.(*ingest.Ingester).Monitor = nil
			h.exportEach(exports[60:])
			h.crash()
			h.wait(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, nil)
			deliver(h)
			require.Equal(t, live.scoredAnomalies(), h.scoredAnomalies())
		})
	}
}

// countingStore counts the reads of OTLP points, and fails them while err is set.
type countingStore struct {
	*metricstore.Store
	reads int
	err   error
}

func (s *countingStore) ReadPoints(ctx context.Context, ref *metricstore.StreamRef, start, end int64) ([]metricstore.Point, error) {
	s.reads++
	if s.err != nil {
		return nil, s.err
	}
	return s.Store.ReadPoints(ctx, ref, start, end)
}

// countReads replaces the monitor that evaluates metrics.
func (h *harness) countReads() *countingStore {
	store := &countingStore{Store: h.s.store}
	m, err := monitor.New(monitor.Options{
		Detector: h.cfg.options(), Multivariate: h.cfg.MultivariateMethod, ResolveTimeout: resolveTimeout, SeriesTTL: seriesTTL,
		MaxSeries: h.cfg.detectedSeries(nil), Store: store, Anomalies: h.s.anomalies, Now: h.deps.Now,
	})
	require.NoError(h.t, err)
	h.s.monitor = m
	h.s.ingester.(*ingest.Ingester).Monitor = m
	h.s.Register(h)
	return store
}

func TestHealthyMetricsInOrderAreNotReadBack(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.FalseAlarmsPerDay = 0.0001 })
	store := h.countReads()
	for exports := range slices.Chunk(exportsOfAllTypes(1300)[:1260], 10) {
		h.export("a", slices.Concat(exports...))
		h.wait(0)
	}
	require.Zero(t, store.reads, h.anomalies())
}

func TestFailedReadOfUnorderedMetricsIsRepeated(t *testing.T) {
	h := newHarness(t, nil)
	store, points := h.countReads(), utilization()
	slices.Reverse(points)

	store.err = errors.New("disk error")
	h.export("a", points)
	require.ErrorIs(t, h.s.evaluate(t.Context()), store.err)
	require.Empty(t, h.anomalies())

	store.err = nil
	h.wait(0)
	require.Equal(t, []string{"pay cpu.utilization -4-"}, h.anomalies())
}

func TestMetricAnomalyIsLocalizedByStoredAttributes(t *testing.T) {
	h := newHarness(t, nil)
	for i, version := range []string{"1", "1", "2", "2"} {
		h.sequence++
		resource := map[string]string{"service.name": "pay", "service.instance.id": fmt.Sprint(i), "service.version": version}
		h.deliver(resourceBatch(t, h.sequence, resource, threads(-80, 0, noisy(-5, 0, float64(1+i/2*3)))))
	}

	got, err := h.LocalizeAnomaly(t.Context(), &anomalyv1.LocalizeAnomalyRequest{Id: h.all()[0].GetId()})
	require.NoError(t, err)
	require.Empty(t, got.GetUnavailableReason())
	require.Equal(t, map[string]string{"service.version": "2"}, got.GetBreakdowns()[0].GetCauses()[0].GetAttributes())
}
