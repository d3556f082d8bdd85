package meter

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"pgregory.net/rapid"
)

func TestCumulativeAndDeltaRatesMatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		totals, added := New(testLimits), New(testLimits)
		at, total := int64(100), 0.0
		for i := range rapid.IntRange(2, 20).Draw(t, "points") {
			from := at
			at += int64(rapid.IntRange(1, 90).Draw(t, "seconds"))
			grown := float64(rapid.IntRange(0, 1000).Draw(t, "grown"))
			total += grown
			a, _, _ := read(totals, request(sum(cumulative, number(100, at, total))))
			b, _, _ := read(added, request(sum(deltaTemporality, number(from, at, grown))))
			if i == 0 {
				require.Empty(t, a) // the first cumulative point has no delta
				continue
			}
			require.Equal(t, a, b)
		}
	})
}

// process reports an exponential histogram of identical values and occasionally downscales it.
type process struct {
	points []*metricsv1.ExponentialHistogramDataPoint
	counts []uint64 // excluding gaps
}

const top = 20 // initial scale; all observations are in bucket 2^20 - 1

// processes generates consecutive processes, with some points replaced by gaps.
func processes(t *rapid.T) (all []process) {
	now := int64(100)
	for range rapid.IntRange(1, 3).Draw(t, "processes") {
		p, start, scale, count := process{}, now, top, uint64(0)
		for range rapid.IntRange(1, 6).Draw(t, "points") {
			now += int64(rapid.IntRange(1, 9).Draw(t, "seconds"))
			count += uint64(rapid.IntRange(0, 5).Draw(t, "added"))
			scale -= rapid.IntRange(0, 6).Draw(t, "scale lowered by")
			scale = max(scale, 0)
			point := exponentialPoint(start, now, int32(scale), int32((1<<top-1)>>(top-scale)), float64(count), 0, count)
			if rapid.IntRange(0, 4).Draw(t, "gap") == 0 {
				point = &metricsv1.ExponentialHistogramDataPoint{StartTimeUnixNano: point.StartTimeUnixNano, TimeUnixNano: point.TimeUnixNano, Flags: 1}
			} else {
				p.counts = append(p.counts, count)
			}
			p.points = append(p.points, point)
		}
		now++
		all = append(all, p)
	}
	return all
}

// deliver sends the points in random order and batches, duplicating some.
func deliver(t *rapid.T, m *Meter, points []*metricsv1.ExponentialHistogramDataPoint, wrap func(...*metricsv1.ExponentialHistogramDataPoint) *metricsv1.Metric) {
	again := slices.DeleteFunc(slices.Clone(points), func(*metricsv1.ExponentialHistogramDataPoint) bool { return rapid.Bool().Draw(t, "once") })
	for order := rapid.Permutation(slices.Concat(points, again)).Draw(t, "order"); len(order) > 0; {
		n := rapid.IntRange(1, len(order)).Draw(t, "in one request")
		samples, _, _ := read(m, request(wrap(order[:n]...)))
		for _, r := range samples {
			require.GreaterOrEqual(t, r.Value, 0.0)
		}
		order = order[n:]
	}
}

func TestReorderedCumulativePointsSumPerProcess(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := processes(t)
		m := New(testLimits)
		var points []*metricsv1.ExponentialHistogramDataPoint
		for _, p := range all {
			points = append(points, p.points...)
		}
		deliver(t, m, points, totals)
		s := onlyStream(t, m)
		ordered := New(testLimits)
		read(ordered, request(totals(points...)))
		require.Equal(t, onlyStream(t, ordered).Points(), s.Points())
		for i, series := range onlyStream(t, ordered).Series {
			require.True(t, slices.Equal(series.Since(0), s.Series[i].Since(0)), series.Name)
		}
		for _, p := range all {
			if len(p.counts) == 0 {
				continue
			}
			added, sum, unknown := uint64(0), 0.0, uint64(0)
			for _, q := range s.Points() {
				if q.Start != int64(p.points[0].StartTimeUnixNano) {
					continue
				}
				if added, sum = added+q.DeltaCount, sum+q.DeltaSum; q.First {
					unknown = q.Count
				}
			}
			require.Equal(t, p.counts[len(p.counts)-1]-unknown, added)
			require.Equal(t, float64(p.counts[len(p.counts)-1]-unknown), sum)
		}
		gaps := slices.DeleteFunc(slices.Clone(points), func(p *metricsv1.ExponentialHistogramDataPoint) bool { return p.Flags == 0 })
		require.EqualValues(t, len(gaps), s.Stats.Gaps)
		before := len(s.Points())
		deliver(t, m, points, totals)
		require.Len(t, s.Points(), before, "duplicates must be ignored")
	})
}

func TestReorderedDeltaPointsCountOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var points []*metricsv1.ExponentialHistogramDataPoint
		want := uint64(0)
		for i := range rapid.IntRange(1, 12).Draw(t, "points") {
			n := uint64(rapid.IntRange(0, 9).Draw(t, "added"))
			want += n
			points = append(points, exponentialPoint(int64(100+i), int64(101+i), 3, 0, float64(n), n))
		}
		m := New(testLimits)
		deliver(t, m, points, func(some ...*metricsv1.ExponentialHistogramDataPoint) *metricsv1.Metric {
			metric := totals(some...)
			metric.GetExponentialHistogram().AggregationTemporality = deltaTemporality
			return metric
		})
		s, got := onlyStream(t, m), uint64(0)
		for _, p := range s.Points() {
			got += p.DeltaCount
		}
		require.Equal(t, want, got)
		require.Equal(t, want, s.head.distributions.all.Count)
		require.EqualValues(t, len(points), s.Stats.Finite)
	})
}

func TestBoundedStreamAcceptsPointsAtMostOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := New(Limits{Series: 1, Points: 3})
		accepted := map[int64]bool{}
		for range rapid.IntRange(1, 40).Draw(t, "points") {
			at := rapid.Int64Range(1, 30).Draw(t, "time")
			_, recorded, ignored := read(m, request(sum(deltaTemporality, number(0, at, 1))))
			require.Equal(t, 1, recorded+ignored)
			if ignored == 0 {
				require.False(t, accepted[at])
				accepted[at] = true
			}
		}
		s := onlyStream(t, m)
		require.LessOrEqual(t, len(s.Points()), 3)
		require.True(t, slices.IsSortedFunc(s.Points(), byTime))
		require.EqualValues(t, len(accepted), s.Stats.Finite)
	})
}
