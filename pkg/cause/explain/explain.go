package explain

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
)

// Incident is a group of alerts at one time.
type Incident struct {
	// Group has the alerts of the incident, and is not empty. Others has the alerts of the other incidents that are open or
	// have ended recently.
	Group  incident.Group
	Others []incident.Group
	// Time is the end of the latest judged window.
	Time evidence.Time
	// Impact is the sentence that states the harm.
	Impact string
	// Graph may be nil. It adds the calls that only metrics show.
	Graph alert.Graph
	// Previous is the entity of the first cause of the previous explanation, or "".
	Previous string
	// Blamed has the versions that are the first causes of the other incidents.
	Blamed []Version
}

// Version is a version of the service with an ID.
type Version struct{ Entity, Name string }

// LatestEpisode omits the alerts that had all resolved before the harm of a group returned.
func LatestEpisode(g incident.Group) incident.Group {
	deciding := slices.SortedFunc(slices.Values(g.Deciding()), func(a, b *alert.Alert) int { return cmp.Compare(a.Start, b.Start) })

	var returned, resolved int64

	for _, a := range deciding {
		if a.Start > resolved {
			returned = a.Start
		}

		resolved = max(resolved, cmp.Or(a.Resolved, math.MaxInt64))
	}

	return slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return !a.IsFiring() && a.Resolved < returned })
}

// Lag returns the time by which the timestamps of the harm are behind the clock of the loop.
func (i *Incident) Lag() time.Duration { return i.Group.Lead().Lag }

// Fault returns the time from the first to the latest harm, by the timestamps of its telemetry.
func (i *Incident) Fault() evidence.Range {
	start, last := i.Group.Range()
	return evidence.Range{Start: evidence.Time(start).Add(-i.Lag()), End: evidence.Time(last).Add(-i.Lag())}
}

// Until returns the end of the telemetry that the explanation may use.
func (i *Incident) Until() evidence.Time { return i.Time.Add(max(0, -i.Lag())) }

// Affected returns the parties of the deciding alerts, sorted.
func (i *Incident) Affected() (ids []string) {
	for _, a := range i.Group.Deciding() {
		ids = append(ids, a.Parties()...)
	}

	return sortedIDs(ids)
}

// whole is like Fault, but extends to the present while the incident is open.
func (i *Incident) whole() evidence.Range {
	r := i.Fault()
	if i.Group.IsOpen() {
		r.End = max(r.End, i.Time.Add(-i.Lag()))
	}

	return r
}

// Query returns the comparison that Explain needs.
func (i *Incident) Query() Query {
	period, affected := i.whole(), i.Affected()

	var others []evidence.Range

	for _, g := range i.Others {
		other := Incident{Group: g, Time: i.Time}
		isRelated := slices.ContainsFunc(other.Affected(), func(id string) bool { return slices.Contains(affected, id) })

		if lead := g.Lead(); isRelated && g.Pages() && lead.Class == detect.Entry && lead.Variant != detect.Chronic {
			others = append(others, other.Fault())
		}
	}

	// The symptoms of a later fault are no evidence.
	for _, r := range others {
		if r.Start.Sub(period.Start) >= evidence.Smoothing {
			period.End = min(period.End, r.Start)
		}
	}

	q := Query{Period: FactPeriod(period), Services: affected}

	// An earlier symptom, such as an error log, must not end the period before the harm of the requests.
	if lead := evidence.Time(i.Group.Lead().Start).Add(-i.Lag()); lead.Sub(period.Start) <= incident.SpreadTime {
		q.Period.End = max(q.Period.End, min(period.End, lead.Add(minFactPeriod)))
	}

	// The harm elsewhere in the system belongs to another incident, if one pages at the same time.
	q.IncludesSystem = !slices.ContainsFunc(i.Others, func(g incident.Group) bool {
		other := Incident{Group: g, Time: i.Time}
		return g.Pages() && other.Fault().Overlaps(q.Period)
	})

	// Only the routes separate two faults of one service.
	if slices.ContainsFunc(others, q.Period.Overlaps) {
		for _, a := range i.Group.Deciding() {
			if a.Class == detect.Entry && a.Metric == "" {
				q.Routes = append(q.Routes, a.Name)
			}
		}

		q.Routes = sortedIDs(q.Routes)
	}

	return q
}

// HasCause reports whether Explain looks for a cause. Lost telemetry has none in the system that it describes.
func (i *Incident) HasCause() bool {
	return slices.ContainsFunc(i.Group.Deciding(), func(a *alert.Alert) bool { return a.Kind != detect.LostTelemetry && a.OwnerID != "" })
}

// WorstEntry returns the alert of requests whose traces may show a cohort, or nil.
func (i *Incident) WorstEntry() (worst *alert.Alert) {
	size := func(a *alert.Alert) []float64 {
		return []float64{oneIf(a.Pages()), oneIf(a.Name != ""), oneIf(a.Kind == detect.Failed), oneIf(a.Detail == ""), a.Total.Excess()}
	}

	for _, a := range i.Group {
		if a.Class == detect.Entry && a.Metric == "" && !a.IsSymptom() && (worst == nil || slices.Compare(size(a), size(worst)) > 0) {
			worst = a
		}
	}

	return worst
}

// Explain finds the cause of an incident. compared is the result of its Query, and scene is a result of change.WithEdits
// with the same identity table.
func Explain(i *Incident, compared *Comparison, scene *evidence.Snapshot, m cause.Model) result.Diagnosis {
	story := Story{Window: evidence.Window{Fault: i.Fault(), Baseline: compared.Baseline}, Impact: i.Impact}
	if !i.HasCause() {
		return result.Diagnosis{Window: story.Window, Verdict: result.Inconclusive}
	}

	lead, worst := i.Group.Lead(), i.WorstEntry()
	story.Harmed = compared.Resolve(cmp.Or(worst, lead).ServiceID, "")
	story.Party = partyOf(cmp.Or(worst, lead), entity.ServiceName(story.Harmed))

	c := newCaseOf(compared, scene)
	c.Blamed = i.Blamed
	c.addMeasuredCalls(i.Graph)
	c.addAlerts(i, compared)

	if lead.Metric != "" {
		c.Measured = compared.Measured
	}

	// Chronic failures have no healthy time to compare with.
	if lead.Variant != detect.Chronic {
		c.AddCompared(compared.Facts)
		c.refineAlerts()
	}

	// Only spans show the start of the harm to the window.
	precision := evidence.Smoothing
	if c.hasCharges() {
		precision = 2 * evidence.Resolution
	}

	c.AddChanges(i.whole(), story.Window.Fault.End, precision)

	d := c.Diagnose(story, m, compared.Resolve(i.Previous, ""))
	if worst != nil {
		d = cohort.Explain(scene, cohortHarm(worst, story), c.chargedOwners(), d)
	}

	for n := range d.Causes {
		d.Causes[n].Affected = sortedIDs(slices.Concat(resolveAll(compared, i.Affected()), d.Causes[0].Path))
	}

	d = change.Explain(scene, d)
	if len(d.Causes) > 0 {
		describeLead(&d.Causes[0], lead, story)
	}

	return d
}

// partyOf states who has the harm of an alert of a service. It returns "" for the callers of that service.
func partyOf(a *alert.Alert, service string) string {
	switch {
	case a.Class == detect.Call && a.Metric == "":
		return "The calls that " + service + " makes."
	case a.IsOfJobs():
		return "The jobs of " + service + "."
	case a.Kind == detect.NewErrorLog, isState(a), slices.Contains(gaugeKinds, a.Kind):
		return service + " itself. No request is known to be harmed."
	}

	return ""
}

// Range finds the cause of the differences in the period of a comparison, for which no alert has fired.
func Range(compared *Comparison, scene *evidence.Snapshot, m cause.Model) result.Diagnosis {
	c := newCaseOf(compared, scene)
	c.AddCompared(compared.Facts)

	return c.DiagnoseWithoutAlerts(evidence.Window{Fault: compared.Query.Period, Baseline: compared.Baseline}, m)
}

// newCaseOf returns a case with the entities of the identity table and of the scene.
func newCaseOf(compared *Comparison, scene *evidence.Snapshot) *Case {
	c := NewCase(scene)
	c.replicaNames = map[string]string{}

	for name, instance := range compared.Instances {
		c.replicaNames[instance] = name
	}

	for id, e := range compared.Entities {
		e.Dependencies = slices.Clone(e.Dependencies)
		c.Entities[id] = e
	}

	for _, e := range scene.Entities {
		c.AddEntity(e.ID, cause.Entity{Kind: e.Kind, Namespace: e.Namespace})

		for _, i := range e.Instances {
			if _, isKnown := c.Entities[i.Host]; !isKnown && i.Host != "" {
				c.AddEntity(i.Host, cause.Entity{Kind: evidence.Host})
			}

			c.AddDependency(e.ID, i.Host)
		}
	}

	for _, p := range scene.Problems {
		c.AddEntity(p.Entity, cause.Entity{Namespace: p.Object.Namespace})
	}

	for _, e := range scene.Edges {
		c.AddDependency(e.Caller, e.Callee)

		if e.Async && c.Entities[e.Caller].Kind == evidence.Queue {
			c.AddDependency(e.Callee, e.Caller)
		}
	}

	return c
}

// addMeasuredCalls adds the dependencies of the entities without spans.
func (c *Case) addMeasuredCalls(graph alert.Graph) {
	for id, node := range graph {
		if node.IsTraced {
			continue
		}

		for _, used := range node.Uses {
			c.AddDependency(id, used)
		}
	}
}

func resolveAll(compared *Comparison, ids []string) (resolved []string) {
	for _, id := range ids {
		resolved = append(resolved, compared.Resolve(id, ""))
	}

	return resolved
}

// harmedShare returns the share of the requests that an alert harms. Its first window has healthy requests too.
func harmedShare(a *alert.Alert) float64 { return max(a.Total.Share(), a.Recent.Share()) }

// MayHaveCohort reports whether enough requests of WorstEntry are healthy for a comparison of traces.
func (i *Incident) MayHaveCohort() bool {
	worst := i.WorstEntry()
	return worst != nil && harmedShare(worst) < cohort.NearlyAll
}

func cohortHarm(a *alert.Alert, story Story) cohort.Harm {
	return cohort.Harm{
		Entry: cohort.Entry{Entity: story.Harmed, Operation: a.Name}, Kind: a.Kind, Window: story.Window,
		Requests: a.Total.Requests, Harmed: a.Total.Requests * harmedShare(a), AddedSeconds: a.Total.AddedSeconds,
	}
}

// chargedOwners returns the entities whose spans or calls have the charged harm.
func (c *Case) chargedOwners() (ids []string) {
	for _, f := range c.Facts {
		if f.Source != fact.Ledger {
			continue
		}

		ids = append(ids, f.Entity)

		// The spans of calls without an address name no peer.
		if c.Entities[f.Entity].IsUnnamed {
			ids = append(ids, f.Caller)
		}
	}

	return sortedIDs(ids)
}

// describeLead adds the statement of a leading alert that has no count of harmed requests, or no onset.
func describeLead(c *result.Cause, lead *alert.Alert, story Story) {
	switch {
	case lead.Variant == detect.Chronic:
		statement := entryOf(lead).Name() + " has failed since it was first seen"

		c.Title = statement + ": " + c.Title
		c.Explanation = strings.TrimSpace(statement + ", so there is no healthy time to compare with. " + story.Impact + " " + c.HarmShare)
	case lead.Statement != "" && c.Object.Name == "" && slices.Contains(statedKinds, lead.Kind):
		c.Title = strings.TrimSuffix(lead.Statement, ".")
	}
}

// statedKinds has the kinds of alerts whose statement says more than the headline of their symptom.
var statedKinds = []detect.Kind{detect.StoppedWork, detect.SilentReplica, detect.SkippedCall, detect.MoreCalls, detect.LostContext}
