package telemetry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
)

func observeOneSecond(unit string, buckets Buckets) *metricspb.HistogramDataPoint {
	var s Sender
	s.Observe(Instrument{Unit: unit, Type: Histogram, Buckets: buckets}, time.Second, nil)

	return s.metrics[0].histograms(0, 0)[0]
}

func TestHistogramWithoutBucketsHasCountAndSum(t *testing.T) {
	point := observeOneSecond("milliseconds", NoBuckets)

	assert.EqualValues(t, 1, point.GetCount())
	assert.InDelta(t, 1000, point.GetSum(), 0)
	assert.Empty(t, point.GetBucketCounts())
	assert.Empty(t, point.GetExplicitBounds())
}

func TestSDKBucketsDoNotDependOnUnit(t *testing.T) {
	point := observeOneSecond("seconds", SDKBuckets)

	assert.Equal(t, []float64{0, 5}, point.GetExplicitBounds()[:2])
	assert.Equal(t, []uint64{0, 1}, point.GetBucketCounts()[:2])
}
