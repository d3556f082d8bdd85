package mechanism

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// example is a sampled span that the main charge counts.
type example struct {
	trace *evidence.Trace
	span  *evidence.Span
}

// addExample adds a harmed request that the owner was charged for, with its error and its query.
func (a *analysis) addExample(o *symptom.Observation) {
	examples := a.examples()
	if len(examples) == 0 {
		return
	}

	counts := map[string]int{}
	for _, e := range examples {
		counts[e.span.Error]++
	}

	// The example has the most frequent error, and among those the longest time.
	best := slices.MaxFunc(examples, func(x, y example) int {
		return cmp.Or(cmp.Compare(counts[x.span.Error], counts[y.span.Error]), cmp.Compare(x.span.Critical, y.span.Critical))
	})
	o.TraceIDs = []string{best.trace.ID}
	o.ErrorText = best.span.Error
	o.Query = best.span.Query
}

func (a *analysis) examples() (examples []example) {
	for i := range a.Snapshot.Traces {
		t := &a.Snapshot.Traces[i]
		entry := a.harmedEntry(t)
		if entry < 0 {
			continue
		}

		if s := a.chargedSpan(t, entry); s != nil {
			examples = append(examples, example{t, s})
		}
	}
	return examples
}

// rejectedCall returns a call of the owner that is rejected in most of its failed requests, and was rarely
// rejected before, or nil. A response such as HTTP 403 is not a failure, so the ledger charges the caller.
func (a *analysis) rejectedCall() *evidence.Span {
	const rarely = 0.1

	if !a.isOwnFailure() {
		return nil
	}

	examples := a.examples()
	var call *evidence.Span
	var rejected int
	for _, e := range examples {
		// The last rejection is the one that the owner did not handle.
		for i, s := range slices.Backward(e.trace.Spans) {
			if s.Entity == a.charge.Owner && s.Peer != "" && isRejected(&s) {
				call = &e.trace.Spans[i]
				rejected++
				break
			}
		}
	}
	if 2*rejected <= len(examples) {
		return nil
	}

	var calls, usual float64
	for _, t := range a.Snapshot.Traces {
		for _, s := range t.Spans {
			if s.Entity != call.Entity || s.Peer != call.Peer || s.Name != call.Name || !a.Window.InBaseline(t.Start) {
				continue
			}

			calls++
			if s.Error == call.Error {
				usual++
			}
		}
	}
	if usual > rarely*calls {
		return nil
	}
	return call
}

func isRejected(s *evidence.Span) bool { return !s.Failed && s.Error != "" }

// harmsOtherVersion reports whether a harmed request passed an instance of a service that is known to have
// another version than the given one.
func (a *analysis) harmsOtherVersion(service, version string) bool {
	isOther := map[string]bool{}
	for _, e := range a.Snapshot.Entities {
		for _, i := range e.Instances {
			if e.ID == service && version != "" && i.Version != "" {
				isOther[i.ID] = i.Version != version
			}
		}
	}

	for _, e := range a.examples() {
		if slices.ContainsFunc(e.trace.Spans, func(s evidence.Span) bool { return s.Entity == service && isOther[s.Instance] }) {
			return true
		}
	}
	return false
}

// harmedEntry returns the index of a span of t that is a harmed request of the main entry, or -1.
func (a *analysis) harmedEntry(t *evidence.Trace) int {
	for i := range t.Spans {
		s := &t.Spans[i]
		isEntry := s.Entity == a.main.Entry.Entity && s.Name == a.main.Entry.Operation
		if isEntry && a.main.Window.Fault.Contains(t.Start.Add(s.Offset+s.Duration)) && (a.main.Kind == harm.Degraded || a.showsHarm(s)) {
			return i
		}
	}
	return -1
}

// showsHarm reports whether a span has the outcome of the main harm.
func (a *analysis) showsHarm(s *evidence.Span) bool {
	switch a.main.Kind {
	case harm.Failed:
		return s.Failed
	case harm.Degraded:
		return s.Failed || s.Denied
	case harm.Rejected:
		return isRejected(s)
	}
	return !s.Failed
}

// chargedSpan returns the span below an entry that the main charge counts, or nil. Of several, it returns
// the last that has the outcome of the harm or, for a delay, the one with the most time.
func (a *analysis) chargedSpan(t *evidence.Trace, entry int) *evidence.Span {
	c := a.charge
	isBelow := make([]bool, len(t.Spans))
	isBelow[entry] = true
	hasOwner := false

	var found *evidence.Span
	for i := entry; i < len(t.Spans); i++ {
		s := &t.Spans[i]
		isOfUnfinishedCall := s.Orphan && s.Connect
		isBelow[i] = isBelow[i] || isOfUnfinishedCall || s.Parent >= 0 && isBelow[s.Parent]
		if !isBelow[i] {
			continue
		}

		hasOwner = hasOwner || s.Entity == c.Owner
		switch {
		case !a.isCharged(s):
		case a.isDelay() && (a.main.Kind != harm.Degraded || s.Failed):
			if found == nil || s.Critical > found.Critical {
				found = s
			}
		case a.showsHarm(s) && (found == nil || s.Error != ""):
			found = s
		}
	}

	// The example of a missing span is a request that lacks it.
	if a.main.Kind == harm.Unanswered || a.main.Kind == harm.Unfinished {
		if hasOwner {
			return nil
		}
		return &t.Spans[entry]
	}
	return found
}

// isCharged reports whether the main charge counts the time of s.
func (a *analysis) isCharged(s *evidence.Span) bool {
	c := a.charge
	if c.Part == evidence.PartSelf || c.Part == evidence.PartQueue {
		return s.Entity == c.Owner && s.Peer == ""
	}

	isUnnamed := s.Kind == int(otlp.KindClient) && (s.Peer == "" || entity.Identified(s.Peer) != s.Peer) && c.Part == evidence.PartDependency
	isProxy := s.Peer == "" && a.main.Entry.Entity == c.Client && s.Parent < 0 && c.Part == evidence.PartTransit
	return s.Entity == c.Client && (s.Peer == c.Owner || isUnnamed || isProxy)
}

// harmedInstances returns the instances of a service to which the harm is confined, or nil.
func (a *analysis) harmedInstances(id string) []string {
	kinds := []symptom.Kind{symptom.Errors, symptom.OwnErrors, symptom.ErrorOrigin}
	if a.isDelay() {
		kinds = []symptom.Kind{symptom.Latency, symptom.SelfTime, symptom.CriticalPath}
	}
	if a.isUnanswered() && !a.answersNoCalls() {
		kinds = append(kinds, symptom.Silence)
	}

	for _, o := range a.Observations {
		if o.Entity == id && o.Strength >= present && len(o.Instances) > 0 && slices.Contains(kinds, o.Kind) {
			return o.Instances
		}
	}

	// The series of instances omit rejected requests.
	if a.main.Kind == harm.Rejected && id == a.main.Owner {
		return harm.RejectingInstances(a.Snapshot, id, a.main.Window.Fault)
	}

	// Those of a client include its other calls.
	if id == a.charge.Client && (a.charge.Part == evidence.PartDependency || a.charge.Part == evidence.PartTransit) {
		return a.harmedCallers()
	}
	return nil
}

// harmedCallers returns the sorted instances of the client in which most sampled calls of the main charge
// are harmed. It returns nil unless the other instances have enough calls, and almost none that is harmed.
func (a *analysis) harmedCallers() []string {
	const minSampled = 10

	limit := (a.usage.before.secondsPerCall() + a.usage.during.secondsPerCall()) / 2
	calls, harmed := map[string]float64{}, map[string]float64{}
	for _, t := range a.Snapshot.Traces {
		for i := range t.Spans {
			s := &t.Spans[i]
			if !a.isCharged(s) || !a.main.Window.Fault.Contains(t.Start) {
				continue
			}

			calls[s.Instance]++

			charged := s.Duration
			if a.charge.Part == evidence.PartTransit {
				charged = s.Critical
			}

			if a.isDelay() && charged.Seconds() > limit || a.isFailure() && s.Failed {
				harmed[s.Instance]++
			}
		}
	}

	var instances []string
	var harmedCalls, otherCalls, otherHarmed float64
	for _, id := range slices.Sorted(maps.Keys(calls)) {
		if 2*harmed[id] > calls[id] {
			instances = append(instances, id)
			harmedCalls += harmed[id]
		} else {
			otherCalls += calls[id]
			otherHarmed += harmed[id]
		}
	}

	if min(harmedCalls, otherCalls) < minSampled || otherHarmed > almostNone*otherCalls || calls[""] > 0 {
		return nil
	}
	return instances
}
