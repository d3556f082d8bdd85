package anomaly

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
)

// BenchmarkPush measures detection and storage per point.
func BenchmarkPush(b *testing.B) {
	const points = 1000
	r := newHarness(b, nil)
	for position := uint64(1); b.Loop(); position++ {
		b.StopTimer()
		r.clock.Add(int64(10 * time.Second))
		var all []*metricsv1.Metric
		for i := range points {
			all = append(all, gauge(fmt.Sprint("process.m", i), r.deps.Now(), float64(i)))
		}
		batch := metricsBatch(b, position, all...)
		batch.ReceiveTime = r.deps.Now()
		b.StartTimer()
		require.NoError(b, r.s.Push(b.Context(), batch))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*points), "ns/point")
}
