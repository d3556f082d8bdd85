package detect

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// feed adds values five seconds apart and returns the changes by point index.
type feed struct {
	s       *Series
	n       int
	changes map[int]Change
	last    Anomaly
}

func newFeed(k Kind) *feed { return &feed{s: New(k, DefaultOptions()), changes: map[int]Change{}} }

func (f *feed) add(weight float64, values ...float64) {
	for _, v := range values {
		change := f.s.Add(Point{At: int64(f.n+1) * 5e9, Value: v, Weight: weight}).Change
		if change != None {
			f.changes[f.n], f.last = change, f.s.Anomaly()
		}
		f.n++
	}
}

func repeat(v float64, n int) []float64 {
	values := make([]float64, n)
	for i := range values {
		values[i] = v
	}
	return values
}

func TestAnomalyLifecycle(t *testing.T) {
	f := newFeed(Ratio)
	f.add(100, repeat(0, 12)...)
	f.add(100, 0.5, 0.5, 0.6)
	require.Equal(t, map[int]Change{13: Opened, 14: Extended}, f.changes)
	require.True(t, f.last.Up)
	require.Equal(t, 0.6, f.last.Value)
	require.Zero(t, f.last.Expected)
	require.Equal(t, int64(13)*5e9, f.last.Start)
	require.Greater(t, f.last.Score, 6.0)
	require.Greater(t, f.last.Confidence, 0.9)
	f.add(100, 0, 0, 0)
	require.Equal(t, Closed, f.changes[17])
	require.Equal(t, int64(15)*5e9, f.last.Last)
	require.Equal(t, int64(18)*5e9, f.last.End)
}

func TestWarmUp(t *testing.T) {
	f := newFeed(Gauge)
	f.add(0, 1, 1000, 1, 1000, 1, 1000, 1, 1000)
	require.Empty(t, f.changes)
}

func TestSingleOutlierIsIgnored(t *testing.T) {
	f := newFeed(Duration)
	f.add(100, repeat(0.02, 40)...)
	f.add(100, 9)
	f.add(100, repeat(0.02, 10)...)
	require.Empty(t, f.changes)
}

func TestSmallStepOnConstantBaseline(t *testing.T) {
	for k, step := range map[Kind][2]float64{
		Gauge: {100, 120}, Ratio: {0, 0.01}, Duration: {0.02, 0.024}, Fanout: {1, 1.1}, Rate: {100, 110},
	} {
		f := newFeed(k)
		f.add(1000, repeat(step[0], 40)...)
		f.add(1000, repeat(step[1], 20)...)
		require.Empty(t, f.changes, "kind %d", k)
	}
}

func TestZeroBaseline(t *testing.T) {
	for k, step := range map[Kind]float64{Gauge: 50, Ratio: 0.5, Duration: 0.5, Fanout: 3, Rate: 50} {
		f := newFeed(k)
		f.add(0, repeat(0, 40)...)
		f.add(100, repeat(step, 4)...)
		require.NotEmpty(t, f.changes, "kind %d", k)
		require.False(t, math.IsInf(f.last.Score, 0) || math.IsNaN(f.last.Score))
		require.Positive(t, f.last.Scale)
	}
}

func TestNonFiniteAndLatePointsAreIgnored(t *testing.T) {
	s := New(Gauge, DefaultOptions())
	for _, c := range []struct {
		point Point
		want  Status
	}{
		{Point{At: 10, Value: math.NaN()}, NotFinite},
		{Point{At: 10, Value: math.Inf(1)}, NotFinite},
		{Point{At: 10, Value: 1, Weight: -1}, NotFinite},
		{Point{At: 10, Value: 1}, Accepted},
		{Point{At: 10, Value: 1}, Late},
		{Point{At: 9, Value: 1}, Late},
		{Point{At: 11, Value: 1}, Accepted},
	} {
		require.Equal(t, Result{Status: c.want}, s.Add(c.point))
	}
	require.EqualValues(t, 11, s.LastAt())
}

func TestSparsePointsAccumulate(t *testing.T) {
	f := newFeed(Ratio)
	f.add(2, repeat(0, 60)...)
	f.add(2, repeat(1, 12)...)
	require.Contains(t, f.changes, 65) // six low-weight points accumulate into two observations
	require.Len(t, f.changes, 3)
}

func TestNoObservations(t *testing.T) {
	f := newFeed(Ratio)
	f.add(50, repeat(1, 20)...)
	f.add(0, repeat(0, 20)...)
	require.Empty(t, f.changes)
}

func TestResolve(t *testing.T) {
	f := newFeed(Ratio)
	f.add(100, repeat(0, 12)...)
	f.add(100, 0.5, 0.5)
	change, a := f.s.Resolve(99e9)
	require.Equal(t, Closed, change)
	require.Equal(t, int64(99e9), a.End)

	change, _ = f.s.Resolve(100e9)
	require.Equal(t, None, change)
}

func TestSmallSampleHardlyMovesRate(t *testing.T) {
	s := New(Rate, DefaultOptions())
	for i := range int64(60) {
		p := Point{At: i * 5e9, Value: 40, Weight: 200, Exposure: 5}
		if i >= 50 {
			p = Point{At: p.At, Exposure: 0.005}
		}
		require.False(t, s.Add(p).Open)
	}

	expected, _ := s.Expected()
	require.InDelta(t, 40, expected, 1)
}
