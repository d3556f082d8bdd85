package successor

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	second = int64(time.Second)
	epoch  = 1_700_000_000 * second
	// The simulated change lasts from faultStart to faultEnd.
	faultStart, faultEnd, recordingEnd = epoch + 180*second, epoch + 360*second, epoch + 540*second
)

func same(t Template) Template { return t }

// mix returns request paths in which a has the given percentage. Each letter is a template, and
// '!' is a warning.
func mix(percent int, a string, others ...string) []string {
	paths := slices.Repeat([]string{a}, percent)
	for i := percent; i < 100; i++ {
		paths = append(paths, others[i%len(others)])
	}
	return paths
}

type scenario struct {
	normal, changed []string
	gap             int64 // between the steps of a request
	jitter          int64 // of arrival times
	delay           int64 // of all steps but the first during the change
	want            string
	share           float64
}

// run simulates two requests per second, evaluates at the given interval and returns the findings.
func (sc scenario) run(seed uint64, interval int64) []*Finding {
	type record struct {
		Record
		id []byte
	}
	var records []record
	random, clock := rand.New(rand.NewPCG(seed, 0)), new(Clock)
	for start := epoch; start < recordingEnd; start += second / 2 {
		paths, delay := sc.normal, int64(0)
		if start >= faultStart && start < faultEnd {
			paths, delay = sc.changed, sc.delay
		}
		for i, c := range paths[random.IntN(len(paths))] {
			if at := start + int64(i)*sc.gap; at < recordingEnd {
				arrival := at + random.Int64N(sc.jitter+1) + delay*int64(min(i, 1))
				records = append(records, record{Record{Template(c), c == '!', at, arrival, clock}, strconv.AppendInt(nil, start, 10)})
			}
		}
	}
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(a.Arrival, b.Arrival) })
	d, b, evaluated := NewDetector(), Buffer{}, epoch
	for i, r := range records {
		clock.Observe(r.Time, r.Arrival)
		if b.Add(r.id, r.Record) {
			d.AddLate(string(r.id), r.Template)
		}
		if r.Arrival-evaluated >= interval || i == len(records)-1 {
			evaluated = r.Arrival
			for _, s := range b.Complete(r.Arrival, same) {
				d.Add(s)
			}
		}
	}
	return slices.DeleteFunc(d.Findings, func(f *Finding) bool { return f.Retracted })
}

func scenarios() map[string]scenario {
	only := func(paths ...string) []string { return paths }
	full := only("abcde")
	return map[string]scenario{
		"early return":              {normal: full, changed: only("ab"), gap: 1, want: "bc"},
		"early return in 20%":       {normal: full, changed: mix(20, "ab", "abcde"), gap: 1, want: "bc", share: 0.8},
		"ordinary exceptions":       {normal: mix(2, "ab", "abcde"), changed: mix(25, "ab", "abcde"), gap: 1, want: "bc", share: 0.75},
		"return with an access log": {normal: full, changed: only("abe"), gap: 1, want: "bc"},
		"return with a new message": {normal: full, changed: only("abx"), gap: 1, want: "bc"},
		"error as the last step":    {normal: full, changed: only("abcd!"), gap: 1, want: "de"},
		"return before a branch":    {normal: only("abxd", "abyd"), changed: only("ab"), gap: 1, want: "bd"},
		"return in one route":       {normal: only("abcz", "axyz"), changed: only("abz", "axyz"), gap: 1, want: "bc"},
		"return with equal times":   {normal: full, changed: only("ab"), want: "bc"},
		"return with reordering":    {normal: full, changed: only("ab"), gap: 1, jitter: 20 * second, want: "bc"},
		"unfinished at the end":     {normal: full, changed: full, gap: 10 * second},
		"slow steps":                {normal: full, changed: full, gap: 45 * second},
		"shuffled equal times":      {normal: full, changed: full, jitter: 20 * second},
		"late records":              {normal: full, changed: full, gap: 1, delay: 90 * second},
		"swapped steps":             {normal: full, changed: only("adcbe"), gap: 1},
		"steady early returns":      {normal: mix(85, "abcd", "a", "ab", "abc"), changed: mix(85, "abcd", "a", "ab", "abc"), gap: 1},
		"shift between branches":    {normal: mix(95, "abcd", "ax"), changed: mix(30, "abcd", "ax"), gap: 1},
		"reworded message":          {normal: full, changed: only("abxde"), gap: 1},
	}
}

func TestDetector(t *testing.T) {
	for name, sc := range scenarios() {
		t.Run(name, func(t *testing.T) {
			live, replay := sc.run(1, 5*second), sc.run(1, math.MaxInt64)
			require.ElementsMatch(t, live, replay)
			if sc.want == "" {
				require.Empty(t, live)
				return
			}
			require.Len(t, live, 1)
			f := live[0]
			require.Equal(t, Rule{Template(sc.want[0]), Template(sc.want[1])}, f.Rule)
			require.InDelta(t, sc.share, f.Observed.Share(), 0.06)
			require.InDelta(t, faultStart, f.Start, float64(20*second))
			require.InDelta(t, faultEnd, f.End, float64(20*second))
			require.Len(t, f.Examples, maxExamples)
		})
	}
}

// repeat returns n sequences of a path, one per second from the given second.
func repeat(path string, from, n int) (out []Sequence) {
	for i := from; i < from+n; i++ {
		s := Sequence{ID: strconv.Itoa(i)}
		for j, c := range path {
			at := epoch + int64(i)*second + int64(j)
			s.Steps = append(s.Steps, Step{Template: Template(c), First: at, Last: at})
		}
		out = append(out, s)
	}
	return out
}

func addAll(d *Detector, lists ...[]Sequence) {
	for _, s := range slices.Concat(lists...) {
		d.Add(s)
	}
}

func TestFaultIsNotLearned(t *testing.T) {
	d := NewDetector()
	addAll(d, repeat("abc", 0, 60), repeat("a", 60, 5000), repeat("abc", 5060, 60), repeat("a", 5120, 10))
	require.Len(t, d.Findings, 2)
	require.Equal(t, epoch+5060*second, d.Findings[0].End)
	require.Equal(t, Counts{Total: 120}, d.Findings[1].Usual)
}

func TestPermanentChangeIsAccepted(t *testing.T) {
	d := NewDetector()
	addAll(d, repeat("abc", 0, 60))
	for at := 60; at < 30*3600; at += 300 {
		addAll(d, repeat("ab", at, 1))
	}
	require.Len(t, d.Findings, 1)
	require.InDelta(t, acceptAfter, d.Findings[0].End-d.Findings[0].Start, float64(600*second))
}

func TestMergeKeepsBaseline(t *testing.T) {
	d := NewDetector()
	addAll(d, repeat("ab", 0, 100), repeat("x", 100, 50))
	d.Merge(func(t Template) Template { return cmp.Or(map[Template]Template{'b': 'x'}[t], t) })
	addAll(d, repeat("ax", 150, 50))
	require.Empty(t, d.Findings)
	addAll(d, repeat("a", 200, 10))
	require.Equal(t, Rule{'a', 'x'}, d.Findings[0].Rule)
	require.Equal(t, Counts{Total: 150}, d.Findings[0].Usual)
}

func TestCompare(t *testing.T) {
	changes := Compare(repeat("abcd", 0, 10), repeat("ab", 10, 10))
	require.Len(t, changes, 1)
	require.Equal(t, Rule{'b', 'c'}, changes[0].Rule)
	// For a diagonal table with equal cells, G = 2 n ln 2.
	require.InDelta(t, math.Sqrt(40*math.Ln2), changes[0].Score(), 1e-12)
	require.Empty(t, Compare(repeat("abcd", 0, 10), repeat("abcd", 10, 10)))
}

func TestClockIgnoresOutliers(t *testing.T) {
	var c Clock
	for _, at := range []int64{1, 2, 3, 900, 4, 5} {
		c.Observe(at, epoch)
	}
	require.EqualValues(t, 4, c.now())
}

func TestSamplingKeepsWholeSequences(t *testing.T) {
	var b Buffer
	clock := &Clock{current: recordingEnd}
	for step := range Template(2) {
		b.SampleLess()
		for i := range 400 {
			b.Add([]byte(strconv.Itoa(i)), Record{Template: step, Time: epoch, Clock: clock})
		}
	}
	complete := b.Complete(0, same)
	require.InDelta(t, 100, len(complete), 30)
	for _, s := range complete {
		require.Len(t, s.Steps, 2)
	}
	require.Zero(t, b.Size())
}
