package harm

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// exportDelay is the time by which the spans of one trace arrive apart: the default batch delay of
// the SDKs, and those of a Collector and of assembly.
const exportDelay = 15 * time.Second

// scannedKinds are the kinds that have a column in the ledger.
var scannedKinds = []Kind{Failed, Degraded, Unanswered, Rejected, Unfinished, Slow}

// Finder finds and measures the harm in one snapshot.
type Finder struct {
	snapshot *evidence.Snapshot
	ratios   []*evidence.Series
	known    []evidence.Range
	// tests is about the number of series that Find scans.
	tests   int
	senders *baseline.Senders
	// received has the windows with any span, and clock also those with any metric.
	received, clock []evidence.Time
	// end is the time up to which the ledger is complete.
	end evidence.Time
	// serves has the services that handle requests or messages.
	serves map[string]bool
	// delays has the longest usual duration of the entries of each service.
	delays map[string]time.Duration
}

// NewFinder returns a finder for s. ratios has the error ratios of whole services with their request
// counts, from spans and from metrics. known has the times of earlier incidents, which are no baseline.
func NewFinder(s *evidence.Snapshot, ratios []*evidence.Series, known []evidence.Range) *Finder {
	f := &Finder{snapshot: s, ratios: ratios, known: known, serves: map[string]bool{}, delays: map[string]time.Duration{}}
	f.tests = s.OmittedAccounts
	f.senders = baseline.NewSenders(s)
	f.received = f.senders.Windows(baseline.Sender{}, evidence.Spans)
	f.clock = f.senders.Windows(baseline.Sender{}, evidence.Spans, evidence.Metrics)

	for i := range s.Entries {
		e := &s.Entries[i]
		if len(e.Times) == 0 {
			continue
		}

		f.tests += len(scannedKinds) + len(ByOwner(e))
		f.end = max(f.end, e.Times[len(e.Times)-1])
		f.delays[e.Entity] = max(f.delays[e.Entity], usualDuration(e))
		f.serves[e.Entity] = f.serves[e.Entity] || e.Kind == otlp.KindServer || e.Kind == otlp.KindConsumer

		for _, c := range e.Charges {
			f.serves[c.Owner] = f.serves[c.Owner] || c.Part == evidence.PartSelf && c.Owner != e.Entity
		}
	}

	if s.Complete != 0 {
		f.end = min(f.end, s.Complete)
	}
	return f
}

// usualDuration returns the typical duration in the first half of the windows of e.
func usualDuration(e *evidence.Entry) time.Duration {
	first := symptom.Window{Baseline: []evidence.Range{{End: e.Times[len(e.Times)/2]}}}
	seconds := Harm{Entry: e, Kind: Slow, Window: first}.usual(Column(e, Slow, AllCharges(e)), e.Timed)
	return time.Duration(seconds * float64(time.Second))
}

// Threshold returns the significance from which a harm justifies an incident.
func (f *Finder) Threshold() float64 { return baseline.Threshold(f.tests) }

// Find returns the harms of all entries, including those below Threshold.
func (f *Finder) Find() []Harm {
	var all []Harm
	for i := range f.snapshot.Entries {
		all = append(all, f.inEntry(&f.snapshot.Entries[i])...)
	}
	return append(all, f.missing()...)
}

func (f *Finder) inEntry(e *evidence.Entry) []Harm {
	if len(e.Times) == 0 {
		return nil
	}

	var found []Harm
	for _, kind := range scannedKinds {
		scanned := e
		if kind == Failed {
			scanned = f.withSiblingHistory(e)
		}

		found = append(found, f.scan(Harm{Entry: scanned, Kind: kind}, AllCharges(scanned), 0)...)
	}

	found = append(found, f.slowRoutes(e, found)...)

	abnormal := slices.Clone(f.known)
	for _, h := range found {
		abnormal = append(abnormal, h.Window.Fault)
	}

	var harms []Harm
	for _, h := range found {
		h.Window = h.WindowOf(h.Window.Fault, abnormal)
		h.Background = e.Kind == otlp.KindClient && f.serves[e.Entity]
		h = f.measure(h, h.Charges())
		if f.matters(h) {
			harms = append(harms, h)
		}
	}
	return harms
}

// slowRoutes returns the periods in which only the requests of e that reach one owner were slow. A proxy
// has one operation for all routes, whose mean hides that. found has the harms of the whole entry.
func (f *Finder) slowRoutes(e *evidence.Entry, found []Harm) (routes []Harm) {
	minSeconds := (baseline.LatencyFactor - 1) * usualDuration(e).Seconds()
	for _, charges := range ByOwner(e) {
		for _, route := range f.scan(Harm{Entry: e, Kind: Slow, Via: charges}, charges, minSeconds) {
			if rest, ok := f.after(route, found); ok {
				routes = append(routes, rest)
			}
		}
	}
	return routes
}

// after returns the part of a slow route that outlasts the slowdowns of the whole entry that count it.
func (f *Finder) after(route Harm, found []Harm) (rest Harm, ok bool) {
	r := &route.Window.Fault
	for _, h := range found {
		if h.Kind == Slow && h.Significance >= f.Threshold() && h.Window.Fault.Overlaps(*r) {
			r.Start = h.Window.Fault.End
		}
	}
	return route, r.Start < r.End
}

// Part returns the parts of h that some charges of its entry are responsible for. They have their own
// periods, in which those charges were abnormal. If no such period stands out, the part has that of h
// and no significance.
func (f *Finder) Part(h Harm, charges []*evidence.Charge) []Harm {
	// A quarter of the usual duration is half of the smallest slowdown that is harm.
	const minSlowShare = (baseline.LatencyFactor - 1) / 2

	var parts []Harm
	for _, own := range f.scan(h, charges, minSlowShare*h.UsualSeconds) {
		if !own.Window.Fault.Overlaps(h.Window.Fault) {
			continue
		}

		part := h
		part.Window.Fault.Start = max(h.Window.Fault.Start, own.Window.Fault.Start)
		part.Window.Fault.End = min(h.Window.Fault.End, own.Window.Fault.End)
		part.Ongoing = h.Ongoing && own.Ongoing
		part.Significance = min(h.Significance, own.Significance)
		parts = append(parts, f.measure(part, charges))
	}
	if len(parts) > 0 {
		return parts
	}

	h.Significance = 0
	return []Harm{f.measure(h, charges)}
}

// scan returns the periods in which some charges have the kind of harm of h. They have no baseline and
// no size yet.
func (f *Finder) scan(h Harm, charges []*evidence.Charge, minSeconds float64) []Harm {
	track := trackOf(h, f.Series(h, charges), minSeconds)
	if track == nil {
		return nil
	}

	// A masked window is like an outage of all telemetry: it neither ends a harm nor makes its last window stale.
	masked := maskedWindows(h.Entry, charges)
	last := track.Times[len(track.Times)-1]
	track.Received = f.received

	if len(masked) > 0 {
		track.Received = without(f.received, masked)
		last = max(last, masked[len(masked)-1])
	}

	isWarmUp := func(run baseline.Run) bool { return h.Kind == Slow && f.isWarmUp(h.Entry, track, run) }

	var found []Harm
	for _, run := range track.Scan(f.known, isWarmUp) {
		period := track.Range(run)
		if onset, ok := track.Continues(run, f.known, f.snapshot.Range); ok {
			period.Start = onset
		}
		if f.isDaily(h, charges, track, run, period.Start) {
			continue
		}

		// An entry without requests shows no recovery, until its last window says nothing anymore.
		isCurrent := f.end.Sub(last) <= baseline.Staleness || run.Open && f.hasStopped(h.Entry)
		found = append(found, Harm{
			Entry: h.Entry, Kind: h.Kind, Via: h.Via, Window: symptom.Window{Fault: period},
			Ongoing: run.Open && isCurrent, Significance: run.Significance,
		})
	}
	return found
}

func maskedWindows(e *evidence.Entry, charges []*evidence.Charge) (times []evidence.Time) {
	for i, t := range e.Times {
		if e.Requests[i] > 0 && isMasked(e, charges, i) {
			times = append(times, t)
		}
	}
	return times
}

// without returns the times that are not in a sorted list.
func without(times, excluded []evidence.Time) (rest []evidence.Time) {
	for _, t := range times {
		if _, found := slices.BinarySearch(excluded, t); !found {
			rest = append(rest, t)
		}
	}
	return rest
}

// Series is like Harm.Series, without the windows that later spans may still revise.
func (f *Finder) Series(h Harm, charges []*evidence.Charge) *evidence.Series {
	s := h.Series(charges)
	if s == nil {
		return nil
	}

	_, n := s.Bounds(evidence.Range{End: f.settled(h.Kind, charges)})
	s.Times = s.Times[:n]
	s.Values = s.Values[:n]
	s.Counts = s.Counts[:n]
	return s
}

// IsElevated reports whether the error ratio or the mean duration of an entry operation is abnormal at a
// time, whether or not that is significant enough for an incident. known is as in NewFinder.
func IsElevated(s *evidence.Series, known []evidence.Range, now evidence.Time) bool {
	h := Harm{Entry: &evidence.Entry{}, Kind: Failed}
	if s.Signal == evidence.Latency {
		h.Kind = Slow
	}

	track := trackOf(h, s, 0)
	if track == nil || now.Sub(s.Times[len(s.Times)-1]) > baseline.Staleness {
		return false
	}

	runs := track.Scan(known, func(baseline.Run) bool { return false })
	return len(runs) > 0 && runs[len(runs)-1].Open
}

// trackOf returns the track of a series of h, or nil if that is empty.
func trackOf(h Harm, s *evidence.Series, minSeconds float64) *baseline.Track {
	if len(s.Times) == 0 {
		return nil
	}

	effect := baseline.ErrorEffect()
	if h.Kind == Slow {
		effect = baseline.LatencyEffect()
		effect.Increase = max(effect.Increase, minSeconds)
	}
	// Nobody waits for the result of a message as for a response.
	if h.Kind == Slow && h.Entry.Kind == otlp.KindConsumer {
		effect.Increase = max(effect.Increase, noticeableDelay.Seconds())
	}

	track := baseline.NewTrack(s.Times, s.Values, s.Counts, effect)
	track.Events = h.Kind != Slow
	return track
}

// settled returns the latest window that later spans will not revise in normal operation. Until then,
// work appears to be unfinished because it is in progress or its spans are on their way.
func (f *Finder) settled(kind Kind, charges []*evidence.Charge) evidence.Time {
	const durations = 3 // most requests take less than this multiple of their mean

	if kind != Unfinished && kind != Unanswered {
		return math.MaxInt64 - 1
	}

	var longest time.Duration
	for _, c := range charges {
		if c.Part == evidence.PartQueue {
			longest = max(longest, f.delays[c.Owner])
		}
	}
	return f.end.Add(-exportDelay - durations*longest)
}

// matters reports whether a measured harm of a whole entry is more than a change in its telemetry.
func (f *Finder) matters(h Harm) bool {
	if !h.Matters(f.known) {
		return false
	}

	e, w := h.Entry, h.Window

	switch h.Kind {
	case Slow:
		// If spans are lost, their time only moves to the owner of their parent.
		whole := Harm{Entry: e, Kind: Slow, Window: w}
		return !h.lacksCalls(h.Requests/2) || whole.Excess(AllCharges(e)...) >= h.AddedSeconds/2
	case Unanswered:
		// If the requests take as long as they did, only the spans of the backend are missing.
		return h.changesDuration()
	case Unfinished:
		return !f.continuesInNewTraces(h)
	case Rejected:
		return f.rejectsValidRequests(h)
	}
	return true
}

// continuesInNewTraces reports whether the consumers of the unfinished requests of h start more traces than
// they did, enough for most of those requests. The messages are then consumed without their trace context.
func (f *Finder) continuesInNewTraces(h Harm) bool {
	isConsumer := map[string]bool{}
	for _, c := range AllCharges(h.Entry) {
		if c.Part == evidence.PartQueue && h.Excess(c) > 0 {
			isConsumer[c.Owner] = true
		}
	}

	type weights struct{ requests, consumerRoots float64 }

	var before, during weights
	for i := range f.snapshot.Traces {
		t := &f.snapshot.Traces[i]

		sum := &before
		if h.Window.Fault.Contains(t.Start) {
			sum = &during
		} else if !h.Window.InBaseline(t.Start) {
			continue
		}

		for j := range t.Spans {
			s := &t.Spans[j]
			if s.Entity == h.Entry.Entity && s.Name == h.Entry.Operation {
				sum.requests += t.Weight
			}

			// A message that is consumed after its trace has ended is an orphan instead.
			if s.Parent < 0 && !s.Orphan && s.Kind == int(otlp.KindConsumer) && isConsumer[s.Entity] {
				sum.consumerRoots += t.Weight
			}
		}
	}

	if before.requests == 0 || during.requests == 0 {
		return false
	}

	added := during.consumerRoots/during.requests - before.consumerRoots/before.requests
	return 2*added >= ratio(h.Harmed, h.Requests)
}

// lacksCalls reports whether an owner of the entry of h handled at least n fewer calls than usual.
func (h Harm) lacksCalls(n float64) bool {
	e, w := h.Entry, h.Window
	for _, c := range e.Charges {
		expected := ratio(e.Sum(c.Calls, w.Baseline...), e.Sum(e.Timed, w.Baseline...)) * e.Sum(e.Timed, w.Fault)
		if expected-e.Sum(c.Calls, w.Fault) >= n {
			return true
		}
	}
	return false
}

// changesDuration reports whether the unanswered requests of h take half or twice their usual time.
func (h Harm) changesDuration() bool {
	var seconds, calls float64
	for _, c := range AllCharges(h.Entry) {
		if isBackend(c) && h.Entry.Sum(c.Unfinished, h.Window.Fault) > 0 {
			seconds += h.Entry.Sum(c.Seconds, h.Window.Fault)
			calls += h.Entry.Sum(c.Calls, h.Window.Fault)
		}
	}

	usual := calls * h.UsualSeconds
	return seconds > 2*usual || 2*seconds < usual
}

func length(ranges []evidence.Range) (total time.Duration) {
	for _, r := range ranges {
		total += r.Duration()
	}
	return total
}
