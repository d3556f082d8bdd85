package rca

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/facts/steady"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/cause"
	"github.com/triflow/triflow/pkg/rca/change"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// minUnalertedPoints is the evidence from which a period without an alert has a cause.
const minUnalertedPoints = 1.5

// diagnose ranks the facts of an incident, which f describes. fault has the charges of its parts, or is nil.
func (d *Detection) diagnose(f *Finding, parts []Part, fault *owner.Fault) Diagnosis {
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
		q := Query{Period: factPeriod(period), Services: f.Impact.Entities}

		if f.lead.fault != nil && slices.ContainsFunc(others, func(r *Run) bool { return r.Window.Fault.Overlaps(q.Period) }) {
			q.Routes = routesOf(f)
		}

		comparison = d.compare(q)
	}

	c := newCollector(d.snapshot, comparison)

	precision := baseline.Smoothing
	if fault != nil {
		c.addCharges(fault)
	}
	if f.lead.fault != nil {
		precision = 2 * baseline.Resolution
	}

	if f.lead.uncharged != nil {
		c.measured = d.measuredEntities()
	}

	d.addAlerts(c, f, parts)
	d.addStateFacts(c, f, w.Fault)
	c.addCompared()

	changes := c.addChanges(whole, w.Fault.End, precision)

	candidates := d.model.rank(c.Input)
	if len(candidates) == 0 || f.Chronic && fault == nil {
		return Diagnosis{Window: w, Verdict: result.Inconclusive, Changes: reportChanges(changes, nil)}
	}

	t := teller{collector: c, base: d.model.knowledge(), window: w, harmed: f.Episodes[0].Entity, impact: f.Impact.Summary}
	if worst := f.Impact.Worst; worst != nil {
		t.harmed = worst.Entry.Entity
	}

	diagnosis := t.tell(candidates, changes)
	diagnosis.Facts = c.Input

	// These detectors state their harm themselves.
	if first := &diagnosis.Causes[0]; f.Title != "" {
		first.Title = f.Title
	}

	return diagnosis
}

// diagnoseWindow ranks the facts of a period in which no alert has fired. services may be empty.
func (d *Detection) diagnoseWindow(w symptom.Window, services []string) Diagnosis {
	c := newCollector(d.snapshot, d.compare(Query{Period: w.Fault, Services: services}))
	c.addCompared()

	// Without spans, only its request metrics show that an entity is harmed.
	for _, f := range c.Facts {
		if f.Source == cause.Metrics && (f.Symptom == symptom.Latency || f.Symptom == symptom.Errors) && !c.Entities[f.Entity].IsTraced {
			f.Source = cause.Detector
			f.Harm = f.Strength
		}
	}

	changes := c.addChanges(w.Fault, w.Fault.End, w.Fault.Duration())
	candidates := d.model.rank(c.Input)

	var affected incident.Impact

	for _, f := range c.Facts {
		if f.Harm > 0 && f.IsClear() {
			affected.Add(f.Entity, cmp.Or(f.Caller, f.Entity))
		}
	}

	if len(affected.Entities) == 0 || len(candidates) == 0 || candidates[0].Points < minUnalertedPoints {
		return change.Explain(d.snapshot, Diagnosis{Window: w, Verdict: result.Inconclusive, Changes: reportChanges(changes, nil)})
	}

	t := teller{collector: c, base: d.model.knowledge(), window: w}

	diagnosis := t.tell(candidates, changes)
	for i := range diagnosis.Causes {
		diagnosis.Causes[i].Affected = affected.Entities
	}

	return change.Explain(d.snapshot, diagnosis).Unconfirmed()
}

// measuredEntities returns the entities that have series of the latency or the errors of their requests.
func (d *Detection) measuredEntities() map[string]bool {
	measured := map[string]bool{}

	for i := range d.prepared {
		if p := &d.prepared[i]; p.Peer == "" && (p.Kind == symptom.Latency || p.Kind == symptom.Errors) {
			measured[p.Entity] = true
		}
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
var steadySymptoms = map[steady.Kind]symptom.Kind{
	steady.Stopped: symptom.TrafficDown, steady.Failing: symptom.CallErrors, steady.Silent: symptom.Silence, steady.NewLog: symptom.ErrorLogs,
}

// addAlerts adds the harm that the other detectors have found in the parts of an incident, and the conditions of its entities.
func (d *Detection) addAlerts(c *collector, f *Finding, parts []Part) {
	var episodes []symptom.Episode

	for _, p := range parts {
		switch r := &d.Runs[p.Run]; {
		case r.Detected != 0:
			c.addSteadyHarm(r, r == f.lead)
		case r.uncharged != nil, r.conditions != nil:
			episodes = append(episodes, r.Episodes...)
		}
	}

	for _, e := range d.conditionEpisodes {
		if e.Kind == symptom.Memory && e.Range.Overlaps(f.Window.Fault) && slices.Contains(f.Impact.Entities, e.Entity) {
			e.Evidence = true
			episodes = append(episodes, e.Episode)
		}
	}

	if len(episodes) == 0 {
		return
	}

	observations := d.observeEpisodes(episodes, f.Window, c.measured)

	for _, o := range observations {
		isAlert := slices.ContainsFunc(episodes, func(e symptom.Episode) bool { return describes(o, e) && !e.Evidence })
		isAlert = isAlert || !c.measured[o.Peer] && accountsFor(o, observations)

		// The charges count the same requests, and know their owner.
		if isAlert && f.lead.fault == nil {
			c.addObservation(cause.Detector, o, harmOf(o))
		} else {
			c.addObservation(cause.Metrics, o, 0)
		}
	}
}

func (c *collector) addSteadyHarm(r *Run, isLead bool) {
	e := r.Episodes[0]
	o := symptom.Observation{Kind: steadySymptoms[steady.Kind(e.Kind)], Entity: e.Entity, Strength: 1, Statement: r.Title + ".", ErrorText: r.Log}

	switch steady.Kind(e.Kind) {
	case steady.Failing:
		o.Peer = e.Peer
	case steady.Silent:
		o.Instances = []string{e.Operation}
	}

	c.addObservation(cause.Detector, o, float64(oneIf(isLead)))
}

// observeEpisodes returns one observation for each symptom, entity and peer of some episodes, and for the calls that account for them.
// A callee with request metrics has alerts of its own.
func (d *Detection) observeEpisodes(episodes []symptom.Episode, w symptom.Window, hasMetrics map[string]bool) (observations []symptom.Observation) {
	s := d.snapshot

	own := slices.DeleteFunc(slices.Clone(d.prepared), func(p series.Prepared) bool {
		return !slices.ContainsFunc(episodes, func(e symptom.Episode) bool { return e.Entity == p.Entity })
	})
	measured := series.Observe(s, own, w)

	if slices.ContainsFunc(episodes, func(e symptom.Episode) bool { return e.Kind == symptom.Silence }) {
		measured = append(measured, silence.Observe(s, d.prepared, w)...)
	}
	if slices.ContainsFunc(episodes, isInTraces) {
		measured = append(measured, flow.Observe(s, w)...)
	}

	slices.SortStableFunc(measured, func(a, b symptom.Observation) int { return cmp.Compare(b.Strength, a.Strength) })

	for _, e := range episodes {
		isOfEpisode := func(o symptom.Observation) bool { return describes(o, e) }
		if slices.ContainsFunc(observations, isOfEpisode) {
			continue
		}

		o := symptom.Observation{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer}
		if at := slices.IndexFunc(measured, isOfEpisode); at >= 0 && measured[at].Strength >= 0.5 {
			o = measured[at]
		} else {
			o.Statement = describeEpisode(e, d.model.knowledge())
		}

		o.Strength = 1
		o.Onset = e.Range.Start
		observations = append(observations, o)
	}

	for _, calls := range measured {
		isListed := slices.ContainsFunc(episodes, func(e symptom.Episode) bool { return describes(calls, e) })

		if !isListed && !hasMetrics[calls.Peer] && accountsFor(calls, observations) {
			observations = append(observations, calls)
		}
	}

	return observations
}

// accountsFor reports whether one call for each request has most of the added latency or errors of its caller.
func accountsFor(calls symptom.Observation, all []symptom.Observation) bool {
	const minShare = 0.6

	for _, requests := range all {
		isDelay := calls.Kind == symptom.CallLatency && requests.Kind == symptom.Latency
		isFailure := calls.Kind == symptom.CallErrors && requests.Kind == symptom.Errors
		isComparable := (isDelay || isFailure) && calls.Entity == requests.Entity && calls.Unit == requests.Unit

		if isComparable && isPresent(&calls) && calls.During-calls.Before >= minShare*(requests.During-requests.Before) {
			return true
		}
	}

	return false
}

func isInTraces(e symptom.Episode) bool {
	return slices.Contains([]symptom.Kind{symptom.CodePath, symptom.LostContext, symptom.ErrorLogs}, e.Kind)
}

func describes(o symptom.Observation, e symptom.Episode) bool {
	return o.Kind == e.Kind && o.Entity == e.Entity && o.Peer == e.Peer
}

// harmOf grows with the factor by which a series has changed. That factor falls from a callee to its callers, whose usual
// latency includes the latency of the callee.
func harmOf(o symptom.Observation) float64 {
	const maxFactor = 100

	if o.Before <= 0 || o.During <= o.Before {
		return 1
	}

	return 1 + math.Log(min(o.During/o.Before, maxFactor))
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

		c.addObservation(cause.State, p.Observation, float64(oneIf(lead.states != nil)))
	}
}
