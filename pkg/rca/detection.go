package rca

import (
	"cmp"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/meter"
)

// Run is one period of harm that one detector has found. It has no diagnosis.
type Run struct {
	incident.Incident

	// At most one of these is set, according to the detector.
	fault  *fault
	signal *signal
	states *stateGroup
	// latest is the last period of fault, by which it is linked.
	latest *fault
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
	// only, unless it is empty, limits an explanation to the harm in that range.
	only evidence.Range

	// faults and signals include those that ended before the range of the snapshot.
	faults  []*fault
	signals []*signal
	// ratios has the results of meter.ErrorRatios so far, by entity.
	ratios sync.Map
}

// Detect returns the harm that overlaps s.Range. known is as in Analyze.
func Detect(s *evidence.Snapshot, m Model, known ...incident.Known) *Detection {
	d := prepare(s, m, known)
	d.addFaults()
	d.addSignals()
	d.addStates()

	return d
}

// DetectInLedger returns the ongoing harm to requests, given a snapshot that has only the request ledger. The result
// cannot be explained.
func DetectInLedger(s *evidence.Snapshot, known ...incident.Known) *Detection {
	d := prepare(s, Model{}, known)
	d.addFaults()

	// Without the other series, absent spans may be lost telemetry.
	d.Runs = slices.DeleteFunc(d.Runs, func(r Run) bool {
		kind := r.fault.shares[0].Kind
		return !r.Ongoing || kind == harm.Missing || kind == harm.Unfinished
	})

	return d
}

// prepare returns a detection without runs.
func prepare(s *evidence.Snapshot, m Model, known []incident.Known) *Detection {
	s = change.WithEdits(s)

	d := &Detection{snapshot: s, model: m, known: withBaseline(known), graph: incident.NewGraph(s), states: findStates(s, m)}
	d.State = detectHarm(s, d.known)

	return d
}

// newFinder returns a finder of harm for one goroutine.
func (d *Detection) newFinder() *harm.Finder {
	return harm.NewFinder(d.snapshot, d.errorRatios, d.graph.Times(d.known, d.snapshot.Range.Start))
}

func (d *Detection) errorRatios(entity string) []*evidence.Series {
	ratios, isKnown := d.ratios.Load(entity)
	if !isKnown {
		ratios = meter.ErrorRatios(d.snapshot, entity)
		d.ratios.Store(entity, ratios)
	}

	return ratios.([]*evidence.Series)
}

// addFaults adds the runs in the request ledger.
func (d *Detection) addFaults() {
	d.faults = d.measureFaults()

	for _, f := range d.faults {
		if f.ongoing || f.period.Overlaps(d.snapshot.Range) {
			run := Run{Incident: f.describe(f.shares[0].Window.Baseline), fault: f, latest: d.measureSince(f, f.returned())}
			run.Returned = f.returned()

			d.Runs = append(d.Runs, run)
		}
	}
}

// addSignals adds the runs in metrics and silences. The faults must have been added.
func (d *Detection) addSignals() {
	d.signals = d.findSignals()

	for _, s := range d.signals {
		if !s.isEvidence && (s.Ongoing || s.Range.Overlaps(d.snapshot.Range)) {
			d.Runs = append(d.Runs, Run{Incident: d.describeSignals([]*signal{s}, 0), signal: s})
		}
	}
}

// addStates adds a run for the bad states of each entity.
func (d *Detection) addStates() {
	for _, g := range d.states.group(d.snapshot) {
		if g.Ongoing || g.Window.Fault.Overlaps(d.snapshot.Range) {
			d.Runs = append(d.Runs, Run{Incident: g.Incident, states: g})
		}
	}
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
		if isObserved[key] {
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
