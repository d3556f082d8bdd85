package harm

import (
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// ExportDelay is the time after which a missing span is evidence.
const ExportDelay = eventtime.ExportDelay

// Finder measures the harm in one snapshot, and finds the requests that are absent from it.
type Finder struct {
	snapshot *evidence.Snapshot
	ratios   func(entity string) []*evidence.Series
	known    func(entity string) []evidence.Range
	senders  *baseline.Senders
	// clock has the windows with any span or metric.
	clock []evidence.Time
	// end is the time up to which the ledger is complete.
	end evidence.Time
	// serves has the services that handle requests or messages.
	serves map[string]bool
}

// NewFinder returns a finder for s. ratios gives the result of meter.ErrorRatios, and may be nil if Measure is not called. known gives the times of the earlier incidents of an
// entity, which are no baseline. Only Missing and Silences call it.
func NewFinder(s *evidence.Snapshot, ratios func(entity string) []*evidence.Series, known func(entity string) []evidence.Range) *Finder {
	f := &Finder{snapshot: s, ratios: ratios, known: known, end: s.LedgerEnd(), serves: map[string]bool{}}
	f.senders = baseline.NewSenders(s)
	f.clock = f.senders.Windows(baseline.Sender{}, evidence.Spans, evidence.Metrics)

	for i := range s.Entries {
		e := &s.Entries[i]
		if len(e.Times) == 0 {
			continue
		}

		f.serves[e.Entity] = f.serves[e.Entity] || e.Kind == otlp.KindServer || e.Kind == otlp.KindConsumer

		for _, c := range e.Charges {
			f.serves[c.Owner] = f.serves[c.Owner] || c.Part == evidence.PartSelf && c.Owner != e.Entity
		}
	}

	return f
}

// Measure returns h with the size that some charges of its entry have in its window. ok is false if they have
// no harm there, or only their telemetry has changed.
func (f *Finder) Measure(h Harm, charges []*evidence.Charge) (measured Harm, ok bool) {
	h.Background = h.Entry.Kind == otlp.KindClient && f.serves[h.Entry.Entity]
	h = f.withUnsampledCounts(h.measure(charges))

	return h, h.Size() > 0 && f.matters(h)
}

// matters reports whether a measured harm is more than a change in its telemetry.
func (f *Finder) matters(h Harm) bool {
	e, w := h.Entry, h.Window

	switch h.Kind {
	case Slow:
		// If spans are lost, their time only moves to the owner of their parent.
		whole := Harm{Entry: e, Kind: Slow, Normal: h.Normal, Window: w}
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
	for _, c := range AllCharges(e) {
		expected := h.Normal.Calls(c) * e.Sum(e.Timed, w.Fault)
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
		if unanswered := Column(h.Entry, Unanswered, []*evidence.Charge{c}); h.Entry.Sum(unanswered, h.Window.Fault) > 0 {
			seconds += h.Entry.Sum(c.Seconds, h.Window.Fault)
			calls += h.Entry.Sum(c.Calls, h.Window.Fault)
		}
	}

	usual := calls * h.UsualSeconds
	return seconds > 2*usual || 2*seconds < usual
}
