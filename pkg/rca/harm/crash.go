package harm

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minStarts is the number of starts within baseline.MaxSpread from which a service may be in a crash loop.
	minStarts = 3
	// maxBackoff is the longest time for which Kubernetes delays the restart of a container, plus that of its start.
	maxBackoff = 6 * time.Minute
)

// crashLoops returns the periods in which a service starts repeatedly, and handles less than half of its requests. The
// others have no span, and the few between its crashes leave no gap that is long enough for an outage.
func (f *Finder) crashLoops(requests *evidence.Series, usual Traffic) (harms []Harm) {
	e := entryOf(requests)

	for _, starts := range f.repeatedStarts(e.Entity) {
		// Instances that start on demand do so long after steady traffic has ended.
		earlier := evidence.Range{Start: starts.Start.Add(-baseline.WarmUp), End: starts.Start - 1}.Select(e.Times)
		if len(earlier) == 0 {
			continue
		}

		g := baseline.Gap{Range: evidence.Range{Start: slices.Max(earlier), End: starts.End}}
		rate := absent(e, g).Requests / g.Duration().Seconds()

		g.End, g.Ongoing = f.recoveryAfter(e, starts.End, rate)

		h := absent(e, g)
		h.Stopped = e.Entity
		h.Harmed -= e.Sum(e.Requests, g.Range)

		// Each missing request is weaker evidence than in a gap, because the rate itself varies.
		isShortfall := 2*h.Harmed > h.Requests && f.isSignificant(Harm{Requests: h.Harmed / 2}, 0)

		if isShortfall && h.Matters(f.known(e.Entity)) && !usual.IsUsualPause(e.Entity, g.Range, baseline.Jitter) {
			harms = append(harms, h)
		}
	}
	return harms
}

// repeatedStarts returns the time from the first to the last start of each series in which the instances of a service
// replace each other.
func (f *Finder) repeatedStarts(service string) (loops []evidence.Range) {
	var series [][]evidence.Change

	for _, c := range f.snapshot.Changes {
		isStart := c.Kind == evidence.Restart || c.Kind == evidence.Scale
		if c.Entity != service || c.Instance == "" || !isStart {
			continue
		}

		if last := len(series) - 1; last >= 0 && c.Time.Sub(series[last][len(series[last])-1].Time) <= maxBackoff {
			series[last] = append(series[last], c)
		} else if c.Kind == evidence.Restart {
			series = append(series, []evidence.Change{c})
		}
	}

	for _, starts := range series {
		if len(starts) >= minStarts && starts[minStarts-1].Time.Sub(starts[0].Time) <= baseline.MaxSpread && f.hasEnded(starts[0], starts[len(starts)-1].Time) {
			loops = append(loops, evidence.Range{Start: starts[0].Time, End: starts[len(starts)-1].Time})
		}
	}
	return loops
}

// hasEnded reports whether the instance that a change started has sent nothing after a time. In a rolling restart, it
// continues.
func (f *Finder) hasEnded(start evidence.Change, t evidence.Time) bool {
	windows := f.senders.Windows(baseline.Sender{Entity: start.Entity, Instance: start.Instance})
	return len(windows) > 0 && slices.Max(windows) < t
}

// recoveryAfter returns the first time after the last start from which e has half of a rate, in requests per second, for
// a minute. Until then, it returns the end of the data.
func (f *Finder) recoveryAfter(e *evidence.Entry, start evidence.Time, rate float64) (end evidence.Time, isOngoing bool) {
	now := slices.Max(append([]evidence.Time{start}, f.clock...))

	for t := start; t.Add(time.Minute) <= now; t = t.Add(baseline.Resolution) {
		if 2*e.Sum(e.Requests, evidence.Range{Start: t, End: t.Add(time.Minute)}) >= rate*time.Minute.Seconds() || t.Sub(start) >= maxBackoff {
			return t, false
		}
	}
	return now, true
}
