package increments_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/summary"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// outputs holds the accumulators of some views, and a handle for each view. The first handle of each kind is nil.
type outputs struct {
	sums       increments.Accumulator
	summaries  summary.Accumulator
	rows       []*summary.Series
	histograms []*increments.Series
}

func newOutputs() *outputs {
	return &outputs{
		rows: []*summary.Series{
			nil, summary.NewSeries("shop", &summary.Key{Outcome: summary.OK}), summary.NewSeries("shop", &summary.Key{Outcome: summary.Failed}),
		},
		histograms: []*increments.Series{nil, increments.NewSeries("shop", "spans"), increments.NewSeries("shop", "instance")},
	}
}

// flush returns the increments by the name of their series and their time, and the merged rows.
func (o *outputs) flush(t *testing.T) (series map[string]map[int64]string, rows []*summary.Row) {
	series = map[string]map[int64]string{}

	for _, e := range o.sums.Flush(0) {
		for _, s := range incrementstest.Decode(parse(t, e)) {
			series[s.GetName()] = byTime(s.GetIncrements())
		}
	}

	// Each window is merged separately, because the blocks of a flush are not in the order of time.
	blocks := o.summaries.Flush(1)

	for _, window := range []int64{5000, 10_000} {
		merger := summary.NewMerger(summary.Ranges{{End: window}}, window)

		for _, b := range blocks {
			if b.Window == 0 || b.Window == window {
				merger.Add(1, b)
			}
		}

		merged, _ := merger.Rows()
		rows, _ = summary.DecodeRows(summary.EncodeRows(append(rows, merged...))) // this drops empty buckets
	}

	return series, rows
}

func byTime(all []*anomalyv1.Increment) map[int64]string {
	texts := map[int64]string{}
	for _, i := range all {
		texts[i.GetTime()] = i.String()
	}

	return texts
}

func TestViewsOfATallyEqualSeparateCounts(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var tallies increments.Tallies

		derived, separate := newOutputs(), newOutputs()
		durations := rapid.SliceOfNDistinct(rapid.Uint64Range(0, 1e11), 1, 50, rapid.ID).Draw(rt, "durations")

		for n, nanos := range durations {
			row := rapid.IntRange(0, 2).Draw(rt, "row")
			first, second := rapid.IntRange(0, 2).Draw(rt, "first"), rapid.IntRange(0, 2).Draw(rt, "second")
			window := rapid.SampledFrom([]int64{5000, 10_000}).Draw(rt, "window")
			trace := id.Trace{0: byte(n + 1)}

			views := increments.Views{Row: derived.rows[row], Histograms: [...]*increments.Series{derived.histograms[first], derived.histograms[second]}}

			for _, weight := range rapid.SampledFrom([][]float64{{1}, {2.5}, {1, -1}, {-1}}).Draw(rt, "weights") {
				tallies.Observe(views, window, nanos, weight, trace)

				if row > 0 {
					separate.summaries.Observe(separate.rows[row], window, nanos, weight, trace)
				}

				for _, i := range []int{first, second} {
					if i > 0 {
						separate.sums.Observe(separate.histograms[i], window, nanos, weight)
					}
				}
			}
		}

		tallies.Flush(&derived.sums, &derived.summaries)

		wantSeries, wantRows := separate.flush(t)
		series, rows := derived.flush(t)
		require.Equal(rt, wantSeries, series)
		require.Equal(rt, wantRows, rows)
	})
}
