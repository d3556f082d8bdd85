package metricstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requests adds a counter and two histograms of the requests with one status.
func (b batch) requests(status string, start, at time.Duration, total int) batch {
	b.sum("requests", cumulative, start, at, float64(total))
	b.last().Sum().DataPoints().At(0).Attributes().PutStr("status", status)

	b.histograms("duration", cumulative, start, at, uint64(total))
	b.last().ExponentialHistogram().DataPoints().At(0).Attributes().PutStr("status", status)

	classic := b.scope.Metrics().At(b.scope.Metrics().Len() - 2)
	classic.Histogram().DataPoints().At(0).Attributes().PutStr("status", status)

	return b
}

// failuresIn returns the requests with the status 500 in one minute, for each metric that has any.
func (h *harness) failuresIn(minute int) (counts []float64) {
	end := baseTime.Add(time.Duration(minute) * time.Minute)

	found, _, err := h.ReadStreams(h.ctx, StreamQuery{Start: end.Add(-time.Minute).UnixMilli(), End: end.UnixMilli(), Limit: 100})
	require.NoError(h.t, err)

	for _, s := range found {
		switch {
		case s.Attributes["status"] != "500":
		case s.Rate:
			counts = append(counts, s.Values[0]*60)
		default:
			counts = append(counts, s.Counts[0])
		}
	}

	return counts
}

func TestFirstPointOfNewStream(t *testing.T) {
	const now = 30 // in minutes

	for name, tt := range map[string]struct {
		// Successful requests are exported each minute in [from, to].
		from, to int
		// The stream of the failures has a start time, and totals by minute.
		start     time.Duration
		totals    map[int]int
		isCounted bool
	}{
		"old process":           {to: now, start: -day, totals: map[int]int{now: 120}, isCounted: true},
		"process of 30 minutes": {to: now, totals: map[int]int{now: 120}, isCounted: true},
		"process of 5 minutes":  {from: 26, to: now, start: 25 * time.Minute, totals: map[int]int{now: 120}, isCounted: true},
		"start at first event":  {to: now, start: now*time.Minute - time.Second, totals: map[int]int{now: 120}, isCounted: true},
		"first scrape":          {from: now, to: now, start: -day, totals: map[int]int{now: 120}},
		"partial first scrape":  {from: now - 1, to: now, start: -day, totals: map[int]int{now: 120}},
		"stream that returns":   {to: now, start: -day, totals: map[int]int{1: 120, now: 120}},
		"changed attributes":    {to: now - 1, start: -day, totals: map[int]int{now: 120}},
		"large total":           {to: now, start: -day, totals: map[int]int{now: 50_000}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, 1000)

			for minute := tt.from; minute <= now; minute++ {
				at := time.Duration(minute) * time.Minute
				if minute == now {
					h.restart()
				}

				if minute <= tt.to {
					h.write(newBatch().requests("200", -day, at, 100_000+120*min(minute, now-1)))
				}

				if total := tt.totals[minute]; total > 0 {
					h.write(newBatch().requests("500", tt.start, at, total))
				}
			}

			if tt.isCounted {
				require.Equal(t, []float64{120, 120, 120}, h.failuresIn(now))
			} else {
				require.Empty(t, h.failuresIn(now))
			}
		})
	}
}

func TestStreamOfAnotherProcessIsNotNew(t *testing.T) {
	h := newHarness(t, 1000)
	for minute := 1; minute <= 5; minute++ {
		h.write(newBatch().requests("200", -day, time.Duration(minute)*time.Minute, 120*minute))
	}

	h.write(batchOf(attrs{"service.name": "cart", "service.instance.id": "c2"}).requests("500", -day, 5*time.Minute, 120))
	require.Empty(t, h.failuresIn(5))
}

func TestStreamThatExceededTheSeriesLimitIsNotNew(t *testing.T) {
	h := newHarness(t, 8)

	export := func(minute int) Counts {
		at := time.Duration(minute) * time.Minute
		return h.write(newBatch().requests("200", -day, at, 120*minute).requests("500", -day, at, 120))
	}

	for minute := 1; minute < 5; minute++ {
		counts := export(minute)
		require.NotZero(t, counts[Stored])
		require.NotZero(t, counts[SeriesLimit])
	}

	h.opts.MaxSeries = 1000
	h.restart()
	export(5)

	require.NotContains(t, h.failuresIn(5), 120.0)
}

func TestEssentialMetricsAreStoredAfterAFlood(t *testing.T) {
	h := newHarness(t, 400)

	// Many services fill the capacity that a single one has to leave free.
	for i := range 420 {
		h.write(batchOf(attrs{"service.name": fmt.Sprint("s", i)}).gauge(fmt.Sprint("app.m", i), 0, 1, nil))
	}

	counts := h.write(newBatch().gauge("app.other", 0, 1, nil).gauge("k8s.container.restarts", 0, 3, nil).gauge("container.cpu.usage", 0, 0.2, nil))
	require.Equal(t, Counts{Stored: 2, SeriesLimit: 1}, counts)
	h.expect("k8s_container_restarts", 0, 3)
	h.expect("count(target_info)", 0, 1)
}
