package harm

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// hangs returns the gaps in the requests to e during which requests still began. Without a timeout they do not end, and
// have no span.
func (f *Finder) hangs(e *evidence.Entry) (harms []Harm) {
	isHarmless := func(g baseline.Gap) bool {
		if g.Length < MaxStall {
			return true
		}

		if stopped, _ := f.stoppedService(e, g.Range); stopped != "" {
			return true // see outages
		}

		h := absent(e, g)
		return !f.isSignificant(h, 0) || !f.requestsPileUp(h) && !f.tracesStopEarly(h)
	}

	for _, g := range requestsOf(e, f.clock, f.snapshot.Complete).Scan(f.known(e.Entity), isHarmless) {
		h := absent(e, g)
		h.Hanging = true

		if h.Matters(f.known(e.Entity)) {
			harms = append(harms, h)
		}
	}
	return harms
}

// requestsPileUp reports whether the service of h has several times its usual requests in progress.
func (f *Finder) requestsPileUp(h Harm) bool {
	c, _ := f.snapshot.Concurrency(h.Entry.Entity, h.Window.Baseline, settledPart(h.Window.Fault))
	return c.During >= max(baseline.GrossFactor*c.Before, c.Before+minHarmed)
}

// tracesStopEarly reports whether the service of h begins unusually many requests that lack their last steps. If only the
// span of the request is missing, a filter may have dropped it.
func (f *Finder) tracesStopEarly(h Harm) bool {
	const minShare = 0.75

	gap, steady := h.Window.Fault, h.Window.Baseline[0]
	usual := f.usualSpans(h.Entry, steady)
	behind := h.Entry.Reached(h.Entry.Entity)

	var unfinished, short float64

	for _, t := range f.snapshot.Unfinished(h.Entry.Entity, gap, behind...) {
		// The latest requests may be in progress as usual.
		if gap.End.Sub(t.Start) < ExportDelay {
			continue
		}

		unfinished++

		if endedSpans(t, gap.End) < usual-1 {
			short++
		}
	}

	ordinary := float64(len(f.snapshot.Unfinished(h.Entry.Entity, steady, behind...))) * gap.Duration().Seconds() / steady.Duration().Seconds()
	return short >= max(minHarmed, minShare*unfinished, baseline.GrossFactor*ordinary)
}

// usualSpans returns the median number of spans in the sampled traces of e in r, or 0 if there are none.
func (f *Finder) usualSpans(e *evidence.Entry, r evidence.Range) int {
	var counts []int

	for i := range f.snapshot.Traces {
		if t := &f.snapshot.Traces[i]; r.Contains(t.Start) && len(t.Spans) > 0 && t.Spans[0].Entity == e.Entity && t.Spans[0].Name == e.Operation {
			counts = append(counts, len(t.Spans))
		}
	}

	if len(counts) == 0 {
		return 0
	}

	slices.Sort(counts)
	return counts[len(counts)/2]
}

func endedSpans(t *evidence.Trace, until evidence.Time) (n int) {
	for i := range t.Spans {
		if t.End(&t.Spans[i]) <= until {
			n++
		}
	}
	return n
}
