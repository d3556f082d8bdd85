package harm

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minAbsence is the shortest time without requests that is harm while all services run. It spans two
	// metric intervals of the SDKs, which show that.
	minAbsence = 2 * time.Minute
	// steadyTime is the time before an absence from which the number of requests is expected.
	steadyTime = 5 * time.Minute
	// maxNight is the longest time for which a running service may usually have been idle when a visit ends.
	maxNight = 12 * time.Hour
)

// Traffic remembers when the services had requests. It is implemented by detect.State.
type Traffic interface {
	// IsUsualPause reports whether a service usually has no requests at the time of a gap. The usual pause may
	// begin earlier by up to lead.
	IsUsualPause(service string, gap evidence.Range, lead time.Duration) bool
}

// Missing returns the periods in which the requests of users were absent, unless that is usual at their time.
func (f *Finder) Missing(usual Traffic) (harms []Harm) {
	isCalledDirectly := map[string]bool{}
	for i := range f.snapshot.Entries {
		if e := &f.snapshot.Entries[i]; e.Kind == otlp.KindServer && e.Sum(e.Requests, evidence.Range{End: f.end}) > 0 {
			isCalledDirectly[e.Entity] = true
			harms = append(harms, f.outages(e, usual)...)
			harms = append(harms, f.hangs(e)...)
		}
	}

	for i := range f.snapshot.Series {
		if s := &f.snapshot.Series[i]; countsAllRequests(s) && isCalledDirectly[s.Entity] {
			harms = append(harms, f.crashLoops(s, usual)...)
			harms = append(harms, f.absences(s, harms, usual)...)
		}
	}
	return harms
}

func countsAllRequests(s *evidence.Series) bool {
	return s.Signal == evidence.Requests && s.Peer == "" && s.Operation == "" && s.Instance == ""
}

// Requests returns the activity of the requests to an entry operation or, if that is empty, to a whole service.
func (f *Finder) Requests(service, operation string) *baseline.Activity {
	s, clock := f.snapshot, f.clock

	for i := range s.Entries {
		if e := &s.Entries[i]; e.Entity == service && e.Operation == operation && e.Kind == otlp.KindServer {
			return requestsOf(e, clock, s.Complete)
		}
	}

	for i := range s.Series {
		if all := &s.Series[i]; all.Entity == service && operation == "" && countsAllRequests(all) {
			return requestsOf(entryOf(all), clock, s.Complete)
		}
	}
	return requestsOf(&evidence.Entry{}, clock, s.Complete)
}

// Shortfall returns the harm of a service that received only a part of the expected requests in w. ok is false
// if the snapshot lacks the service.
func (f *Finder) Shortfall(service string, w evidence.Window, expected, missing float64) (h Harm, ok bool) {
	for i := range f.snapshot.Series {
		if all := &f.snapshot.Series[i]; all.Entity == service && countsAllRequests(all) {
			return Harm{Entry: entryOf(all), Kind: Missing, Window: w, Requests: expected, Harmed: missing}, true
		}
	}
	return Harm{}, false
}

// entryOf returns an entry without charges that has all requests of a service.
func entryOf(requests *evidence.Series) *evidence.Entry {
	return &evidence.Entry{Entity: requests.Entity, Kind: otlp.KindServer, Times: requests.Times, Requests: requests.Counts}
}

// requestsOf returns the activity of the requests to e. Metrics suffice as its clock.
func requestsOf(e *evidence.Entry, clock []evidence.Time, complete evidence.Time) *baseline.Activity {
	var times []evidence.Time
	for i, t := range e.Times {
		if e.Requests[i] > 0 {
			times = append(times, t)
		}
	}

	a := baseline.NewActivity(times, clock, complete)
	a.Tick = baseline.Smoothing
	return a
}

// absent returns the harm of a gap in the requests to e.
func absent(e *evidence.Entry, g baseline.Gap) Harm {
	steady := evidence.Range{Start: max(g.Start.Add(-steadyTime), e.Times[0].Add(-baseline.Resolution)), End: g.Start}
	expected := e.Sum(e.Requests, steady) * g.Duration().Seconds() / steady.Duration().Seconds()

	return Harm{
		Entry: e, Kind: Missing, Window: evidence.Window{Fault: g.Range, Baseline: []evidence.Range{steady}}, Ongoing: g.Ongoing,
		Requests: expected, Harmed: expected,
	}
}

// isSignificant reports whether a Poisson count of zero, and a further significance, rule out that h is chance.
func (f *Finder) isSignificant(h Harm, further float64) bool {
	return h.Requests/math.Ln10+further >= baseline.Threshold(len(f.snapshot.Entries))
}

// absences returns the gaps in all requests of a service during which it was running, unless an outage
// explains them.
func (f *Finder) absences(requests *evidence.Series, outages []Harm, usual Traffic) (harms []Harm) {
	e := entryOf(requests)
	running := f.senders.Windows(baseline.Sender{Entity: e.Entity})

	isHarmless := func(g baseline.Gap) bool {
		steadySince := g.Start.Add(-steadyTime)
		isSteady := e.Sum(e.Requests, evidence.Range{Start: steadySince.Add(-steadyTime), End: steadySince}) > 0
		wasObserved := g.Length >= minAbsence && 4*g.Length >= 3*g.Duration()
		return !wasObserved || !isSteady || usual.IsUsualPause(e.Entity, g.Range, maxNight)
	}

	for _, g := range requestsOf(e, running, f.snapshot.Complete).Scan(f.known(e.Entity), isHarmless) {
		isExplained := false
		for _, h := range outages {
			isExplained = isExplained || h.Entry.Entity == e.Entity && h.Window.Fault.Overlaps(g.Range)
		}

		if h := absent(e, g); !isExplained && f.isSignificant(h, 0) {
			harms = append(harms, h)
		}
	}
	return harms
}

// outages returns the gaps in the requests to e that began when a service stopped that they need. Such requests
// have no spans, because they do not reach that service or never end.
func (f *Finder) outages(e *evidence.Entry, usual Traffic) (harms []Harm) {
	isHarmless := func(g baseline.Gap) bool {
		stopped, _ := f.stoppedService(e, g.Range)
		return stopped == ""
	}

	for _, g := range requestsOf(e, f.clock, f.snapshot.Complete).Scan(f.known(e.Entity), isHarmless) {
		stopped, outage := f.stoppedService(e, g.Range)

		h := absent(e, g)
		h.Stopped = stopped

		// A service that stops is down even at a quiet time, unless it stops on a schedule.
		isScheduled := usual.IsUsualPause(e.Entity, g.Range, baseline.Jitter)
		if h.Matters(f.known(e.Entity)) && f.isSignificant(h, outage.Significance()) && !isScheduled {
			harms = append(harms, h)
		}
	}
	return harms
}

// stoppedService returns the only service that most requests to e need and that stopped when they did, with its
// outage. It returns "" if there is none, or if only telemetry may be lost.
func (f *Finder) stoppedService(e *evidence.Entry, gap evidence.Range) (id string, outage baseline.Gap) {
	if own, isOut := f.senders.Outage(e.Entity, gap); isOut {
		if !f.hasStoppedCalling(e.Entity, gap) {
			return "", own
		}
		return e.Entity, own
	}

	for _, callee := range neededServices(e, gap.Start) {
		own, isOut := f.senders.Outage(callee, gap)
		if isOut && id != "" {
			return "", own
		}
		if isOut {
			id = callee
			outage = own
		}
	}

	if !f.senders.Sends(e.Entity, settledPart(gap), evidence.Spans, evidence.Metrics) {
		return "", outage
	}
	return id, outage
}

// hasStoppedCalling reports whether the work of a silent service has stopped, and not only its telemetry: a service
// that it needs is running but idle, or its scrapes fail and it needs no other.
func (f *Finder) hasStoppedCalling(service string, gap evidence.Range) bool {
	var callees []string
	for i := range f.snapshot.Entries {
		if e := &f.snapshot.Entries[i]; e.Entity == service {
			callees = append(callees, neededServices(e, gap.Start)...)
		}
	}

	for _, id := range callees {
		if f.senders.Sends(id, settledPart(gap), evidence.Metrics) && !f.senders.Sends(id, settledPart(gap), evidence.Spans) {
			return true
		}
	}
	return len(callees) == 0 && f.senders.FailsScrapes(service, gap)
}

// settledPart omits the ends of a gap, in which its first and last requests are in progress.
func settledPart(gap evidence.Range) evidence.Range {
	return evidence.Range{Start: gap.Start.Add(baseline.Propagation), End: gap.End.Add(-baseline.Resolution)}
}

// neededServices returns the other services that worked for most requests to e before a time.
func neededServices(e *evidence.Entry, before evidence.Time) (ids []string) {
	earlier := evidence.Range{End: before}
	for _, c := range AllCharges(e) {
		if c.Part == evidence.PartSelf && c.Owner != e.Entity && 2*e.Sum(c.Calls, earlier) >= e.Sum(e.Timed, earlier) {
			ids = append(ids, c.Owner)
		}
	}
	return ids
}
