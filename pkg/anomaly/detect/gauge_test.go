package detect

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// signal returns the value of point i, given standard normal noise.
type signal func(i int, noise float64) float64

func stationary(_ int, noise float64) float64 { return 100 + noise }

func constant(v float64) signal { return func(int, float64) float64 { return v } }

func sine(period int) signal {
	return func(i int, noise float64) float64 {
		return 100 + 40*math.Sin(2*math.Pi*float64(i)/float64(period)) + noise
	}
}

func pulses(period, width int) signal {
	return func(i int, noise float64) float64 {
		if i%period >= period-width {
			return 200 + noise
		}
		return 100 + noise
	}
}

func (f signal) plus(offset float64) signal {
	return func(i int, noise float64) float64 { return f(i, noise) + offset }
}

// stream feeds signals to a series at a fixed interval, with reproducible noise.
type stream struct {
	*Series
	rng     *rand.Rand
	seconds int64
	n       int
	last    Result
}

func newStream(k Kind, seconds int64) *stream {
	return &stream{Series: New(k, DefaultOptions()), rng: rand.New(rand.NewPCG(1, uint64(seconds))), seconds: seconds}
}

func (s *stream) next(f signal) Point {
	s.n++
	return Point{At: int64(s.n-1) * s.seconds * 1e9, Value: f(s.n-1, s.rng.NormFloat64())}
}

// feed adds n points and returns the number of anomalies that opened.
func (s *stream) feed(n int, f signal) (opened int) {
	for range n {
		if s.last = s.Add(s.next(f)); s.last.Change == Opened {
			opened++
		}
	}
	return opened
}

func TestPointIsNotInItsOwnBaseline(t *testing.T) {
	for _, history := range []int{minPoints, warmUpPoints, 500} {
		normal, outlier := newStream(Gauge, 60), newStream(Gauge, 60)
		normal.feed(history+1, stationary)
		outlier.feed(history, stationary)
		assert.Equal(t, 1, outlier.feed(1, constant(1e6)))
		assert.Equal(t, normal.last.Expected, outlier.last.Expected)
		assert.Equal(t, normal.last.Upper, outlier.last.Upper)
	}
}

func TestFirstValue(t *testing.T) {
	for _, first := range []float64{100, 0, 1e4, 1e9} {
		s := newStream(Gauge, 10)
		s.feed(1, constant(first))
		assert.Equal(t, Result{}, s.last)
		assert.Zero(t, s.feed(40, stationary), first)
		assert.InDelta(t, 100, s.last.Expected, 1, first)
		assert.Equal(t, 1, s.feed(3, constant(130)), first)
	}
}

func TestZeroVariance(t *testing.T) {
	for _, c := range [][2]float64{{0, 50}, {1, 0}, {0.2, 0.9}, {-5, -500}, {4e12, 0}, {1e-9, 1e-7}} {
		for _, history := range []int{15, 60, 500} {
			s := newStream(Untyped, 5)
			assert.Zero(t, s.feed(history, constant(c[0])))
			assert.Equal(t, Result{Scored: true, Expected: c[0], Lower: s.last.Lower, Upper: s.last.Upper}, s.last)
			assert.Equal(t, 1, s.feed(5, constant(c[1])), "%v after %d points", c, history)
		}
	}
}

func TestNaNDoesNotChangeState(t *testing.T) {
	s := newStream(Untyped, 10)
	s.feed(50, stationary)
	before := s.Clone()
	s.feed(3, constant(math.NaN()))
	require.Equal(t, before, s.Series)
}

func TestStepInAnyUnitAndAtAnyInterval(t *testing.T) {
	// The units include a zero mean and a spread that is tiny relative to the level.
	for _, unit := range [][2]float64{{0, 1}, {40, 1}, {-3e-6, 1e-9}, {1e13, 1e3}} {
		healthy := signal(func(_ int, noise float64) float64 { return unit[0] + unit[1]*noise })
		for _, seconds := range []int64{1, 15, 60, 3600} {
			for history, size := range map[int]float64{20: 15, 23: -15, 35: 12, 60: -10, 200: 8} {
				s, name := newStream(Untyped, seconds), fmt.Sprint(unit, seconds, history)
				assert.Zero(t, s.feed(history, healthy), name)
				assert.Equal(t, 1, s.feed(4, healthy.plus(size*unit[1])), name)
				assert.Equal(t, size > 0, s.Anomaly().Up, name)
				assert.Zero(t, s.feed(8, healthy), name)
				assert.Nil(t, s.Open(), name)
			}
		}
	}
}

func TestDetectsFaults(t *testing.T) {
	const history = 2880
	trend := signal(func(i int, noise float64) float64 { return float64(i) + noise })
	sawtooth := signal(func(i int, noise float64) float64 { return 100 + 3*float64(i%47) + noise })
	heavy := signal(func(_ int, noise float64) float64 { return math.Exp(noise) })
	sparse := signal(func(_ int, noise float64) float64 { return max(0, math.Floor(noise)) / 60 })
	drift := func(i int, noise float64) float64 { return 100 + float64(i-history)/50 + noise }
	for name, c := range map[string]struct {
		seconds        int64
		healthy, fault signal
		within         int
	}{
		"small level shift":       {60, stationary, signal(stationary).plus(3), 20},
		"slow drift":              {10, stationary, drift, 200},
		"variance":                {10, stationary, func(_ int, noise float64) float64 { return 100 + 4*noise }, 60},
		"stuck value":             {60, stationary, constant(100), 10},
		"step in a trend":         {60, trend, trend.plus(-15), 3},
		"within the daily range":  {300, sine(288), sine(288).plus(15), 3},
		"within the hourly range": {60, sine(60), sine(60).plus(-15), 3},
		"missing hourly job":      {60, pulses(60, 10), stationary, 54},
		"missing daily job":       {300, pulses(288, 24), stationary, 270},
		"sawtooth":                {15, sawtooth, sawtooth.plus(200), 3},
		"heavy tail":              {15, heavy, heavy.plus(15), 6},
		"sparse counts":           {60, sparse, sparse.plus(4.0 / 60), 6},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStream(Untyped, c.seconds)
			s.feed(history/2, c.healthy)
			assert.LessOrEqual(t, s.feed(history/2, c.healthy), 1)
			assert.Positive(t, s.feed(c.within, c.fault))
		})
	}
}

func TestNewSeriesOfSmallCountsHasNoAnomalies(t *testing.T) {
	s, opened := newStream(Gauge, 60), 0
	for range 100 {
		s.Series = New(Gauge, DefaultOptions())
		opened += s.feed(60, func(_ int, noise float64) float64 { return math.Floor(math.Abs(noise)) / 15 })
	}
	assert.Zero(t, opened)
}

func TestWeekendIsLearned(t *testing.T) {
	weekly := func(i int, noise float64) float64 {
		if i/48%7 >= 5 {
			return 0.6 * sine(48)(i, 3*noise)
		}
		return sine(48)(i, 3*noise)
	}
	s := newStream(Gauge, 1800)
	s.feed(15*48, weekly)
	assert.Zero(t, s.feed(18*48+13, weekly))
	assert.InDelta(t, 0.6*140, s.last.Expected, 10)
}

func TestOutageIsNotLearned(t *testing.T) {
	for name, healthy := range map[string]signal{"stationary": stationary, "cyclic": sine(30), "daily": sine(1440)} {
		for _, history := range []int{120, 4000} {
			s := newStream(Gauge, 60)
			s.feed(history, healthy)
			assert.Equal(t, 1, s.feed(600, healthy.plus(1000)), "%s %d", name, history)
			assert.NotNil(t, s.Open(), "%s %d", name, history)
			assert.Less(t, s.last.Expected, 300.0, "%s %d", name, history)
			s.feed(10, healthy)
			assert.False(t, s.last.Open && s.Anomaly().Up, "%s %d", name, history)
		}
	}
}

func TestRepeatedOutageIsDetected(t *testing.T) {
	for _, k := range []Kind{Gauge, Duration} {
		s := newStream(k, 10)
		for i := range 8 {
			assert.Zero(t, s.feed(150+i*i*71%300, stationary))
			assert.Equal(t, 1, s.feed(4, signal(stationary).plus(400)), "kind %d, outage %d", k, i)
			assert.Zero(t, s.feed(20, signal(stationary).plus(400)))
		}
	}
}

func TestPermanentChangeBecomesBaseline(t *testing.T) {
	s := newStream(Gauge, 300)
	s.feed(200, stationary)
	require.Equal(t, 1, s.feed(300, signal(stationary).plus(100)))
	require.Nil(t, s.Open())
	require.Equal(t, LevelShift, s.Anomaly().Pattern)
	require.InDelta(t, 200, s.last.Expected, 2)
	require.Zero(t, s.feed(20, stationary), "a recovery is not an anomaly")
}

func TestUntypedCounter(t *testing.T) {
	s, total := newStream(Untyped, 60), 0.0
	count := func(i int, noise float64) float64 {
		total += stationary(i, noise)
		return total
	}
	require.Zero(t, s.feed(200, count))

	total = 0
	require.Zero(t, s.feed(50, count), "a reset is not an anomaly")
	require.Equal(t, 1, s.feed(3, constant(total)))
	require.Equal(t, total, s.Anomaly().Value)
	require.InDelta(t, total+100, s.Anomaly().Expected, 2)
}

func TestGrowingGaugeWithFault(t *testing.T) {
	growing := signal(func(i int, noise float64) float64 { return 1e4 + 10*float64(i) + noise })
	for history := 24; history < 60; history++ {
		s := newStream(Untyped, 10)
		assert.Zero(t, s.feed(history, growing))
		assert.Equal(t, 1, s.feed(4, growing.plus(1e5)), history)
	}
}

func TestSeed(t *testing.T) {
	peer := newStream(Gauge, 10)
	peer.feed(300, stationary)

	for offset, want := range map[float64]int{0: 0, 30: 0, 900: 1} {
		s := newStream(Gauge, 10)
		s.n = peer.n
		s.Seed(peer.Series)
		assert.Equal(t, want, s.feed(30, signal(stationary).plus(offset)), offset)
	}
}

func TestIntegrationFalseAlarmRateFollowsOption(t *testing.T) {
	const days, pointsPerDay = 20, 1440
	state := 0.0
	for name, healthy := range map[string]signal{
		"normal":     stationary,
		"daily":      sine(pointsPerDay),
		"log-normal": func(_ int, noise float64) float64 { return math.Exp(noise) },
		"counts":     func(_ int, noise float64) float64 { return math.Floor(noise * noise) },
		"correlated": func(_ int, noise float64) float64 {
			state = 0.9*state + noise
			return state
		},
	} {
		var alarms []int
		for _, rate := range []float64{0.1, 1, 10} {
			s := newStream(Gauge, 60)
			s.Series = New(Gauge, Options{FalseAlarmsPerDay: rate})
			s.feed(3*pointsPerDay, healthy)
			n := s.feed(days*pointsPerDay, healthy)
			assert.LessOrEqual(t, float64(n), rate*days+3*math.Sqrt(rate*days), "%s at %g per day", name, rate)
			alarms = append(alarms, n)
		}
		t.Log(name, alarms)
		assert.IsNonDecreasing(t, alarms, name)
		assert.Greater(t, alarms[2], 2*alarms[0]+5, name)
	}
}

func TestDropOfGrowingGauge(t *testing.T) {
	for factor, want := range map[float64]Change{0.5: Opened, 0: None} {
		s, value := New(Untyped, DefaultOptions()), 1e4
		for i := range int64(80) {
			value += 10 + float64(i*i%7)
			s.Add(Point{At: i * 10e9, Value: value})
		}
		require.Equal(t, want, s.Add(Point{At: 800e9, Value: factor * value}).Change, "only a restart near zero is a reset")
	}
}
