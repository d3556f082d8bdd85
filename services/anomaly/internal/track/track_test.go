package track

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

func TestArrivalOrderDoesNotChangeAnomalies(t *testing.T) {
	found := 0
	rapid.Check(t, func(t *rapid.T) {
		cfg := Config{
			CheckpointPoints: 16, MaxPoints: 1000, Kind: detect.Rate, ResolveTimeout: time.Minute, TTL: 4 * time.Minute,
			ZeroFill: rapid.SampledFrom([]time.Duration{0, time.Minute, time.Hour}).Draw(t, "zero fill"),
			Options:  detect.DefaultOptions(),
		}
		var points []detect.Point
		arrivals, at := map[int64][]detect.Point{}, 1000*step
		for range 12 {
			value := rapid.SampledFrom([]float64{20, 20, 200}).Draw(t, "value")
			exposure := rapid.SampledFrom([]float64{5, 5, 0.05}).Draw(t, "exposure")
			at += rapid.SampledFrom([]int64{0, 0, 3, 15, 60}).Draw(t, "gap") * step
			for range 15 {
				at += step
				p := detect.Point{At: at, Value: value, Weight: value * exposure, Exposure: exposure}
				arrival := at + rapid.Int64Range(-10, 100).Draw(t, "delay")*step
				points, arrivals[arrival] = append(points, p), append(arrivals[arrival], p)
			}
		}

		all, arrived := Buffer(points), Buffer{}
		ordered, delayed, end := New(&cfg, &all), New(&cfg, &arrived), at+100*step
		ordered.Advance(end)
		var final []Anomaly
		for now := 900 * step; now <= end; now += step {
			for _, p := range arrivals[now] {
				arrived.Replace(&delayed, p.At, p.At, []detect.Point{p})
			}
			delayed.Advance(now)
			final = append(final, delayed.Compact(now, func() {})...)
		}
		require.Equal(t, ordered.Anomalies(), append(final, delayed.Anomalies()...))
		require.NotZero(t, delayed.Final())

		found += len(final)
	})
	require.NotZero(t, found)
}
