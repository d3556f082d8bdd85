package spanseries

import (
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/stretchr/testify/require"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestLabelsDetermineHowEventsCount(t *testing.T) {
	for name, test := range map[string]struct {
		labels                  map[string]string
		included, errors, timed float64
	}{
		"successful":   {nil, 10, 0, 10},
		"failed":       {map[string]string{Failed: True}, 10, 10, 10},
		"own error":    {map[string]string{OwnError: True}, 10, 10, 10},
		"error status": {map[string]string{StatusCode: "STATUS_CODE_ERROR"}, 10, 10, 10},
		"abandoned":    {map[string]string{Failed: True, Abandoned: True}, 10, 0, 10},
		"long-running": {map[string]string{Failed: True, LongRunning: True}, 10, 10, 0},
		"excluded":     {map[string]string{Failed: True, Excluded: True}, 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			d := &anomalyv1.Distribution{Sum: 10, BucketIndexes: []int32{0}, BucketCounts: []float64{10}}
			var ws Windows
			ws.Add(&anomalyv1.IncrementSeries{Labels: test.labels, Increments: []*anomalyv1.Increment{{Time: 5000, Count: 10, Distribution: d}}})
			got := ws.At(5000)
			_, timed := P90(&got)
			require.Equal(t, []float64{10, test.included, test.errors, test.timed}, []float64{got.Count, got.Included, got.Errors, timed})
			require.Equal(t, test.timed, got.Durations.Sum)
		})
	}
}

func TestNativeBucketsEqualThoseOfAnIncrement(t *testing.T) {
	native, listed := Histogram{Count: 10}, Histogram{Count: 10}
	native.AddNativeBuckets(&histogram.FloatHistogram{
		ZeroCount: 1, PositiveSpans: []histogram.Span{{Offset: -3, Length: 2}, {Offset: 4, Length: 1}}, PositiveBuckets: []float64{2, 3, 4},
	})
	listed.addBuckets(&anomalyv1.Distribution{BucketIndexes: []int32{-2, 3}, BucketCounts: []float64{3, 1}})
	listed.addBuckets(&anomalyv1.Distribution{ZeroCount: 1, BucketIndexes: []int32{-3, 3}, BucketCounts: []float64{2, 3}})
	require.Equal(t, listed, native)
}

func TestWindowsStayInTimeOrder(t *testing.T) {
	var ws Windows
	for _, time := range []int64{10_000, 5000, 10_000} {
		ws.Ensure(time).Count++
	}
	require.Equal(t, Windows{{5000, Totals{Count: 1}}, {10_000, Totals{Count: 2}}}, ws)
	require.Zero(t, ws.At(15_000))
}
