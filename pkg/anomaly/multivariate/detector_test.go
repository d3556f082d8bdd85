package multivariate

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// simulate feeds d rows in which metrics 0 to 2 follow a periodic load, 3 is constant and the others
// are noise. It returns the rows that opened an anomaly and the last result.
func simulate(d *Detector, rows int, edit func(i int, row []float64)) (opened []int, last Result) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range rows {
		row := make([]float64, len(d.shares))
		for j := range row {
			if row[j] = 100 + 2*random.NormFloat64(); j < 3 {
				row[j] += 30 * math.Sin(float64(i)/8)
			}
		}

		row[3] = 7
		edit(i, row)
		if last = d.Observe(row); last.Opened {
			opened = append(opened, i)
		}
	}
	return opened, last
}

// mirrorFrom reverses the correlations of metric 1 without changing its distribution.
func mirrorFrom(start int) func(int, []float64) {
	return func(i int, row []float64) {
		if i >= start {
			row[1] = 200 - row[1]
		}
	}
}

func TestEveryMethodDetectsBrokenCorrelation(t *testing.T) {
	for _, method := range Methods() {
		t.Run(string(method), func(t *testing.T) {
			d := New(6, Options{Method: method})
			opened, last := simulate(d, 265, mirrorFrom(200))
			require.Len(t, opened, 1)
			require.InDelta(t, 210, opened[0], 10)
			require.True(t, last.Open && last.Joint)
			require.Greater(t, last.Contributions[1], 0.5)
			require.InDelta(t, 130, d.Expected(1), 5)
		})
	}
}

func TestBrokenCorrelationIsTheOnlyAnomalyDespite(t *testing.T) {
	set := func(metric int, value float64, when func(int) bool) func(int, []float64) {
		return func(i int, row []float64) {
			if when(i) {
				row[metric] = value
			}
		}
	}
	for name, edit := range map[string]func(int, []float64){
		"gaps":                 func(i int, row []float64) { row[i%7] = math.NaN() },
		"infinity":             set(1, math.Inf(1), func(i int) bool { return i%50 == 0 }),
		"one extreme value":    set(1, 1e30, func(i int) bool { return i == 150 }),
		"a metric that starts": set(0, math.NaN(), func(i int) bool { return i < 200 }),
		"a metric that stops":  set(0, math.NaN(), func(i int) bool { return i > 200 }),
		"a slower metric":      set(0, math.NaN(), func(i int) bool { return i%4 > 0 }),
		"zeros":                set(4, 0, func(int) bool { return true }),
		"collinear metrics":    func(_ int, row []float64) { row[2] = 2 * row[0] },
		"a trend":              func(i int, row []float64) { row[4] = float64(i) },
		"units":                func(_ int, row []float64) { row[0], row[1] = row[0]*1e-20, 1e15+row[1]*1e6 },
	} {
		t.Run(name, func(t *testing.T) {
			opened, _ := simulate(New(16, Options{}), 620, func(i int, row []float64) {
				mirrorFrom(600)(i, row)
				edit(i, row)
			})
			require.Len(t, opened, 1)
			require.Greater(t, opened[0], 600)
		})
	}
}

func TestFaultIsNotLearnedUntilAccepted(t *testing.T) {
	for rows, wantOpen := range map[int]bool{200 + acceptAfter: true, 1500: false} {
		opened, last := simulate(New(6, Options{}), rows, func(i int, row []float64) {
			if i >= 200 {
				row[4] += 50
			}
		})
		require.Len(t, opened, 1)
		require.Equal(t, wantOpen, last.Open)
		require.Equal(t, wantOpen, last.Score > minThreshold)
		require.False(t, last.Joint)
	}
}

func TestCovarianceAndInverseMatchClosedForm(t *testing.T) {
	d := New(2, Options{})
	for _, row := range [][]float64{{1, 2}, {2, 1}, {3, 6}} {
		require.Zero(t, d.Observe(row).Score)
	}

	matrix := d.baseline.covariance
	require.InDeltaSlice(t, []float64{2. / 3, 4. / 3, 14. / 3}, matrix, 1e-12)
	invert(matrix, 2)
	require.InDeltaSlice(t, []float64{3.5, -1, 0.5}, matrix, 1e-12)
}

func TestRestoredDetectorContinuesIdentically(t *testing.T) {
	d, restored := New(6, Options{}), New(6, Options{})
	opened, _ := simulate(d, 230, mirrorFrom(200))
	require.Len(t, opened, 1)

	data, err := d.MarshalBinary()
	require.NoError(t, err)
	require.NoError(t, restored.UnmarshalBinary(data))
	simulate(d, 1, mirrorFrom(0))
	simulate(restored, 1, mirrorFrom(0))
	require.Equal(t, d, restored)

	require.Error(t, New(5, Options{}).UnmarshalBinary(data))
	require.Error(t, New(7, Options{}).UnmarshalBinary(data))
}

func TestUnrelatedMetricsHaveNoJointAnomaly(t *testing.T) {
	for name, next := range map[string]func(previous, noise float64) float64{
		"random walks": func(previous, noise float64) float64 { return previous + noise },
		"rare events":  func(_, noise float64) float64 { return max(0, math.Floor(noise-1.3)) },
	} {
		for seed := range uint64(5) {
			d, row, random := New(8, Options{}), make([]float64, 8), rand.New(rand.NewPCG(seed, 1))
			for i := range 500 {
				for j := range row {
					row[j] = next(row[j], random.NormFloat64())
				}

				r := d.Observe(row)
				require.False(t, r.Open && r.Joint, "%s, seed %d, row %d", name, seed, i)
			}
		}
	}
}

func TestRecurringPatternIsLearned(t *testing.T) {
	opened, _ := simulate(New(6, Options{}), 1500, func(i int, row []float64) {
		if i%288 >= 120 {
			row[4] += 50
		}
	})
	require.Len(t, opened, 2)
}
