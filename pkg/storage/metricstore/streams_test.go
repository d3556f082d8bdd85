package metricstore

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// streams returns the streams after a time by name, with times in seconds since baseTime.
func (h *harness) streams(after time.Duration) map[string]Stream {
	found, _, err := h.ReadStreams(h.ctx, StreamQuery{Start: baseTime.Add(after).UnixMilli(), End: baseTime.Add(day).UnixMilli(), Limit: 100})
	require.NoError(h.t, err)

	byName := map[string]Stream{}
	for _, s := range found {
		for i := range s.Times {
			s.Times[i] = (s.Times[i] - baseTime.UnixMilli()) / 1000
		}

		byName[s.Name] = s
	}
	require.Len(h.t, byName, len(found))
	return byName
}

func TestReadStreamsRestoresOTLPAfterReorderingAndRestart(t *testing.T) {
	const step = 10 * time.Second
	h := newHarness(t, 1000)
	for _, i := range []uint64{3, 1, 2} {
		at := time.Duration(i) * step
		b := newBatch().gauge("Queue.Wait", at, float64(i), attrs{"queue.name": "a"})
		b.last().SetUnit("ms")
		b.sum("total", cumulative, 0, at, float64(10*i*i)).sum("delta", delta, at-step, at, float64(20*i-10))
		h.write(b.histograms("total", cumulative, 0, at, i*i).histograms("delta", delta, at-step, at, 2*i-1))
	}
	h.restart()
	got, times := h.streams(step), []int64{20, 30}
	require.Len(t, got, 7)
	require.Equal(t, Stream{
		ID: got["Queue.Wait"].ID, Name: "Queue.Wait", Unit: "ms", Attributes: map[string]string{"queue.name": "a"},
		Resource: &entity.Resource{Service: entity.Service{Name: "cart"}, Instance: "c1"},
		Columns:  restore.Columns{Times: times, Values: []float64{2, 3}},
	}, got["Queue.Wait"])

	for _, name := range []string{"total", "delta"} {
		require.Equal(t, restore.Columns{Times: times, Values: []float64{3, 5}, Rate: true}, got[name].Columns)

		for _, suffix := range []string{".classic", ".native"} {
			require.Equal(t, []float64{1.5, 1.5}, got[name+suffix].Values)
			require.Equal(t, []float64{3, 5}, got[name+suffix].Counts)
		}
	}
}

func TestReadStreamsOmitsBucketsAndConstantStreams(t *testing.T) {
	h := newHarness(t, 1000)

	for i := uint64(1); i <= 3; i++ {
		at := time.Duration(i) * 10 * time.Second

		b := newBatch().gauge("limit", at, 8, nil).gauge("used", at, float64(i), nil)
		b.sum("idle", cumulative, 0, at, 5).sum("steady", cumulative, 0, at, float64(10*i))
		h.write(b.histograms("duration", cumulative, 0, at, i))
	}

	found, _, err := h.ReadStreams(h.ctx, StreamQuery{
		Start: baseTime.Add(10 * time.Second).UnixMilli(), End: baseTime.Add(day).UnixMilli(), Limit: 100, OmitBuckets: true, OmitConstant: true,
	})
	require.NoError(t, err)

	byName := map[string]Stream{}
	for _, s := range found {
		byName[s.Name] = s
	}

	require.ElementsMatch(t, []string{"used", "steady", "duration.classic", "duration.native"}, slices.Collect(maps.Keys(byName)))
	require.Equal(t, []float64{1, 1}, byName["duration.classic"].Counts)
	require.Equal(t, []float64{1.5, 1.5}, byName["duration.classic"].Values)
}

func TestReadStreamsRestoresFederatedDistributions(t *testing.T) {
	h := newHarness(t, 1000)
	for i := 1.0; i <= 2; i++ {
		at := time.Duration(i) * time.Second
		b := batchOf(attrs{"service.name": "cart", "service_name": "cart", "service.instance.id": "10.1.0.7:80", "url.scheme": "http"})
		for bound, count := range map[string]float64{"1": 0, "2": 10, "+Inf": 10} {
			b.gauge("wait_bucket", at, i*count, attrs{"le": bound, "code": "200"})
		}
		b.gauge("wait_count", at, i*10, attrs{"code": "200"}).gauge("wait_sum", at, i*12, attrs{"code": "200"})
		b.gauge("gc", at, 7, attrs{"quantile": "0.9"}).gauge("gc_count", at, i, nil).gauge("gc_sum", at, i*3, nil)
		h.write(b.gauge("thread_count", at, 5, nil))
	}

	got := h.streams(0)
	require.Len(t, got, 3)
	require.Equal(t, restore.Columns{Times: []int64{2}, Values: []float64{1.2}, Counts: []float64{10}}, got["wait"].Columns)
	require.Equal(t, map[string]string{"code": "200"}, got["wait"].Attributes)
	require.Equal(t, []float64{3}, got["gc"].Values)
	require.Equal(t, []float64{5, 5}, got["thread_count"].Values)
	require.Equal(t, "cart", got["wait"].Resource.Service.ID())
}

func TestReadStreamsHandlesResetsGapsAndNaN(t *testing.T) {
	const s = time.Second
	h := newHarness(t, 1000)
	h.write(newBatch().sum("c", cumulative, 0, 10*s, 100).gauge("g", 10*s, math.NaN(), nil))
	h.write(newBatch().sum("c", cumulative, 15*s, 20*s, 10).gauge("g", 20*s, 1, nil))
	h.write(newBatch().sum("c", cumulative, 15*s, time.Hour, 50))
	got := h.streams(0)
	require.Equal(t, restore.Columns{Times: []int64{10, 20}, Values: []float64{10, 2}, Rate: true}, got["c"].Columns)
	require.Equal(t, []int64{20}, got["g"].Times)
}

func TestUpdatesSurviveRestartWithEarlierClock(t *testing.T) {
	h := newHarness(t, 1000)
	h.write(newBatch().gauge("g", time.Hour, 1, nil))
	_, before := h.Updates()
	h.restart()
	h.elapsed.Store(int64(-time.Hour))
	h.add(spans("cart", time.Minute, 1))

	window := func(end time.Duration, revision uint64) updates.Log {
		at := baseTime.Add(end).UnixMilli()
		return updates.Log{{Range: updates.Range{Start: at - 5000, End: at}, Revision: revision}}
	}
	logs, _ := h.Updates()
	require.Equal(t, UpdateLogs{
		evidencev1.Source_SOURCE_METRICS: window(time.Hour, before), evidencev1.Source_SOURCE_SPANS: window(time.Minute, before+1),
	}, logs[tenant.Default])
}
