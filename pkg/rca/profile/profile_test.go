package profile_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

const (
	day = 24 * time.Hour
	// monday is 2026-01-05T00:00:00Z.
	monday = evidence.Time(1_767_571_200_000)
)

// hold adds a window with some failures, and with successful requests of the given seconds.
func hold(p *profile.Profile, end time.Duration, failed float64, durations ...float64) {
	c := evidence.Charge{Owner: "web", Part: evidence.PartSelf}
	for _, column := range c.Columns() {
		*column = []float64{0}
	}

	c.Failed[0] = failed

	var buckets []evidence.Bucket
	for _, seconds := range durations {
		c.Calls[0]++
		c.Seconds[0] += seconds
		buckets = append(buckets, evidence.Bucket{Index: int32(math.Ceil(profile.Position(seconds))), Count: 1})
	}

	p.Hold(&evidence.Entry{
		Times: []evidence.Time{monday.Add(end)}, Requests: []float64{c.Calls[0] + failed}, Timed: c.Calls,
		Durations: [][]evidence.Bucket{buckets}, Charges: []evidence.Charge{c},
	}, 0, 1)
}

func logNormal(random *rand.Rand, n int, median, deviation float64) (durations []float64) {
	for range n {
		durations = append(durations, median*math.Exp(deviation*random.NormFloat64()))
	}
	return durations
}

func TestLatencyMatchesSortedSamples(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))

	for name, durations := range map[string][]float64{
		"narrow":    logNormal(random, 2000, 0.01, 0.2),
		"wide":      logNormal(random, 2000, 2, 1.2),
		"two modes": append(logNormal(random, 1400, 0.002, 0.3), logNormal(random, 600, 0.5, 0.3)...),
	} {
		var p profile.Profile
		hold(&p, time.Minute, 0, durations...)
		p.Learn()

		slices.Sort(durations)

		for q, got := range map[float64]float64{0.5: p.Latency.Median, 0.75: p.Latency.P75, 0.9: p.Latency.P90} {
			want := durations[int(q*float64(len(durations)))]
			assert.InEpsilon(t, want, got, 0.04, "%s, quantile %v", name, q)
			assert.InDelta(t, 1-q, p.Usual.Durations.CountAbove(profile.Position(want))/p.Usual.Timed, 0.02, "%s, quantile %v", name, q)
		}

		var logs []float64
		for _, seconds := range durations {
			logs = append(logs, math.Log(seconds))
		}

		center, deviation := stat.MeanStdDev(logs, nil)
		assert.InDelta(t, center, p.Latency.Center, 0.01, name)
		assert.InDelta(t, deviation, p.Latency.Deviation, 0.01, name)
	}
}

func TestDriftIsTheDeviationOfTheLevel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))

	// The requests of a route that serves both health checks and pages have a deviation of about 2.
	for _, tc := range []struct{ drift, deviation float64 }{{drift: 0, deviation: 0.25}, {drift: 0.3, deviation: 0.25}, {drift: 0.3, deviation: 2}} {
		var p profile.Profile
		for window := range 2000 {
			level := math.Exp(tc.drift * random.NormFloat64())
			hold(&p, time.Duration(window+1)*time.Minute, 0, logNormal(random, 25, level, tc.deviation)...)
			p.Learn()

			if window == 0 {
				assert.Greater(t, p.Latency.Drift, 0.4, "one level says nothing")
			}
		}

		assert.InDelta(t, tc.drift, p.Latency.Drift, 0.04, "%+v", tc)
	}
}

func TestDiscardedRequestsAreNotLearned(t *testing.T) {
	var p profile.Profile
	hold(&p, time.Minute, 9, 30)
	p.Discard()

	hold(&p, 2*time.Minute, 1, 0.1, 0.1, 0.1)
	assert.Zero(t, p.Requests(harm.Failed))

	p.Learn()
	assert.InDelta(t, 0.25, p.Amount(harm.Failed, &evidence.Charge{Owner: "web", Part: evidence.PartSelf}), 1e-9)
	assert.InDelta(t, 0.1, p.Seconds("web"), 1e-9)
}

func TestMemoryGrowsWithAge(t *testing.T) {
	// The durations triple for the last hour.
	for age, want := range map[time.Duration]float64{80 * time.Minute: 0.3, 2 * day: 0.1} {
		var p profile.Profile
		for end := time.Minute; end <= age; end += time.Minute {
			seconds := 0.1
			if end > age-time.Hour {
				seconds = 0.3
			}

			hold(&p, end, 0, slices.Repeat([]float64{seconds}, 20)...)
			p.Learn()
		}

		assert.InEpsilon(t, want, p.Latency.Median, 0.2, age)
	}
}

func TestTrafficIsExpectedFromSimilarDays(t *testing.T) {
	var traffic profile.Traffic

	// Tuesday is a holiday.
	perSecond := []float64{10, 1, 12, 11, 13, 3, 2, 10}
	expected := []float64{0, 0, 0, 10, 10, 0, 0, 10}

	for d, rate := range perSecond {
		midnight := monday.Add(time.Duration(d) * day)
		assert.InDelta(t, expected[d], traffic.Expected(midnight.Add(12*time.Hour)), 1e-9, "day %d", d)

		for end := time.Hour; end <= day; end += time.Hour {
			traffic.Add(midnight.Add(end), time.Hour, rate*time.Hour.Seconds())
		}
	}
}

func TestWeightIsTheCountOfOneTrace(t *testing.T) {
	for name, tc := range map[string]struct {
		// Each window has its requests in one bucket.
		counts []float64
		want   float64
	}{
		"equal durations":   {[]float64{12, 9, 10}, 1},
		"one in ten":        {[]float64{120, 90, 100}, 10},
		"adaptive sampling": {[]float64{175.5, 87.3, 262.1}, 87.3},
	} {
		var p profile.Profile

		for _, count := range tc.counts {
			column := []float64{count}
			p.Hold(&evidence.Entry{Times: []evidence.Time{monday}, Requests: column, Timed: column, Durations: [][]evidence.Bucket{{{Count: count}}}}, 0, 1)
		}

		assert.InDelta(t, tc.want, p.Weight, 1e-9, name)
	}
}
