package control

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const testCloseDelay = 40 * time.Second

// traffic simulates calls between two services, plus external requests to the callee.
type traffic struct {
	calls, external float64       // per second
	length          time.Duration // call duration
	broken          bool          // each call starts a new trace at the callee
	lateEnd         bool          // the callee has the timestamps of Node.js
	halfSampled     bool          // the callee drops half of its spans
	path            string        // path of external requests; calls use /price
}

// simulate runs the given number of windows and returns the fault count.
func (t traffic) simulate(seed uint64, windows int) int {
	rng := rand.New(rand.NewPCG(seed, 1))
	s := NewPropagationDetector(testCloseDelay)
	now, faults := noon(), 0
	s.AddCall("price", Call{Client: "cart"}, now) // opens the first window

	request := func(at time.Time, length time.Duration, path string) {
		if t.lateEnd {
			at, length = at.Truncate(time.Millisecond), t.length+time.Microsecond
		}
		s.AddRequest(Request{Service: "price", Operation: "GET", Path: path, Start: uint64(at.UnixNano()), End: uint64(at.Add(length).UnixNano())})
	}
	for range windows {
		end := now.Add(windowLength)
		for at := now; at.Before(end); at = at.Add(time.Duration(rng.ExpFloat64() / t.calls * 1e9)) {
			s.AddCall("price", Call{Client: "cart", URL: "http://price/price", Start: uint64(at.UnixNano()), End: uint64(at.Add(t.length).UnixNano())}, at)
			if t.broken && (!t.halfSampled || rng.IntN(2) == 0) {
				request(at.Add(t.length/4), t.length/2, "/price")
			}
		}
		if t.external > 0 {
			for at := now; at.Before(end); at = at.Add(time.Duration(rng.ExpFloat64() / t.external * 1e9)) {
				request(at, t.length/10, t.path)
			}
		}

		now = end.Add(testCloseDelay)
		faults += len(s.Detect(now))
	}
	return faults
}

func TestDetectsLostContext(t *testing.T) {
	for name, c := range map[string]traffic{
		"low call rate":                          {calls: 0.2, length: 20 * time.Millisecond, broken: true},
		"server ends after client":               {calls: 2, length: 20 * time.Millisecond, broken: true, lateEnd: true},
		"high call rate":                         {calls: 20, length: 2 * time.Millisecond, broken: true},
		"external traffic":                       {calls: 2, length: 20 * time.Millisecond, broken: true, external: 1},
		"heavy external traffic on another path": {calls: 5, length: 10 * time.Millisecond, broken: true, external: 200, path: "/health"},
	} {
		t.Run(name, func(t *testing.T) { require.Positive(t, c.simulate(1, 20)) })
	}
}

func TestIndependentTrafficIsNotReported(t *testing.T) {
	for _, calls := range []float64{0.1, 1, 10, 50} {
		for _, outside := range []float64{0, 0.1, 1, 10, 50} {
			for _, length := range []time.Duration{time.Millisecond, 20 * time.Millisecond, time.Second, 10 * time.Second} {
				require.Zero(t, traffic{calls: calls, external: outside, length: length}.simulate(1, 10), "%v %v %v", calls, outside, length)
			}
		}
	}
}

func TestPartiallySampledCalleeIsNotReported(t *testing.T) {
	require.Zero(t, traffic{calls: 2, length: 20 * time.Millisecond, broken: true, halfSampled: true}.simulate(1, 50))
}

func TestPropagationAlarmClearsOnRecovery(t *testing.T) {
	s := NewPropagationDetector(testCloseDelay)
	key := pair{"cart", "price"}
	for range 21 {
		s.add(key, 0.9)
	}
	require.True(t, s.add(key, 0.9))
	require.False(t, s.add(key, -1.8))

	for range 10 {
		s.add(key, -1.8)
	}
	require.Empty(t, s.score, "healthy pairs must not be retained")
}

func TestFullWindowIsShortened(t *testing.T) {
	s := NewPropagationDetector(testCloseDelay)
	for i := range 10 * maxWindowSpans {
		at := noon().Add(time.Duration(i) * time.Millisecond)
		s.AddCall("price", Call{Start: uint64(at.UnixNano()), End: uint64(at.UnixNano())}, noon())
		s.AddRequest(Request{Service: "x", Address: "price", Start: uint64(at.UnixNano()), End: uint64(at.UnixNano())})
	}

	c := s.callees["price"]
	require.LessOrEqual(t, len(c.calls), maxWindowSpans)
	require.Equal(t, len(c.calls), len(c.requests), "each call still has its request")
	require.NotEmpty(t, c.calls)

	for i := range 2 * maxCallees {
		s.AddCall(string(rune('a'+i)), Call{}, noon())
	}
	require.Len(t, s.callees, maxCallees)
}
