package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/facts/steady"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// diagnose ranks the facts of an incident, which f describes. charged has the charges of its parts, or is nil.
func (d *Detection) diagnose(f *Finding, parts []Part, charged *fault) Diagnosis {
	w := f.Window
	w.Fault.Start = max(w.Fault.Start, f.returnTime(parts))

	whole := w.Fault
	if f.Ongoing {
		whole.End = max(whole.End, d.snapshot.Range.End)
	}

	period := whole

	// The symptoms of a later fault are no evidence.
	others := d.otherRuns(f, parts)
	for _, r := range others {
		if start := r.Window.Fault.Start; start.Sub(period.Start) >= baseline.Smoothing {
			period.End = min(period.End, start)
		}
	}

	// Chronic failures have no healthy time to compare with.
	var comparison *Comparison
	if !f.Chronic {
		q := Query{Period: explain.FactPeriod(period), Services: f.Impact.Entities}

		if f.lead.fault != nil && slices.ContainsFunc(others, func(r *Run) bool { return r.Window.Fault.Overlaps(q.Period) }) {
			q.Routes = routesOf(f)
		}

		comparison = d.compare(q)
	}

	c := newCollector(d.snapshot, comparison)

	precision := baseline.Smoothing
	if charged != nil {
		c.addCharges(charged)
	}
	if f.lead.fault != nil {
		precision = 2 * baseline.Resolution
	}

	if f.lead.signal != nil {
		c.Measured = d.measuredEntities()
	}

	d.addAlerts(c, f, parts)
	d.addStateFacts(c, f, w.Fault)
	c.addCompared()

	c.AddChanges(whole, w.Fault.End, precision)

	if f.Chronic && charged == nil {
		return c.WithoutCause(w)
	}

	story := explain.Story{Window: w, Harmed: f.Episodes[0].Entity, Impact: f.Impact.Summary}
	if worst := f.Impact.Worst; worst != nil {
		story.Harmed = worst.Entry.Entity
	}

	diagnosis := c.Diagnose(story, d.model.ranking())

	// These detectors state their harm themselves.
	if len(diagnosis.Causes) > 0 && f.Title != "" {
		diagnosis.Causes[0].Title = f.Title
	}

	return diagnosis
}

// diagnoseWindow ranks the facts of a period in which no alert has fired. services may be empty.
func (d *Detection) diagnoseWindow(w evidence.Window, services []string) Diagnosis {
	c := newCollector(d.snapshot, d.compare(Query{Period: w.Fault, Services: services}))
	c.addCompared()

	return c.DiagnoseWithoutAlerts(w, d.model.ranking())
}

// measuredEntities returns the entities that have series of the latency or the errors of their requests.
func (d *Detection) measuredEntities() map[string]bool {
	measured := map[string]bool{}

	for i := range d.snapshot.Series {
		s := &d.snapshot.Series[i]

		isOfRequests := s.Signal == evidence.Latency || s.Signal == evidence.Errors
		if s.Signal == "" {
			m := s.MetricMeaning()
			isOfRequests = !m.Client && (m.Class == semantics.Latency || m.Class == semantics.Errors || m.HasOutcome)
		}

		measured[s.Entity] = measured[s.Entity] || isOfRequests && s.Peer == ""
	}

	return measured
}

func (d *Detection) compare(q Query) *Comparison {
	if d.model.Facts == nil {
		return nil
	}

	return d.model.Facts(q)
}

// otherRuns returns the harm to the requests of the services of an incident that is not in its parts.
func (d *Detection) otherRuns(f *Finding, parts []Part) (others []*Run) {
	isAffected := func(id string) bool { return slices.Contains(f.Impact.Entities, id) }

	for n := range d.Runs {
		r := &d.Runs[n]
		isOwn := slices.ContainsFunc(parts, func(p Part) bool { return p.Run == n })

		if !isOwn && r.fault != nil && !r.Chronic && slices.ContainsFunc(r.Impact.Entities, isAffected) {
			others = append(others, r)
		}
	}

	return others
}

func routesOf(f *Finding) (routes []string) {
	for _, op := range f.Operations {
		routes = append(routes, op.Name)
	}

	slices.Sort(routes)

	return slices.Compact(routes)
}

// steadySymptoms has the symptom of each kind of package steady.
var steadySymptoms = map[steady.Kind]fact.Symptom{
	steady.Stopped: fact.TrafficDown, steady.Failing: fact.CallErrors, steady.Silent: fact.Silence, steady.NewLog: fact.ErrorLogs,
	steady.Skipped: fact.CodePath, steady.LostContext: fact.LostContext,
}

// addAlerts adds the harm that the other detectors have found in the parts of an incident, and the slow calls and the
// growing memory of its entities.
func (d *Detection) addAlerts(c *collector, f *Finding, parts []Part) {
	isOwn := map[*signal]bool{}

	for _, p := range parts {
		r := &d.Runs[p.Run]
		isOwn[r.signal] = true

		if r.Detected != 0 {
			c.addSteadyHarm(r, r == f.lead)
		}
	}

	for _, s := range d.signals {
		isNear := s.Range.Overlaps(f.Window.Fault) && slices.Contains(f.Impact.Entities, s.Entity)

		// A callee with request metrics has alerts of its own.
		isHarm := isOwn[s] || isNear && s.isEvidence && s.Peer != "" && !c.Measured[s.Peer]

		switch {
		case s.isLost:
		case isHarm && f.lead.fault == nil: // the charges count the same requests, and know their owner
			c.addInstances(c.addDetected(fact.Detector, s.fact(), s.harm()), s)
		case isHarm, isNear && s.Kind == fact.Memory:
			c.addDetected(fact.Metrics, s.fact(), 0)
		}
	}
}

func (c *collector) addSteadyHarm(r *Run, isLead bool) {
	e := r.Episodes[0]
	kind := steady.Kind(e.Kind)

	// Calls that have stopped say nothing about their peer.
	f := newFact(steadySymptoms[kind], e.Entity, "")

	switch kind {
	case steady.Failing:
		f = newFact(f.Symptom, e.Entity, e.Peer)
	case steady.Silent:
		f.Replica = e.Operation
	}

	f.Text = r.Title + "."
	f.Quote = r.Log

	c.addDetected(fact.Detector, f, float64(oneIf(isLead)))
}

// addStateFacts adds the bad states that may explain a fault. The states of its leading run are its harm.
func (d *Detection) addStateFacts(c *collector, f *Finding, fault evidence.Range) {
	// noticeStrength applies to a state that pages nobody.
	const noticeStrength = 0.5

	lead := f.lead

	periods := d.states.leadingTo(fault)
	if lead.states != nil {
		periods = lead.states.own
	}

	for _, p := range periods {
		// Only a known relation or the time connects a state with the harm.
		uses := func(id string) bool { return id == p.Entity || slices.Contains(c.Entities[id].Dependencies, p.Entity) }
		if isEarlier := fault.Start.Sub(p.Range.Start) > baseline.MaxSpread; isEarlier && !slices.ContainsFunc(f.Impact.Entities, uses) {
			continue
		}

		if incident.Severity(p.Severity) == incident.Info {
			p.Strength = noticeStrength
		}

		c.addDetected(fact.State, p.Fact, float64(oneIf(lead.states != nil)))
	}
}
