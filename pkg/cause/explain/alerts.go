package explain

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// noticeFactor applies to the harm of an alert that pages nobody, if others do.
	noticeFactor = 0.3
	// noticeStrength is the strength of a bad state that pages nobody.
	noticeStrength = 0.5
	// stoppedStrength is the strength of the silence of a service whose requests have stopped. They may also hang.
	stoppedStrength = 0.6
	// maxStateLead is how long before a fault a bad state may begin and still explain it. Large systems always have some
	// chronic states.
	maxStateLead = 15 * time.Minute
)

// addAlerts adds one fact for each entity, caller and symptom of the alerts of an incident, and the bad states of other incidents.
func (c *Case) addAlerts(i *Incident, compared *Comparison) {
	type site struct {
		source         fact.Source
		symptom        fact.Symptom
		entity, caller string
	}

	bySite := map[site]*fact.Fact{}

	for _, a := range distinct(i.Group) {
		for _, next := range c.factsOf(a, compared) {
			switch {
			case a.Pages() || !i.Group.Pages():
			case a.Kind == detect.HighCPU, a.Kind == detect.HighMemory: // these harm nobody by themselves
				next.Harm = 0
			default:
				next.Harm *= noticeFactor
			}

			at := site{next.Source, next.Symptom, next.Entity, next.Caller}
			switch known := bySite[at]; {
			case known == nil:
				bySite[at] = next
				c.Facts = append(c.Facts, next)
			case a.Metric == "": // several metrics measure the same requests
				known.Harm += next.Harm
			}
		}
	}

	// The harm of a fault is in its requests if any are harmed. States and logs then explain that harm.
	isMeasured := slices.ContainsFunc(i.Group.Deciding(), func(a *alert.Alert) bool { return a.Class == detect.Entry && a.Metric != "" })
	hasCharges := c.hasCharges()

	for _, f := range c.Facts {
		if hasCharges && f.Source != fact.Ledger || isMeasured && f.Symptom == fact.ErrorLogs {
			f.Harm = 0
		}
	}

	if hasCharges {
		c.OnPath = map[string]bool{}

		for _, id := range resolveAll(compared, i.Affected()) {
			c.addWithDependencies(c.OnPath, id)
		}
	}

	c.addOtherStates(i, compared)
}

// addWithDependencies adds an entity and all that it uses, directly or not, to a set.
func (c *Case) addWithDependencies(set map[string]bool, id string) {
	if set[id] {
		return
	}

	set[id] = true

	for _, used := range c.Entities[id].Dependencies {
		c.addWithDependencies(set, used)
	}
}

// connect records that an entry waits for an entity, unless the known calls lead there. A direct link would hide the services
// in between.
func (c *Case) connect(entry, id string) {
	reached := map[string]bool{}
	c.addWithDependencies(reached, entry)

	if !reached[id] {
		c.AddDependency(entry, id)
	}
}

// distinct returns the alerts that count each harmed request once, largest first. The alerts of one harm at several levels of an
// operation, and at several degrees of slowness, count the same requests.
func distinct(group incident.Group) (kept []*alert.Alert) {
	type level struct {
		hasName, hasDetail bool
		degree             string
	}

	levels := map[detect.Subject]map[level][]*alert.Alert{}

	var subjects []detect.Subject

	for _, a := range group {
		subject, at := a.Subject, level{hasName: a.Name != "", hasDetail: a.Detail != ""}

		if a.Class != detect.Entity {
			subject.Name = ""
			subject.Detail = ""
		}
		if a.Kind == detect.Slow {
			at.degree = a.Variant
			subject.Variant = ""
		}

		if levels[subject] == nil {
			levels[subject] = map[level][]*alert.Alert{}
			subjects = append(subjects, subject)
		}

		levels[subject][at] = append(levels[subject][at], a)
	}

	for _, subject := range subjects {
		kept = append(kept, slices.MaxFunc(slices.Collect(maps.Values(levels[subject])), compareLevels)...)
	}

	slices.SortStableFunc(kept, func(a, b *alert.Alert) int { return cmp.Compare(harmOf(b), harmOf(a)) })

	return kept
}

// compareLevels orders the alerts of two levels by whether they page, and then by their harm.
func compareLevels(a, b []*alert.Alert) int {
	size := func(alerts []*alert.Alert) []float64 {
		var harm float64
		for _, next := range alerts {
			harm += harmOf(next)
		}

		return []float64{oneIf(incident.Group(alerts).Pages()), harm}
	}

	return cmp.Or(slices.Compare(size(a), size(b)), cmp.Compare(a[0].Name, b[0].Name), cmp.Compare(a[0].ID, b[0].ID))
}

// harmOf returns fact.Fact.Harm for an alert.
func harmOf(a *alert.Alert) float64 {
	if a.Metric != "" {
		return harmOfMetric(a)
	}

	// A second of delay harms as much as a failure, and a longer one little more.
	if t := a.Total; a.Kind == detect.Slow && t.AddedSeconds > 0 && t.Harmed > 0 {
		seconds := t.AddedSeconds / t.Harmed
		return t.Excess() * min(seconds, math.Sqrt(seconds))
	}

	return max(1, a.Total.Excess())
}

// harmOfMetric grows with the factor by which a metric has changed. That factor falls from a callee to its callers, whose usual
// latency includes the latency of the callee.
func harmOfMetric(a *alert.Alert) float64 {
	// The usual errors can be almost zero, which gives any factor.
	const maxFactor = 100

	switch t := a.Total; {
	case a.Kind == detect.Slow && t.UsualSeconds > 0:
		return 1 + math.Log(max(1, t.Seconds/t.UsualSeconds))
	case a.Kind == detect.Failed && t.Expected > 0:
		return 1 + math.Log(min(max(1, t.Harmed/t.Expected), maxFactor))
	}

	return 1
}

// factsOf returns the facts of one alert.
func (c *Case) factsOf(a *alert.Alert, compared *Comparison) []*fact.Fact {
	if a.Kind == detect.LostTelemetry || a.OwnerID == "" {
		return nil
	}

	f := &fact.Fact{
		Source: fact.Detector, Entity: compared.Resolve(a.OwnerID, a.ClientID), Caller: compared.Resolve(a.ClientID, ""),
		Harm: harmOf(a), Strength: 1, Text: a.Statement, Onset: evidence.Time(a.Start).Add(-a.Lag), Series: seriesOf(a),
		UsualSeconds: a.Total.UsualMean(),
	}
	f.IsJob = a.IsOfJobs() && a.OwnerID == a.ServiceID

	if a.Metric != "" {
		f.Caller = compared.Resolve(a.ServiceID, "")
	}
	if f.Caller == f.Entity {
		f.Caller = ""
	}

	c.AddEntity(f.Entity, cause.Entity{Kind: evidence.Service})
	c.AddDependency(f.Caller, f.Entity)
	quote(f, a)

	// A metric does not show where its requests wait or fail.
	if a.Class == detect.Entry && a.Metric == "" && len(a.Parts) > 0 {
		c.connect(compared.Resolve(a.ServiceID, ""), cmp.Or(f.Caller, f.Entity))
		return c.chargesOf(a, f)
	}

	c.setSymptom(f, a, compared)

	if f.Text == "" {
		f.Text = headlineOf(f, headlines[f.Symptom]) + "."
	}

	return []*fact.Fact{f}
}

// workOf returns the words that precede the name of the service of an alert, for one and for several of its requests or jobs.
func workOf(a *alert.Alert) (one, several string) {
	if a.IsOfJobs() {
		return "job of", "jobs of"
	}

	return "request to", "requests to"
}

// quote sets the most frequent error of an alert and an example trace.
func quote(f *fact.Fact, a *alert.Alert) {
	if all := a.Errors(); len(all) > 0 {
		f.Quote = redact.Telemetry(cmp.Or(all[0].Text, all[0].Template, statusText(all[0].Status)))
	}

	for _, p := range a.Parts {
		if !p.Trace.IsZero() {
			f.TraceID = p.Trace.String()
			return
		}
	}
}

// statusText returns a status code as a span without a message reports it.
func statusText(status string) string {
	if _, err := strconv.Atoi(status); err == nil && len(status) == len("500") {
		return "HTTP " + status
	}

	return status
}

// symptoms has the symptom of each kind of alert that charges no entry. Any other kind is the symptom of a bad state.
var symptoms = map[detect.Kind]fact.Symptom{
	detect.Failed: fact.Errors, detect.Rejected: fact.Errors, detect.Degraded: fact.Errors, detect.Unanswered: fact.Unanswered,
	detect.Slow: fact.Latency, detect.Unfinished: fact.Unfinished, detect.Missing: fact.TrafficDown, detect.Silence: fact.Silence,
	detect.StoppedWork: fact.TrafficDown, detect.FailingWork: fact.CallErrors, detect.SilentReplica: fact.Silence,
	detect.SkippedCall: fact.CodePath, detect.MoreCalls: fact.MoreCalls, detect.LostContext: fact.LostContext,
	detect.NewErrorLog: fact.ErrorLogs,
}

// gaugeKinds has the kinds of alerts for a metric that has left its usual range.
var gaugeKinds = []detect.Kind{detect.Backlog, detect.HighCPU, detect.HighMemory}

func isState(a *alert.Alert) bool {
	return symptoms[a.Kind] == "" && a.Kind != detect.LostTelemetry && !slices.Contains(gaugeKinds, a.Kind)
}

// setSymptom completes the fact of an alert that charges no entry.
func (c *Case) setSymptom(f *fact.Fact, a *alert.Alert, compared *Comparison) {
	f.Symptom = cmp.Or(symptoms[a.Kind], fact.Symptom(a.Kind))
	instance := cmp.Or(compared.Instances[a.Name], a.Name)

	switch {
	case isState(a):
		f.Source = fact.State
		f.Harm = 1

		if !a.Pages() {
			f.Strength = noticeStrength
		}
	case a.Kind == detect.Unfinished && len(a.Parts) > 0:
		f.Source = fact.Ledger
		f.Text = fmt.Sprintf("%s to %s have begun, but not ended.", countOf(a, "requests"), entity.ServiceName(f.Entity))

		if a.Class == detect.Message {
			f.Symptom = fact.Lag
			f.Text = fmt.Sprintf("%s are not handled by %s within %v.", countOf(a, "messages"), entity.ServiceName(f.Entity), summary.DeliveryTime)
		}
	case a.Kind == detect.Silence:
		f.Strength = stoppedStrength
	case a.Kind == detect.SilentReplica && c.HasOtherInstance(f.Entity, instance):
		f.Confined = f.Entity
		f.Replica = instance
	case a.Kind == detect.StoppedWork && f.Caller != "":
		// Calls that have stopped say nothing about their peer.
		f.Entity = f.Caller
		f.Caller = ""
	case f.Symptom == fact.Latency && f.Caller != "":
		f.Symptom = fact.CallLatency
	case f.Symptom == fact.Errors && f.Caller != "", f.Symptom == fact.CallErrors:
		f.Symptom = fact.CallErrors
		f.FailureRatio = a.Total.Share()
	}
}

func countOf(a *alert.Alert, noun string) string { return fmt.Sprintf("%.0f %s", a.Total.Harmed, noun) }

// seriesOf returns the mean duration in each point of a slow alert, or else the harmed share. It returns nil for other kinds.
func seriesOf(a *alert.Alert) *evidence.Series {
	s := &evidence.Series{Entity: a.ServiceID, Operation: a.Name, Source: evidence.Spans, Signal: evidence.Errors}
	if a.Kind == detect.Slow {
		s.Signal = evidence.Latency
	}

	for _, p := range a.Points {
		if value, isKnown := p.Value(a.Kind); isKnown {
			s.Times = append(s.Times, evidence.Time(p.Time))
			s.Values = append(s.Values, value)
		}
	}

	hasChart := slices.Contains([]fact.Symptom{fact.Latency, fact.Errors, fact.CallErrors}, symptoms[a.Kind])
	if len(s.Times) == 0 || !hasChart {
		return nil
	}

	if a.Metric != "" {
		s.Source = evidence.Metrics
		s.Name = a.Metric
	}

	return s
}

// addOtherStates adds the bad states of other incidents that may explain the harm.
func (c *Case) addOtherStates(i *Incident, compared *Comparison) {
	if isState(i.Group.Lead()) {
		return
	}

	fault, affected := i.whole(), resolveAll(compared, i.Affected())

	for _, a := range slices.Concat(i.Others...) {
		lead := fault.Start.Sub(evidence.Time(a.Start))
		isCurrent := evidence.Time(a.Start) < fault.End && (a.IsFiring() || evidence.Time(a.Last) > fault.Start)

		if !isState(a) || !isCurrent || lead > maxStateLead {
			continue
		}

		// Only a known relation or the time connects a state with the harm.
		owner := compared.Resolve(a.OwnerID, "")
		uses := func(id string) bool { return id == owner || slices.Contains(c.Entities[id].Dependencies, owner) }

		if lead > evidence.MaxSpread && !slices.ContainsFunc(affected, uses) {
			continue
		}

		for _, f := range c.factsOf(a, compared) {
			f.Harm = 0
			c.Facts = append(c.Facts, f)
		}
	}
}
