package skew

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const noon = uint64(1_767_268_800_000_000_000) // 2026-01-01 12:00 UTC

// simulation models a network of hosts with inaccurate clocks.
type simulation struct {
	estimator *Estimator
	rng       *rand.Rand
	truth     uint64
	clock     map[string]func(truth uint64) uint64
	// delay returns the one-way network delay.
	delay func(from, to string) time.Duration
}

func newSimulation(seed uint64) *simulation {
	w := &simulation{
		estimator: New(Limits{Hosts: 100, Pairs: 1000, IdleTimeout: time.Hour}), rng: rand.New(rand.NewPCG(seed, 1)), truth: noon,
		clock: make(map[string]func(uint64) uint64),
	}
	w.delay = func(string, string) time.Duration { return time.Duration(200_000 + 300_000*w.rng.ExpFloat64()) }
	return w
}

// driftingClock returns a clock with an offset and a drift in parts per million.
func driftingClock(ahead time.Duration, ppm float64) func(uint64) uint64 {
	return func(truth uint64) uint64 {
		return truth + uint64(ahead) + uint64(int64(float64(truth-noon)*ppm/1e6))
	}
}

func (s *simulation) host(name string) Host {
	h, ok := s.estimator.Host([]byte(name), s.now())
	if !ok {
		panic("too many hosts")
	}
	return h
}

func (s *simulation) now() time.Time { return time.Unix(0, int64(s.truth)) }

// call simulates a call and returns it with the server's true offset.
func (s *simulation) call(client, server string) (Call, time.Duration) {
	sent := s.truth
	received := sent + uint64(s.delay(client, server))
	replied := received + uint64(s.rng.IntN(5_000_000))
	returned := replied + uint64(s.delay(server, client))
	c := Call{
		Client: s.host(client), Server: s.host(server),
		Sent: s.clock[client](sent), Received: s.clock[server](received), Replied: s.clock[server](replied), Returned: s.clock[client](returned),
	}
	return c, time.Duration(s.clock[server](sent) - s.clock[client](sent))
}

// run observes one call per step for d. The fraction wrong of them has inaccurate timestamps.
func (s *simulation) run(d, step time.Duration, wrong float64, client, server string) {
	for end := s.truth + uint64(d); s.truth < end; s.truth += uint64(step) {
		c, _ := s.call(client, server)
		if s.rng.Float64() < wrong {
			c.Replied += uint64(s.rng.IntN(1_000_000)) // the span ends after the response is sent
		}
		s.estimator.Observe(&c, s.now())
	}
}

func requireContains(t require.TestingT, o Offset, truth time.Duration, msgAndArgs ...any) {
	require.Equal(t, Known, o.Status, msgAndArgs...)
	require.LessOrEqual(t, o.Lower, truth, msgAndArgs...)
	require.GreaterOrEqual(t, o.Upper, truth, msgAndArgs...)
}

func TestBoundsContainTrueOffset(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newSimulation(rapid.Uint64().Draw(t, "seed"))
		ahead := time.Duration(rapid.Int64Range(-1e13, 1e13).Draw(t, "ahead"))
		w.clock["a"] = driftingClock(0, rapid.Float64Range(-50, 50).Draw(t, "drift of a"))
		w.clock["b"] = driftingClock(ahead, rapid.Float64Range(-50, 50).Draw(t, "drift of b"))
		if rapid.Bool().Draw(t, "asymmetric") { // all delay is in one direction
			w.delay = func(from, _ string) time.Duration {
				if from == "a" {
					return time.Duration(w.rng.IntN(2_000_000))
				}
				return 0
			}
		}

		for range 20 {
			w.run(5*time.Second, 100*time.Millisecond, 0.03, "a", "b")
			w.run(time.Second, 100*time.Millisecond, 0, "b", "a")
			forward, truth := w.call("a", "b")
			requireContains(t, w.estimator.Offset(&forward), truth)
			back, _ := w.call("b", "a")
			requireContains(t, w.estimator.Offset(&back), -truth)
			_, uncertainty := w.estimator.Offset(&forward).Midpoint()
			require.Less(t, uncertainty, 2*time.Millisecond)
		}
	})
}

func TestRecoversFromClockStep(t *testing.T) {
	w := newSimulation(1)
	w.clock["a"], w.clock["b"] = driftingClock(0, 0), driftingClock(time.Second, 0)
	w.run(time.Minute, 50*time.Millisecond, 0, "a", "b")
	c, truth := w.call("a", "b")
	requireContains(t, w.estimator.Offset(&c), truth)

	w.clock["b"] = driftingClock(-time.Minute, 0)
	w.run(2*time.Second, 50*time.Millisecond, 0, "a", "b")
	c, _ = w.call("a", "b")
	require.Equal(t, Offset{Status: Inconsistent}, w.estimator.Offset(&c))
	w.run(MaxSamples*300*time.Millisecond, 50*time.Millisecond, 0, "a", "b")
	c, truth = w.call("a", "b")
	requireContains(t, w.estimator.Offset(&c), truth)
}

func TestOneWayMessagesNeedBothDirections(t *testing.T) {
	w := newSimulation(2)
	w.clock["a"], w.clock["b"] = driftingClock(0, 0), driftingClock(time.Hour, 0)
	send := func(from, to string) Call {
		w.truth += uint64(time.Second)
		c, _ := w.call(from, to)
		c.Replied, c.Returned = 0, 0
		w.estimator.Observe(&c, w.now())
		return c
	}
	for range MaxSamples {
		c := send("a", "b")
		require.Equal(t, Offset{}, w.estimator.Offset(&c))
	}

	for range minSamples {
		send("b", "a")
	}

	c := send("a", "b")
	requireContains(t, w.estimator.Offset(&c), time.Hour)
}

func TestTimedOutCallHasNoLowerBound(t *testing.T) {
	w := newSimulation(3)
	w.clock["a"], w.clock["b"] = driftingClock(0, 0), driftingClock(0, 0)
	for range MaxSamples {
		w.truth += uint64(time.Second)
		c, _ := w.call("a", "b")
		c.Replied += uint64(time.Minute)
		w.estimator.Observe(&c, w.now())
		require.Equal(t, Unknown, w.estimator.Offset(&c).Status)
	}
}

func TestBoundsTolerateQuarterOutliers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, MaxSamples).Draw(t, "calls")
		var e evidence
		for range n {
			e.lower = put(e.lower, bound{0, time.Duration(rapid.IntRange(-12, 6).Draw(t, "lower"))})
			e.upper = put(e.upper, bound{0, time.Duration(rapid.IntRange(-6, 12).Draw(t, "upper"))})
		}
		var want Offset
		for x := time.Duration(-20); x <= 20; x++ { // brute force
			above, below := 0, 0
			for i := range n {
				above += flag(e.lower[i].value > x)
				below += flag(e.upper[i].value < x)
			}
			if n < minSamples || 4*above > n || 4*below > n {
				continue
			}
			if want.Status != Known {
				want = Offset{Status: Known, Lower: x, Upper: x}
			}

			want.Upper = x
		}
		if n >= minSamples && want.Status != Known {
			want.Status = Inconsistent
		}
		require.Equal(t, want, e.offset(0))
	})
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

func TestOffsetsPropagateAcrossHosts(t *testing.T) {
	w := newSimulation(4)
	for i := range 6 {
		w.clock[fmt.Sprint("h", i)] = driftingClock(time.Duration(i)*time.Minute, 0)
	}

	for range 200 {
		w.truth += uint64(100 * time.Millisecond)
		for i := range 4 {
			c, _ := w.call(fmt.Sprint("h", i), fmt.Sprint("h", i+1))
			w.estimator.Observe(&c, w.now())
		}
	}
	w.host("h5")
	reference, clocks := w.estimator.Clocks("h0", w.now())
	require.Equal(t, "h0", reference)
	require.Len(t, clocks, 6)

	last := time.Duration(-1)
	for i, c := range clocks[:5] {
		requireContains(t, c.Offset, time.Duration(i)*time.Minute)
		require.Greater(t, c.width(), last, "uncertainty must accumulate")
		last = c.width()
	}
	require.Equal(t, Clock{Host: "h5", Seen: w.now()}, clocks[5])

	reference, _ = w.estimator.Clocks("", w.now())
	require.Equal(t, "h1", reference, "the first host with the most peers is the default")
	reference, clocks = w.estimator.Clocks("elsewhere", w.now())
	require.Empty(t, reference)
	require.Equal(t, Unknown, clocks[0].Status)
	reference, clocks = New(Limits{}).Clocks("", w.now())
	require.Empty(t, reference)
	require.Empty(t, clocks)
}

func TestContradictoryCallsAreInconsistent(t *testing.T) {
	at := func(a, b Host, lower, upper time.Duration) edge { return edge{pair{a, b}, newOffset(lower, upper)} }
	got := propagate(6, []edge{
		at(0, 1, 0, 1), at(0, 2, 5, 9), at(1, 2, 20, 30), at(2, 3, 0, 0), at(1, 4, 3, 2), at(4, 5, 0, 1),
	}, 0)
	wrong := Offset{Status: Inconsistent}
	require.Equal(t, []Offset{Zero(), {Status: Known, Upper: 1}, wrong, wrong, wrong, wrong}, got)
}

func TestPropagatedBoundsContainTrueOffset(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(2, 8).Draw(t, "hosts")
		truth := rapid.SliceOfN(rapid.Int64Range(-maxOffset.Nanoseconds(), maxOffset.Nanoseconds()), n, n).Draw(t, "truth")
		var edges []edge
		for range rapid.IntRange(0, 16).Draw(t, "pairs") {
			a, b := rapid.IntRange(0, n-1).Draw(t, "a"), rapid.IntRange(0, n-1).Draw(t, "b")
			if a == b {
				continue
			}

			offset := time.Duration(truth[b] - truth[a])
			below, above := rapid.Int64Range(0, 9).Draw(t, "below"), rapid.Int64Range(0, 9).Draw(t, "above")
			edges = append(edges, edge{pair{Host(a), Host(b)}, newOffset(offset-time.Duration(below), offset+time.Duration(above))})
		}

		for h, o := range propagate(n, edges, 0) {
			require.NotEqual(t, Inconsistent, o.Status)
			if o.Status == Known {
				requireContains(t, o, time.Duration(truth[h]-truth[0]))
			}
		}
	})
}

func TestLimitsAndEviction(t *testing.T) {
	w := newSimulation(5)
	w.estimator = New(Limits{Hosts: 3, Pairs: 1, IdleTimeout: time.Minute})
	for _, name := range []string{"a", "b", "c", "d"} {
		w.clock[name] = driftingClock(0, 0)
	}
	w.run(time.Minute, time.Second, 0, "a", "b")
	w.run(time.Second, time.Second, 0, "a", "c")
	require.Equal(t, uint64(1), w.estimator.Rejected())
	_, ok := w.estimator.Host([]byte("d"), w.now())
	require.False(t, ok)
	require.Equal(t, uint64(2), w.estimator.Rejected())
	w.truth += uint64(2 * time.Minute)
	w.run(time.Minute, time.Second, 0, "c", "d")
	c, truth := w.call("c", "d")
	requireContains(t, w.estimator.Offset(&c), truth)
	_, clocks := w.estimator.Clocks("", w.now())
	require.Len(t, clocks, 2)
}

func TestExtremeTimestamps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := New(Limits{Hosts: 2, Pairs: 1, IdleTimeout: time.Hour})
		for range 10 {
			c := Call{
				Client: 1, Sent: rapid.Uint64().Draw(t, "sent"), Received: rapid.Uint64().Draw(t, "received"),
				Replied: rapid.Uint64().Draw(t, "replied"), Returned: rapid.Uint64().Draw(t, "returned"),
			}
			b.Observe(&c, time.Unix(0, 0))
			o := b.Offset(&c)
			require.True(t, -maxOffset <= o.Lower && o.Lower <= o.Upper && o.Upper <= maxOffset)
		}
	})
}

func BenchmarkObserveUnsampledCall(b *testing.B) {
	w := newSimulation(6)
	w.clock["a"], w.clock["b"] = driftingClock(0, 0), driftingClock(0, 0)
	c, _ := w.call("a", "b")
	b.ReportAllocs()

	for b.Loop() {
		w.estimator.Observe(&c, w.now())
	}
}

func BenchmarkOffset(b *testing.B) {
	w := newSimulation(7)
	w.clock["a"], w.clock["b"] = driftingClock(0, 0), driftingClock(0, 0)
	w.run(time.Minute, time.Second, 0, "a", "b")
	c, _ := w.call("a", "b")
	b.ReportAllocs()

	for b.Loop() {
		w.estimator.Offset(&c)
	}
}
