package anomaly

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/delivery/handoff"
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

// BenchmarkFleet measures the cost of 48,000 streams: 600 pods that each export 40 gauges and 40
// counters every 30 s. An iteration is one export of all pods.
func BenchmarkFleet(b *testing.B) {
	const pods, streamsPerPod, warmUpExports = 600, 80, 3
	h := newHarness(b, nil)
	random := rand.New(rand.NewPCG(1, 2))
	exports := 0
	export := func() {
		b.StopTimer()
		h.clock.Add(int64(30 * time.Second))
		exports++
		var batches []handoff.Batch
		for pod := range pods {
			var all []*metricsv1.Metric
			for i := range streamsPerPod / 2 {
				all = append(all, gauge(fmt.Sprint("level", i), h.deps.Now(), 100+random.NormFloat64()))
				all = append(all, counter(fmt.Sprint("events", i), h.deps.Now(), int64(3000*exports+random.IntN(50))))
			}
			h.sequence++
			batch := resourceBatch(b, h.sequence, map[string]string{"service.name": fmt.Sprint("s", pod/3), "k8s.pod.name": fmt.Sprint("p", pod)}, all)
			batch.ReceiveTime = h.deps.Now()
			batches = append(batches, batch)
		}
		b.StartTimer()

		for _, batch := range batches {
			require.NoError(b, h.s.Push(b.Context(), batch))
		}
	}
	empty := heapBytes()

	for range warmUpExports {
		export()
	}

	for b.Loop() {
		export()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*pods*streamsPerPod), "ns/point")
	b.ReportMetric(float64(heapBytes()-empty)/(pods*streamsPerPod), "heap-B/stream")
}

func heapBytes() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
