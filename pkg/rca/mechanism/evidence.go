package mechanism

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// isWorking reports whether the owner has run short of a resource, or has a new version or state that
// may explain its time.
func (a *analysis) isWorking() bool {
	for _, o := range a.evidenceOf(a.main.Owner) {
		if o.Strength >= present && slices.Contains([]symptom.Kind{symptom.CPU, symptom.Memory, symptom.Disk, symptom.PoolWait}, o.Kind) {
			return true
		}
	}
	return a.changeAtOnset(a.main.Owner) != nil
}

func (a *analysis) measures(id string, kind symptom.Kind) bool {
	return slices.ContainsFunc(a.Observations, func(o symptom.Observation) bool { return o.Entity == id && o.Kind == kind })
}

func (a *analysis) isState(kind symptom.Kind) bool {
	definition := a.Knowledge.Symptom(kind)
	return definition != nil && definition.Severity != ""
}

// hasBadState includes a problem that is not established yet, if it began with the harm.
func (a *analysis) hasBadState(id string) bool {
	for _, p := range a.Snapshot.Problems {
		if p.Entity == id && p.Range.Overlaps(a.Fault.Range) && p.Range.Start.Sub(a.Fault.Range.Start).Abs() <= baseline.WarmUp {
			return true
		}
	}

	return slices.ContainsFunc(a.Observations, func(o symptom.Observation) bool { return o.Entity == id && a.isState(o.Kind) })
}

// stoppedSending reports whether the metrics of an entity have ended. Spans end with the calls.
func (a *analysis) stoppedSending(id string) bool {
	for _, o := range a.Observations {
		isMetrics := o.Series != nil && o.Series.Source == evidence.Metrics
		if o.Entity == id && o.Kind == symptom.Silence && o.Strength >= present && isMetrics {
			return true
		}
	}
	return false
}

// answersScrapes reports whether an entity was scraped during the fault, always with success, and has no bad state.
// Other metrics may come from an observer outside its process.
func (a *analysis) answersScrapes(id string) bool {
	during := evidence.Range{Start: a.Fault.Range.Start.Add(baseline.Resolution), End: a.Fault.Range.End}

	var results []float64
	for i := range a.Snapshot.Series {
		if up := &a.Snapshot.Series[i]; up.Entity == id && up.Signal == "" && up.Name == "up" {
			from, to := up.Bounds(during)
			results = append(results, up.Values[from:to]...)
		}
	}
	return len(results) > 0 && !slices.Contains(results, 0) && !a.hasBadState(id)
}

// changeAtOnset returns a deploy, configuration change or restart of an entity with which the fault began, or
// nil. The later instances of a rollout are no such change, because the first ones ran without harm.
func (a *analysis) changeAtOnset(id string) *evidence.Change {
	var running string
	for i := range a.Snapshot.Changes {
		c := &a.Snapshot.Changes[i]
		if c.Entity != id || c.Kind == evidence.Scale || c.Kind == evidence.Event {
			continue
		}

		isRunning := c.Kind == evidence.Deploy && c.Version != "" && c.Version == running
		if !isRunning && c.Time.Sub(a.Fault.Range.Start).Abs() <= baseline.Propagation {
			return c
		}
		if c.Kind == evidence.Deploy {
			running = c.Version
		}
	}
	return nil
}

// wasEditedAtOnset is like changeAtOnset, but ignores restarts, which also follow a crash.
func (a *analysis) wasEditedAtOnset(id string) bool {
	c := a.changeAtOnset(id)
	return c != nil && c.Kind != evidence.Restart
}

// wasChangingAtOnset is like changeAtOnset, but includes the later instances of a rollout.
func (a *analysis) wasChangingAtOnset(id string) bool {
	for _, c := range a.Snapshot.Changes {
		if c.Entity == id && c.Kind == evidence.Deploy && c.Time.Sub(a.Fault.Range.Start).Abs() <= baseline.Propagation {
			return true
		}
	}
	return a.changeAtOnset(id) != nil
}

// has reports whether an entity has one of the given symptoms.
func (a *analysis) has(id string, kinds ...symptom.Kind) bool {
	for _, o := range a.Observations {
		if o.Entity == id && o.Strength >= present && slices.Contains(kinds, o.Kind) {
			return true
		}
	}
	return false
}

func (a *analysis) kindOf(id string) evidence.EntityKind {
	for _, e := range a.Snapshot.Entities {
		if e.ID == id {
			return e.Kind
		}
	}
	return evidence.External
}

// mayFollowChangeOfOwner reports whether the harm began with a change of the owner, and spares its other versions.
func (a *analysis) mayFollowChangeOfOwner() bool {
	change := a.changeAtOnset(a.main.Owner)
	return change != nil && !a.harmsOtherVersion(change)
}
