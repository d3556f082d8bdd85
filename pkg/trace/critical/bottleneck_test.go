package critical

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// path returns consecutive segments with the given durations for spans 0, 1 and so on.
func path(elapsed ...float64) (p Path) {
	now := uint64(0)
	for i, ns := range elapsed {
		p.Segments = append(p.Segments, Segment{Span: int32(i), Start: now, End: now + uint64(ns)})
		now += uint64(ns)
	}
	return p
}

func identity(i int32) int32 { return i }

func TestSlowTracesComparedWithRest(t *testing.T) {
	var agg Aggregator[int32]
	agg.Add(path(10, 30), 2, false, identity)
	agg.Add(path(20, 40), 1, false, identity)
	agg.Add(path(20, 180), 1, true, identity)
	list := agg.List()
	require.Equal(t, []int32{1, 0}, []int32{list[0].Key, list[1].Key})
	require.InDelta(t, 280./340, list[0].All.Share, 1e-12)
	require.Equal(t, Contribution{Share: 0.9, Mean: 180}, list[0].Slow)
	require.InDelta(t, 100./140, list[0].Rest.Share, 1e-12)
	require.InDelta(t, 100./3, list[0].Rest.Mean, 1e-12)
	require.Equal(t, []float64{-1, 1}, []float64{list[0].Low, list[0].High}, "one slow trace is too few for an interval")
	require.InDelta(t, 0, list[0].Difference+list[1].Difference, 1e-12)
}

func TestEmptyAggregator(t *testing.T) {
	var agg Aggregator[int32]
	require.Empty(t, agg.List())
	agg.Add(Path{}, 1, true, identity)
	require.Empty(t, agg.List())
}

func TestIntervalMatchesDirectFormula(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var agg Aggregator[int32]
	type drawn struct{ w, a, b float64 }
	var sets [2][]drawn
	for n := range 60 {
		d := drawn{float64(1 + r.IntN(4)), float64(r.IntN(1000)), float64(r.IntN(1000))}
		sets[n%2] = append(sets[n%2], d)
		agg.Add(path(d.a, d.b), d.w, n%2 == slow, identity)
	}

	variance, minSize := 0., math.Inf(1)
	for _, set := range sets {
		var a, all, w, w2, off float64
		for _, d := range set {
			a, all, w, w2 = a+d.w*d.a, all+d.w*(d.a+d.b), w+d.w, w2+d.w*d.w
		}

		for _, d := range set {
			off += math.Pow(d.w*(d.a-a/all*(d.a+d.b))/all, 2)
		}

		n := w * w / w2
		variance, minSize = variance+off*n/(n-1), min(minSize, n)
	}

	for _, b := range agg.List() {
		require.InDelta(t, studentQuantile(minSize-1)*math.Sqrt(variance), (b.High-b.Low)/2, 1e-9)
	}
}

func TestIntervalCoverage(t *testing.T) {
	r, covered := rand.New(rand.NewPCG(2, 1)), 0
	const rounds = 2000
	for range rounds {
		var agg Aggregator[int32]
		for n := range 220 {
			// The first span averages 30% of slow traces and 10% of the rest.
			share := 0.1
			if n < 20 {
				share = 0.3
			}

			duration := 1e6 * (1 + r.Float64())
			own := duration * share * 2 * r.Float64()
			agg.Add(path(own, duration-own), float64(1+r.IntN(2)), n < 20, identity)
		}

		for _, b := range agg.List() {
			if b.Key == 0 && b.Low <= 0.2 && 0.2 <= b.High {
				covered++
			}
		}
	}
	require.InDelta(t, 0.95, float64(covered)/rounds, 0.02)
}

func TestStudentQuantile(t *testing.T) {
	for degrees, want := range map[float64]float64{3: 3.182, 5: 2.571, 10: 2.228, 30: 2.042, 1000: 1.962} {
		require.InEpsilon(t, want, studentQuantile(degrees), 0.01)
	}
}

func TestSlowest(t *testing.T) {
	for _, c := range []struct {
		name   string
		traces []Bottlenecks
		share  float64
		want   []bool
	}{
		{"none", nil, 0.5, []bool{}},
		{"one is the slowest", []Bottlenecks{{1, 1}}, 0.05, []bool{true}},
		{"by weight", []Bottlenecks{{1, 8}, {9, 1}, {5, 1}}, 0.2, []bool{false, true, true}},
		{"at least one", []Bottlenecks{{1, 1}, {9, 50}}, 0.05, []bool{false, true}},
		{"not all", []Bottlenecks{{1, 1}, {9, 1}}, 1, []bool{false, true}},
	} {
		t.Run(c.name, func(t *testing.T) { require.Equal(t, c.want, Slowest(c.traces, c.share)) })
	}
}
