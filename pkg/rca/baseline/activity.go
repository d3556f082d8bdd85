package baseline

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// MinSilence exceeds a restart or a retried export.
	MinSilence = 30 * time.Second
	// A silence lasts silentPauses times the longest ordinary pause of its sender. Once a fault is known,
	// suspectPauses make it as likely present as absent.
	silentPauses, suspectPauses = 3, 1.75
	// maxPauses limits the multiples of the longest pause that count as evidence.
	maxPauses = 12
	// minActive is the number of windows with data that shows that a sender is continuous.
	minActive = 10
)

// Activity is the windows in which something occurred, such as the spans of a service or the requests to
// an operation. It defines silence for opening, explaining and verifying an incident.
type Activity struct {
	// Times has the sorted ends of the windows.
	Times []evidence.Time
	// Clock has the sorted windows in which an occurrence would have been seen. Only they make a gap
	// longer, so an interruption of all telemetry, such as the end of a replay, is no silence.
	Clock []evidence.Time
	// Step is the usual distance of Times. Tick is the longest time that one window of Clock stands for.
	Step, Tick time.Duration
	// End is the time up to which the data is complete.
	End evidence.Time
}

// NewActivity returns the activity with the given windows, which it shares. Its clock ticks about as often.
// complete is Snapshot.Complete.
func NewActivity(times, clock []evidence.Time, complete evidence.Time) *Activity {
	step := max(Resolution, Interval(times))
	a := &Activity{Times: times, Clock: clock, Step: step, Tick: 2 * step, End: complete}

	if complete == 0 && len(clock) > 0 {
		a.End = clock[len(clock)-1]
	}
	return a
}

// Gap is a period of an activity without any occurrence.
type Gap struct {
	evidence.Range
	// Length is the part of the range in which the clock ran.
	Length time.Duration
	// Pause is the longest ordinary distance between the Earlier windows.
	Pause   time.Duration
	Earlier int
	// Ongoing is true if no window follows.
	Ongoing bool
}

// Pauses returns the length of g as a multiple of the longest ordinary pause.
func (g Gap) Pauses() float64 { return float64(g.Length) / float64(g.Pause) }

// Significance returns -log10 of the probability of g in healthy data. One pause that is longer than
// all n earlier ones has a probability of 1/(n+1).
func (g Gap) Significance() float64 {
	return min(maxPauses, g.Pauses()) * math.Log10(float64(g.Earlier))
}

// Strength returns the probability that g is a silence, given that there is a fault.
func (g Gap) Strength() float64 { return Exceeds(g.Pauses(), suspectPauses) }

// IsSuspect reports whether g is more likely a silence than not, given that there is a fault.
func (g Gap) IsSuspect() bool { return g.Pauses() >= suspectPauses }

// Scan returns the silences of a: the gaps that last MinSilence and several ordinary pauses. Other gaps, and
// those that are harmless, are ordinary pauses. known has the times of earlier incidents.
func (a *Activity) Scan(known []evidence.Range, harmless func(Gap) bool) []Gap {
	silences, _ := a.scan(len(a.Times), known, harmless)
	return silences
}

// scan returns the silences after the first n windows, and their longest ordinary pause.
func (a *Activity) scan(n int, known []evidence.Range, harmless func(Gap) bool) (silences []Gap, pause time.Duration) {
	pause = a.Step
	if n == 0 {
		return nil, pause
	}

	// A sender may be a job until it has been active for as long as it was absent before.
	first := a.Times[0]
	var absence Gap
	if ticks := (evidence.Range{Start: first.Add(-Staleness), End: first - 1}).Select(a.Clock); len(ticks) > 0 {
		absence = a.measure(evidence.Range{Start: ticks[0].Add(-a.Step), End: first - 1}, known)
	}

	for i, last := range a.Times[:n] {
		r := a.after(i, a.End)
		if r.Duration() <= pause {
			continue
		}

		g := a.measure(r, known)
		g.Pause = pause
		g.Earlier = i + 1
		g.Ongoing = i+1 == len(a.Times)

		isEstablished := g.Earlier >= minActive && last.Sub(first) >= absence.Length
		isLong := g.Length >= MinSilence && g.Pauses() >= silentPauses
		if !isEstablished || !isLong || harmless(g) {
			pause = max(pause, min(r.Duration(), g.Length+a.Step))
			continue
		}

		// The snapshot may lack the margin between a known incident and its baseline.
		for _, k := range known {
			if g.Contains(k.Start) && k.Start.Sub(last) <= 2*a.Step {
				g.Start = k.Start
			}
		}

		silences = append(silences, g)
	}
	return silences, pause
}

// after returns the time from window i to the next, or to end.
func (a *Activity) after(i int, end evidence.Time) evidence.Range {
	if i+1 < len(a.Times) {
		end = min(end, a.Times[i+1]-1)
	}
	return evidence.Range{Start: a.Times[i], End: end}
}

// measure returns the part of r up to the last tick of the clock. If the clock stopped for long, the senders
// before and after may be unrelated, so the gap ends there unless a known incident spans that time.
func (a *Activity) measure(r evidence.Range, known []evidence.Range) Gap {
	g := Gap{Range: evidence.Range{Start: r.Start, End: r.Start}}
	for _, t := range r.Select(a.Clock) {
		spansStop := func(k evidence.Range) bool { return k.Contains(t) && k.Start <= g.End.Add(MinSilence+a.Step) }
		if t.Sub(g.End) > max(Staleness, silentPauses*a.Step) && !slices.ContainsFunc(known, spansStop) {
			break
		}

		g.Length += min(t.Sub(g.End), a.Tick)
		g.End = t
	}
	return g
}

// Longest returns the longest period without any window that overlaps fault, up to its end. It ignores one
// that began more than lead before the fault.
func (a *Activity) Longest(fault evidence.Range, lead time.Duration) (longest evidence.Range) {
	first := len(evidence.Range{End: fault.Start}.Select(a.Times)) - 1
	if first < 0 || fault.Start.Sub(a.Times[first]) > lead {
		first++
	}

	for i := first; i < len(a.Times) && a.Times[i] < fault.End; i++ {
		if r := a.after(i, min(fault.End, a.End)); r.Duration() > longest.Duration() {
			longest = r
		}
	}
	return longest
}

// Compare returns r, which has no window, as a gap. Its pause is that before the onset of a fault, and includes
// the silences in the normal ranges. It returns false if there are too few windows before the onset.
func (a *Activity) Compare(r evidence.Range, onset evidence.Time, normal ...evidence.Range) (Gap, bool) {
	earlier := len(evidence.Range{End: onset}.Select(a.Times))
	if earlier <= MinCompared {
		return Gap{}, false
	}

	g := a.measure(r, []evidence.Range{r})
	g.Earlier = earlier
	g.Ongoing = a.Times[len(a.Times)-1] <= r.Start
	_, g.Pause = a.scan(earlier-1, nil, func(earlier Gap) bool {
		return slices.ContainsFunc(normal, func(n evidence.Range) bool { return n.Contains(earlier.Start) && n.Contains(earlier.End) })
	})
	return g, true
}

// StopsNear reports whether sorted times, which are from lag before a silence, have a gap that begins about as
// early and is about as long.
func StopsNear(times []evidence.Time, silence evidence.Range, lag time.Duration) bool {
	start, end := silence.Start.Add(-lag), silence.End.Add(Jitter-lag)
	before := evidence.Range{Start: start.Add(-Lead(Resolution)), End: start}
	if len(before.Select(times)) == 0 {
		return false
	}

	around := Activity{Times: evidence.Range{Start: before.Start, End: end}.Select(times)}
	minLength := max(silence.Duration()-Jitter, silence.Duration()/2)
	for i, last := range around.Times {
		if last <= start.Add(Jitter) && around.after(i, end).Duration() >= minLength {
			return true
		}
	}
	return false
}
