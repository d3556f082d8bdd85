package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/change"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/fallback"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Run is one period of harm that one detector has found. It has no diagnosis.
type Run struct {
	incident.Incident

	// At most one of these is set, according to the detector. uncharged is an index of package fallback.
	fault      *owner.Fault
	uncharged  *int
	conditions []episode.Episode
	states     *stateGroup
	// latest is the last period of fault, by which it is linked.
	latest *owner.Fault
}

// Detection is the harm that the detectors find in a snapshot. Nothing in it depends on an explanation. Callers may
// append the runs of further detectors. Afterward, it is safe for concurrent use.
type Detection struct {
	Runs []Run
	// State is the state of the sequential tests at the end of the snapshot.
	State *detect.State

	snapshot *evidence.Snapshot
	model    Model
	known    []incident.Known
	graph    incident.Graph
	states   states
	prepared []series.Prepared
	// only, unless it is empty, limits an explanation to the harm in that range.
	only evidence.Range

	// faults includes the faults that ended before the range of the snapshot. newFinder measures harm.
	faults    []*owner.Fault
	newFinder func() *harm.Finder
	relations *owner.Relations

	uncharged  *fallback.Finder
	conditions conditionFinder
	// conditionEpisodes includes the conditions that belong to another run.
	conditionEpisodes []episode.Episode
}

// Detect returns the harm that overlaps s.Range. known is as in Analyze.
func Detect(s *evidence.Snapshot, m Model, known ...incident.Known) *Detection {
	d := prepare(s, m, known)
	d.addCharged()
	d.addUncharged()
	d.addStates()

	return d
}

// DetectInLedger returns the ongoing harm to requests, given a snapshot that has only the request ledger. The result
// cannot be explained.
func DetectInLedger(s *evidence.Snapshot, known ...incident.Known) *Detection {
	d := prepare(s, Model{}, known)
	d.addCharged()

	// Without the other series, absent spans may be lost telemetry.
	d.Runs = slices.DeleteFunc(d.Runs, func(r Run) bool {
		kind := r.fault.Shares[0].Kind
		return !r.Ongoing || kind == harm.Missing || kind == harm.Unfinished
	})

	return d
}

// prepare returns a detection without runs.
func prepare(s *evidence.Snapshot, m Model, known []incident.Known) *Detection {
	s = change.WithEdits(s)

	d := &Detection{
		snapshot: s, model: m, known: withBaseline(known), graph: incident.NewGraph(s), states: findStates(s, m), prepared: series.Prepare(s),
	}
	d.State = detectHarm(s, d.known)
	d.conditions = conditionFinder{snapshot: s, graph: d.graph, known: d.known}

	ratios := series.ErrorRatios(d.prepared)
	d.newFinder = func() *harm.Finder { return harm.NewFinder(s, ratios, d.graph.Times(d.known, s.Range.Start)) }

	return d
}

// addCharged adds the runs in the request ledger.
func (d *Detection) addCharged() {
	s := d.snapshot

	finder := d.newFinder()

	var periods []*owner.Fault

	for _, f := range owner.Measure(s, finder, d.State) {
		if isShutdown(s, d.states, f) || isLostTelemetry(s, d.prepared, f) {
			continue
		}

		latest := owner.Since(s, finder, d.State, f, f.Returned)
		periods = append(periods, latest)
		d.faults = append(d.faults, f)

		if f.Ongoing || f.Range.Overlaps(s.Range) {
			d.Runs = append(d.Runs, Run{Incident: incidentOfFault(f), fault: f, latest: latest})
		}
	}

	d.relations = owner.NewRelations(s, d.graph, periods)
}

func incidentOfFault(f *owner.Fault) incident.Incident {
	found := incidentOf(f, symptom.Window{Fault: f.Range, Baseline: f.Shares[0].Window.Baseline})
	found.Returned = f.Returned

	return found
}

// addUncharged adds the runs in metrics, logs and sampled traces that the request ledger does not account for.
func (d *Detection) addUncharged() {
	s := d.snapshot

	episodes := episode.Find(episode.Input{
		Snapshot: s, Prepared: d.prepared, Known: d.graph.Times(d.known, s.Range.Start),
		Stopped: func(entity string, r evidence.Range) bool { return d.states.wasStopped(s, entity, r) },
	}, d.State)

	d.uncharged = fallback.Find(fallback.Input{
		Snapshot: s, Episodes: withoutPastEffects(s, d.State, episodes.Uncharged), Known: d.known, Charged: d.undiagnosed(),
	})

	for n, found := range d.uncharged.Runs {
		d.Runs = append(d.Runs, Run{Incident: found, uncharged: &n})
	}

	d.conditionEpisodes = episodes.Conditions
	d.Runs = append(d.Runs, d.conditions.find(episodes.Conditions, d.undiagnosed())...)
	d.Runs = append(d.Runs, d.conditions.lostTelemetry(episodes.Lost, d.undiagnosed())...)
}

// addStates adds a run for the bad states of each entity.
func (d *Detection) addStates() {
	for _, g := range d.states.group(d.snapshot) {
		if g.Ongoing || g.Window.Fault.Overlaps(d.snapshot.Range) {
			d.Runs = append(d.Runs, Run{Incident: g.Incident, states: g})
		}
	}
}

// undiagnosed returns the result of Run.undiagnosed for all runs.
func (d *Detection) undiagnosed() (incidents []Incident) {
	for n := range d.Runs {
		incidents = append(incidents, d.Runs[n].undiagnosed())
	}

	return incidents
}

// undiagnosed returns r as an incident. The owner of charged harm stands in as its cause.
func (r *Run) undiagnosed() Incident {
	i := Incident{Incident: r.Incident}
	if r.fault != nil {
		i.Diagnosis.Causes = []Cause{{Entity: r.fault.Owner, Affected: r.Impact.Entities}}
	}

	return i
}

// WasStopped reports whether an entity was scaled down or stopped on purpose shortly before a time, or at about that time.
func (d *Detection) WasStopped(entity string, at evidence.Time) bool {
	return d.states.wasStopped(d.snapshot, entity, evidence.Range{Start: at, End: at.Add(baseline.Smoothing)})
}

// Observations returns one observation for each key of each run. They have no errors.
func (d *Detection) Observations() (observations []alert.Observation) {
	for n := range d.Runs {
		observations = append(observations, d.Runs[n].observations(n)...)
	}

	return observations
}

func (r *Run) observations(index int) (observations []alert.Observation) {
	severities := map[[2]string]harm.Severity{}
	for _, op := range r.Harmed() {
		key := [2]string{op.Entity, op.Name}
		severities[key] = max(severities[key], op.Severity.Level())
	}

	isObserved := map[alert.Key]bool{}

	var worst harm.Severity

	for _, e := range r.Episodes {
		key := alert.Key{
			Service: e.Entity, Operation: e.Operation, Owner: cmp.Or(e.Peer, e.Entity), Kind: cmp.Or(e.Harm, string(e.Kind)), Chronic: r.Chronic,
		}
		if e.Evidence || isObserved[key] {
			continue
		}

		o := alert.Observation{Key: key, Range: r.Window.Fault, Ongoing: r.Ongoing, Severity: r.Severity.Level(), Returned: r.Returned, Run: index}
		if e.Harm != "" {
			o.Range.Start = e.Range.Start
			o.Severity = min(o.Severity, severities[[2]string{e.Entity, e.Operation}])
		}

		isObserved[key] = true
		worst = max(worst, o.Severity)
		observations = append(observations, o)
	}

	// Operations can be worse together than each is alone.
	for i := range observations {
		if o := &observations[i]; o.Severity == worst {
			o.Severity = r.Severity.Level()
		}
	}

	return observations
}
