package detect

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// workload generates the points of one kind. load is 0 normally and 1 during a burst.
type workload struct {
	name  string
	kind  Kind
	point func(rng *rand.Rand, seconds, load float64) Point
}

func workloads() []workload {
	const requestsPerSecond = 20
	return []workload{
		{"gauge", Gauge, func(rng *rand.Rand, _, load float64) Point {
			return Point{Value: 20 + 60*load + rng.NormFloat64()}
		}},
		{"duration", Duration, func(rng *rand.Rand, seconds, load float64) Point {
			value := 0.05 * math.Pow(6, load) * math.Exp(0.1*rng.NormFloat64())
			return Point{Value: value, Weight: requestsPerSecond * seconds}
		}},
		{"ratio", Ratio, func(rng *rand.Rand, seconds, load float64) Point {
			requests := requestsPerSecond * seconds
			failures := float64(poisson(rng, requests*(0.01+0.25*load)))
			return Point{Value: failures / requests, Weight: requests}
		}},
		{"rate", Rate, func(rng *rand.Rand, seconds, load float64) Point {
			requests := float64(poisson(rng, requestsPerSecond*seconds*(1+3*load)))
			return Point{Value: requests / seconds, Weight: requests}
		}},
	}
}

// jobStream feeds a workload to a series at a fixed interval.
type jobStream struct {
	*Series
	workload workload
	rng      *rand.Rand
	step     time.Duration
	now      time.Duration
}

func newJobStream(w workload, step time.Duration) *jobStream {
	rng := rand.New(rand.NewPCG(1, uint64(step)))
	return &jobStream{Series: New(w.kind, DefaultOptions()), workload: w, rng: rng, step: step}
}

// hold adds points at a constant load for d and returns the number of anomalies that opened.
func (s *jobStream) hold(d time.Duration, load float64) (opened int) {
	end := s.now + d
	for at := (s.now + s.step - 1).Truncate(s.step); at < end; at += s.step {
		p := s.workload.point(s.rng, s.step.Seconds(), load)
		p.At = int64(at)
		if s.Add(p).Change == Opened {
			opened++
		}
	}

	s.now = end
	return opened
}

// runJob adds n periods that each start with a burst, and returns the number of anomalies that
// opened.
func (s *jobStream) runJob(n int, period, length time.Duration) (opened int) {
	for range n {
		opened += s.hold(length, 1)
		opened += s.hold(period-length, 0)
	}
	return opened
}

func TestBurstIsAnomalousOnlyOffSchedule(t *testing.T) {
	for period, lengths := range map[time.Duration][]time.Duration{
		time.Hour:      {2 * time.Minute, 4 * time.Minute, 15 * time.Minute},
		6 * time.Hour:  {3 * time.Minute, 20 * time.Minute, time.Hour},
		24 * time.Hour: {3 * time.Minute, 10 * time.Minute, 45 * time.Minute, 2 * time.Hour},
	} {
		for _, length := range lengths {
			for _, w := range workloads() {
				for _, step := range []time.Duration{5 * time.Second, 15 * time.Second, time.Minute} {
					t.Run(fmt.Sprintf("%s for %v every %v at %v", w.name, length, period, step), func(t *testing.T) {
						s := newJobStream(w, step)
						s.hold(period/3+7*time.Minute, 0)
						s.runJob(4, period, length)
						assert.Zero(t, s.runJob(4, period, length), "on schedule")
						s.runJob(1, period/2, length)
						assert.Positive(t, s.hold(min(length, 3*time.Minute), 1), "off schedule")
					})
				}
			}
		}
	}
}

func TestDeviationsFromSchedule(t *testing.T) {
	const period, length = 6 * time.Hour, 5 * time.Minute
	for _, tt := range []struct {
		name      string
		delay     time.Duration
		length    time.Duration
		load      float64
		anomalous bool
	}{
		{"slightly late", 3 * time.Minute, length, 1, false},
		{"slightly higher and longer", 0, 6 * time.Minute, 1.2, false},
		{"after two missed runs", 2 * period, length, 1, false},
		{"much later", 30 * time.Minute, length, 1, true},
		{"much higher", 0, length, 2.5, true},
		{"much longer", 0, 30 * time.Minute, 1, true},
		{"after the job was removed", 6 * period, length, 1, true},
	} {
		for _, w := range workloads() {
			t.Run(tt.name+" "+w.name, func(t *testing.T) {
				s := newJobStream(w, 30*time.Second)
				s.hold(time.Hour, 0)
				s.runJob(6, period, length)
				s.hold(tt.delay, 0)
				assert.Equal(t, tt.anomalous, s.hold(tt.length, tt.load) > 0)
			})
		}
	}
}

func TestRunsCanVary(t *testing.T) {
	for _, period := range []time.Duration{time.Hour, 6 * time.Hour, 24 * time.Hour} {
		for _, w := range workloads() {
			t.Run(fmt.Sprint(w.name, " every ", period), func(t *testing.T) {
				s := newJobStream(w, 15*time.Second)
				vary := func(x, share float64) float64 { return x * (1 + share*(2*s.rng.Float64()-1)) }
				length := period / 30
				opened := 0
				for run := range 16 {
					delay := time.Duration(s.rng.Float64() * float64(period) / 200)
					s.hold(time.Duration(run+1)*period+delay-s.now, 0)
					n := s.hold(time.Duration(vary(float64(length), 0.2)), vary(1, 0.15))
					n += s.hold(length, 0)
					if run >= 6 {
						opened += n
					}
				}
				assert.Zero(t, opened, "on schedule")
				s.hold(period/2, 0)
				assert.Positive(t, s.hold(length, 1), "off schedule")
			})
		}
	}
}

func TestJobIsLearnedFromAnyStart(t *testing.T) {
	const period, length = time.Hour, 4 * time.Minute
	for _, w := range workloads() {
		for _, history := range []time.Duration{0, time.Minute, 5 * time.Minute, 20 * time.Minute, 72 * time.Hour} {
			t.Run(fmt.Sprint(w.name, " after ", history), func(t *testing.T) {
				s := newJobStream(w, time.Minute)
				s.hold(history, 0)
				s.runJob(6, period, length)
				assert.Zero(t, s.runJob(2, period, length), "on schedule")
				s.runJob(1, period/2, length)
				assert.Positive(t, s.hold(length, 1), "off schedule")
			})
		}
	}
}

func TestNightlyJobOnDailyTraffic(t *testing.T) {
	const pointsPerDay = 1440
	for name, kind := range map[string]Kind{"gauge": Gauge, "rate": Rate, "duration": Duration} {
		for _, minutes := range []int{3, 20, 90} {
			t.Run(fmt.Sprintf("%s for %d min", name, minutes), func(t *testing.T) {
				traffic := sine(pointsPerDay)
				nightly := func(i int, noise float64) float64 {
					if minute := i%pointsPerDay - 1090; minute >= 0 && minute < minutes {
						return traffic(i, noise) + 300
					}
					return traffic(i, noise)
				}
				s := newStream(kind, 60)
				s.feed(4*pointsPerDay, nightly)
				assert.Zero(t, s.feed(4*pointsPerDay+400, nightly), "on schedule")
				assert.Positive(t, s.feed(3, traffic.plus(300)), "off schedule")
			})
		}
	}
}

func TestIrregularBurstsAreRarelyConfirmed(t *testing.T) {
	const step, days, burstsPerDay = 60, 100, 12
	rng := rand.New(rand.NewPCG(1, 2))
	s := schedule{scale: 1}
	confirmed := 0
	for at := 0.0; at < days*day; at += step {
		y := rng.NormFloat64()
		if rng.Float64() < burstsPerDay*step/day {
			y += 50
		}
		if s.add(at, y, step, minScale) {
			confirmed++
		}
	}
	assert.LessOrEqual(t, confirmed, 1)
}

func TestRestoredSeriesKeepsSchedule(t *testing.T) {
	s := newJobStream(workloads()[0], time.Minute)
	s.hold(time.Hour, 0)
	s.runJob(5, time.Hour, 4*time.Minute)
	s.hold(2*time.Minute, 1)
	data, err := s.AppendBinary(nil)
	require.NoError(t, err)

	restored := New(Gauge, DefaultOptions())
	require.NoError(t, restored.UnmarshalBinary(data))
	require.Equal(t, s.schedule, restored.schedule)
}
