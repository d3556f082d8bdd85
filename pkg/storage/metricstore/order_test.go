package metricstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestSamplesDoNotDependOnDelivery(t *testing.T) {
	ordered, shuffled, run := newHarness(t, 1e6), newHarness(t, 1e6), 0
	type event struct {
		start, at time.Duration
		n, total  uint64
	}
	rapid.Check(t, func(r *rapid.T) {
		// Runs share the stores, in separate time ranges, because opening a store is slow.
		run++
		ordered.t, shuffled.t = r, r
		service, origin := fmt.Sprint(run), time.Duration(run-15_000)*day
		send := func(h *harness, events []event, increments bool) {
			b := batchOf(attrs{"service.name": service, "service.id": service})
			var series []*anomalyv1.IncrementSeries
			for _, e := range events {
				b.gauge("gauge", e.at, float64(e.n), nil)
				b.sum("d", delta, e.start, e.at, float64(e.n)/10).histograms("d", delta, e.start, e.at, e.n)
				b.sum("c", cumulative, origin, e.at, float64(e.total)).histograms("c", cumulative, origin, e.at, e.total)
				series = append(series, spans(service, origin+(e.at-origin).Truncate(time.Minute), float64(e.n)))
			}

			counts := h.write(b)
			require.EqualValues(r, b.DataPointCount(), counts[Stored]+counts[Duplicate], counts)
			if increments {
				h.add(series...)
			}
		}
		var events []event
		last := event{at: origin}
		gaps := rapid.SampledFrom([]time.Duration{time.Millisecond, 7 * time.Second, 4 * time.Minute, 70 * time.Minute})

		for _, gap := range rapid.SliceOfN(gaps, 1, 6).Draw(r, "gaps") {
			n := rapid.Uint64Range(1, 9).Draw(r, "n")
			last = event{last.at, last.at + gap, n, last.total + n}
			events = append(events, last)
		}
		send(ordered, events, true)

		for chunk := range slices.Chunk(rapid.Permutation(events).Draw(r, "order"), rapid.IntRange(1, 4).Draw(r, "batch")) {
			send(shuffled, chunk, true)
			if rapid.IntRange(0, 15).Draw(r, "restart") == 15 {
				shuffled.restart()
			}
			if rapid.Bool().Draw(r, "retry") {
				send(shuffled, events[:rapid.IntRange(1, len(events)).Draw(r, "retried")], false)
			}
		}

		all := fmt.Sprintf(`{service_id=%q}[12h]`, service)
		require.Equal(r, ordered.text(all, last.at), shuffled.text(all, last.at))

		for _, query := range []string{"c_total", "d_classic_count", "histogram_count(d_native)", "histogram_count(span_seconds)"} {
			shuffled.expect(fmt.Sprintf("%s and on (service_id) gauge{job=%q}", query, service), last.at, float64(last.total))
		}
	})
}

func TestReorderedDeltas(t *testing.T) {
	h := newHarness(t, 100)
	jobs := func(i int, value float64) Counts {
		start := time.Duration(i) * 10 * time.Second
		return h.write(newBatch().sum("jobs", delta, start, start+10*time.Second, value))
	}
	for _, i := range []int{0, 2, 1, 3} {
		require.Equal(t, Counts{Stored: 1}, jobs(i, 10))
	}
	require.Equal(t, Counts{Duplicate: 1}, jobs(1, 10))
	require.Equal(t, Counts{Conflict: 1}, jobs(1, 11))
	h.expect("jobs_total", 20*time.Second, 20)
	h.expect("jobs_total", 30*time.Minute, 40)
	h.expect("jobs_total", 2*time.Hour)

	h.write(newBatch().sum("fast", delta, 0, 1, 1).sum("fast", delta, 1, 2, 1))
	h.expect("fast_total", 0, 2) // both deltas end in the same millisecond
}

// The first occurrence of an error creates a series that starts above zero.
func TestRateIncludesInitialValue(t *testing.T) {
	h := newHarness(t, 100)
	b := newBatch().sum("sent", cumulative, 0, time.Minute, 25).sum("added", delta, 0, time.Minute, 25)
	b.sum("queued", cumulative, 0, time.Minute, 25).last().Sum().SetIsMonotonic(false)
	h.write(b)
	h.add(spans("a", 30*time.Second, 25))

	for _, query := range []string{
		"increase(sent_total[5m])", "increase(added_total[5m])", "min_over_time(queued[5m])", "histogram_count(increase(span_seconds[5m]))",
	} {
		h.expect(query, time.Minute, 25)
	}
}

func TestIdleSeriesEndsAndResumes(t *testing.T) {
	h := newHarness(t, 100)
	h.add(spans("a", 0, 3), spans("a", day, 4))
	h.expect("histogram_count(span_seconds)", time.Hour, 3)
	h.expect("histogram_count(rate(span_seconds[1m]))", 30*time.Minute, 0)
	h.expect("span_seconds", 2*time.Hour)
	h.expect("histogram_count(span_seconds)", day-5*time.Second, 3)
	h.expect("histogram_count(span_seconds)", day, 7)
}

func TestRetractionLeavesNoSeries(t *testing.T) {
	h := newHarness(t, 100)
	h.add(spans("a", 0, 1), spans("a", 0, 2), spans("a", day, -1))
	h.add(spans("a", 0, -3), spans("a", day, 1))
	require.Empty(t, h.names())
	require.Empty(t, h.read("span_seconds", -day, 2*day, 0))
	h.expect("count_over_time(span_seconds[3d])", day)
}

func TestReadIncrements(t *testing.T) {
	h := newHarness(t, 100)
	wide := spans("a", time.Minute, 3)
	wide.Increments[0].Distribution = &anomalyv1.Distribution{Sum: 2, ZeroCount: 1, BucketIndexes: []int32{-53, -52, 15}, BucketCounts: []float64{0.5, 0.5, 1}}
	h.add(spans("a", 0, 100), spans("a", 5*time.Second, 1), wide, spans("a", 65*time.Second, 2), spans("b", time.Minute, 1), spans("a", 1e6, 1))
	require.Equal(t, Counts{Stored: 5, Invalid: 1}, h.ledger().SpanIncrements)

	base := baseTime.UnixMilli()

	minutes := h.read(`{service_id="a"}`, 0, day, time.Minute)[0].GetIncrements()
	require.EqualExportedValues(t, []*anomalyv1.Increment{
		{Time: base + 60_000, Count: 4, Distribution: &anomalyv1.Distribution{
			Sum: 2.1, ZeroCount: 1, BucketIndexes: []int32{-53, -52, 15}, BucketCounts: []float64{1.5, 0.5, 1},
		}},
		spans("a", 2*time.Minute, 2).Increments[0],
	}, minutes)

	total := h.read(`{service_id="a"}`, 0, day, 0)[0]
	require.Equal(t, 6.0, total.GetIncrements()[0].GetCount())
	require.Equal(t, []int64{base + 5000, base + 65_000}, []int64{total.GetFirstTime(), total.GetIncrements()[0].GetTime()})
	require.Positive(t, total.GetUpdateTime())
}
