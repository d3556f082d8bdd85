package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
)

const (
	// timingStrength is the strength of a change that only timing connects with the harm.
	timingStrength = 0.8
	// offPathStrength replaces timingStrength if the harmed requests do not reach the changed entity. It is too low for a trigger.
	offPathStrength = 0.4
	// minHealthyTime is the time without harm that clears a version.
	minHealthyTime = evidence.Smoothing
	// maxChangeDelay is the time that a change may need to cause harm.
	maxChangeDelay = time.Minute
)

// assessedChange is a change near a fault. fact is nil unless the change may have caused the harm.
type assessedChange struct {
	result.Change
	fact *fact.Fact
}

// addChanges assesses the changes near the fault, and adds a fact for each that coincides with its start. The other facts must
// have been added.
func (c *inquiry) addChanges() {
	lastHarm := c.Fault.End
	fault := evidence.Range{Start: c.Fault.Start, End: max(lastHarm, c.OngoingUntil)}
	precision := c.onsetPrecision()

	for _, next := range c.scene.Changes {
		if next.Time > fault.End {
			continue
		}

		assessment, strength := c.assess(next, fault, lastHarm, precision)
		assessed := assessedChange{Change: result.Change{Change: next, Assessment: assessment}}

		// An attempted fix also coincides with the harm.
		first := faultyDeployBefore(c.changes, next)
		isRollback := first != nil && next.Version == first.Previous && next.Time >= fault.Start
		isFix := isRollback || first != nil && strength < 1 && next.Time.Sub(fault.Start).Abs() >= first.Time.Sub(fault.Start).Abs()

		switch {
		case isFix && c.continuesOn(next, first, lastHarm):
			// A rollback must start from the version that runs.
			assessed.Assessment = fmt.Sprintf("The fault began with version %s and continued on version %s.", first.Version, next.Version)
			assessed.fact = first.fact
			assessed.fact.Version = next.Version
			assessed.fact.Text = assessed.Assessment
		case isFix:
			assessed.Assessment = fmt.Sprintf("The fault began with version %s, and no data shows it on version %s.", first.Version, next.Version)
		case strength > 0:
			if first != nil {
				first.fact.Strength = 0
			}

			assessed.fact = changeFact(next, assessment, strength)
			c.Facts = append(c.Facts, assessed.fact)
		}

		if assessed.fact != nil || fault.Start.Sub(next.Time) < change.Lookback {
			c.changes = append(c.changes, assessed)
		}
	}
}

// onsetPrecision returns the uncertainty of the start of the fault. Only spans show that start to the window, and only an alert
// has searched for it.
func (c *inquiry) onsetPrecision() time.Duration {
	switch {
	case len(c.Affected) == 0:
		return c.Fault.Duration()
	case slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.IsTracedHarm() && !f.IsMinor }):
		return 2 * evidence.Resolution
	}

	return evidence.Smoothing
}

func changeFact(c evidence.Change, assessment string, strength float64) *fact.Fact {
	f := &fact.Fact{Source: fact.Change, Symptom: fact.NewConfig, Entity: c.Entity, Strength: strength, Text: assessment, Onset: c.Time}

	if c.Kind == evidence.Deploy {
		f.Symptom = fact.NewVersion
		f.Version = c.Version
	}

	return f
}

// faultyDeployBefore returns the suspected deploy whose version a change replaces, or nil.
func faultyDeployBefore(earlier []assessedChange, next evidence.Change) *assessedChange {
	for i, c := range earlier {
		isSuspected := c.fact != nil && c.fact.IsClear() && c.Kind == evidence.Deploy && c.Entity == next.Entity

		if isSuspected && next.Kind == evidence.Deploy && next.Version != "" && next.Version != c.fact.Version {
			return &earlier[i]
		}
	}

	return nil
}

// continuesOn reports whether there was harm after a deploy had replaced a faulty version. It is false if that deploy may
// be a rollback.
func (c *inquiry) continuesOn(next evidence.Change, first *assessedChange, lastHarm evidence.Time) bool {
	if first.Previous == "" || next.Version == first.Previous {
		return false
	}

	var replaced evidence.Time

	for _, i := range instancesOf(c.scene, next.Entity) {
		if i.Version == first.fact.Version {
			replaced = max(replaced, i.Seen.End, next.Time)
		}
	}

	return lastHarm.Sub(cmp.Or(replaced, next.Time.Add(evidence.MaxRollout))) > evidence.Propagation
}

// assess relates a change to the harm in a period. The strength is 0 unless the change may have caused the harm.
func (c *inquiry) assess(next evidence.Change, fault evidence.Range, lastHarm evidence.Time, precision time.Duration) (assessment string, strength float64) {
	name := entity.ServiceName(next.Entity)
	delay := fault.Start.Sub(next.Time).Round(time.Second)

	if next.Kind == evidence.Deploy && next.Version != "" {
		if c.outlastsRollbackOf(next, lastHarm) {
			return fmt.Sprintf("The fault continued after version %s of %s was rolled back.", next.Version, name), 0
		}

		switch c.compareVersions(next, fault) {
		case onlyInVersion:
			return fmt.Sprintf("Only version %s of %s has the fault, while other versions do the same work.", next.Version, name), 1
		case inAllVersions:
			// The restored version has the rest of the harm, such as a backlog.
			if !c.endsWithRollbackOf(next, fault, lastHarm) {
				return fmt.Sprintf("The fault does not depend on whether a replica of %s runs version %s.", name, next.Version), 0
			}
		}
	}

	isHarmed := slices.ContainsFunc(c.Facts, func(f *fact.Fact) bool { return f.Harm > 0 && (f.Entity == next.Entity || f.Caller == next.Entity) })

	switch {
	case delay < -precision:
		return fmt.Sprintf("The fault began %s before this change.", -delay), 0
	case delay > maxChangeDelay+precision:
		return fmt.Sprintf("The fault did not begin until %s after this change.", delay), 0
	case c.measured[next.Entity] && !isHarmed:
		return "The metrics of the requests to " + name + " show no fault.", 0
	case next.Kind == evidence.Deploy && slices.Contains(c.Blamed, Version{Entity: next.Entity, Name: next.Previous}):
		return fmt.Sprintf("This deploy replaced version %s of %s, which has caused another incident.", next.Previous, name), 0
	case c.isRollback(next) && !isHarmed:
		return fmt.Sprintf("This deploy restored version %s, and no work of %s fails or is slow.", next.Version, name), 0
	case next.Kind == evidence.Deploy && c.hasRecoveredWith(next, lastHarm):
		return fmt.Sprintf("The fault ended while version %s of %s continued to run.", next.Version, name), 0
	case !next.Kind.IsEdit(), next.Edit != nil: // package change assesses each field of an edit
		return "No change of code or configuration is known for this event.", 0
	}

	subject := "a " + string(next.Kind) + " change of " + name
	if next.Kind == evidence.Deploy {
		subject = "the deploy of version " + cmp.Or(next.Version, "unknown") + " of " + name
	}

	timing := fmt.Sprintf("The fault began within %s of %s", max(delay.Abs(), evidence.Resolution), subject)
	if len(c.onPath) > 0 && !c.onPath[next.Entity] {
		return timing + ", but no span of the affected operations leads there.", offPathStrength
	}

	return timing + ".", timingStrength
}

// isRollback reports whether a change is a deploy that restores the version before an earlier deploy.
func (c *inquiry) isRollback(next evidence.Change) bool {
	return slices.ContainsFunc(c.scene.Changes, func(earlier evidence.Change) bool {
		isOfService := earlier.Kind == evidence.Deploy && next.Kind == evidence.Deploy && earlier.Entity == next.Entity
		return isOfService && earlier.Time < next.Time && next.Version != "" && earlier.Previous == next.Version
	})
}

// versionOutcome is the result of comparing the version of a deploy with the other versions.
type versionOutcome int

const (
	notCompared versionOutcome = iota
	inAllVersions
	onlyInVersion
)

// compareVersions tells whether only the version of a deploy has the harm.
func (c *inquiry) compareVersions(deploy evidence.Change, fault evidence.Range) versionOutcome {
	harms := slices.DeleteFunc(slices.Clone(c.Facts), func(f *fact.Fact) bool { return f.Harm == 0 || !f.IsClear() })

	for _, f := range harms {
		switch {
		case f.Confined == deploy.Entity && f.Version == deploy.Version && !f.IsSequential:
			return onlyInVersion
		case f.Entity == deploy.Entity && len(f.Versions) > 1 && slices.Contains(f.Versions, deploy.Previous):
			return inAllVersions
		}
	}

	for _, i := range instancesOf(c.scene, deploy.Entity) {
		if i.Version != deploy.Version {
			continue
		}

		// A replica that started later may not have had the time to fail.
		ranThroughout := i.Seen.Start.Sub(fault.Start) <= evidence.Propagation && fault.End.Sub(i.Seen.End) <= evidence.Smoothing
		isInOther := func(f *fact.Fact) bool { return f.Confined == deploy.Entity && f.Replica != "" && f.Replica != i.ID }

		if ranThroughout && slices.ContainsFunc(harms, isInOther) {
			return inAllVersions
		}
	}

	return notCompared
}

// endsWithRollbackOf reports whether a deploy was undone during a fault, and the harm has not outlasted that for long.
func (c *inquiry) endsWithRollbackOf(deploy evidence.Change, fault evidence.Range, lastHarm evidence.Time) bool {
	return slices.ContainsFunc(c.scene.Changes, func(later evidence.Change) bool {
		isRollback := later.Kind == evidence.Deploy && later.Entity == deploy.Entity && later.Version == deploy.Previous
		return isRollback && later.Time > max(deploy.Time, fault.Start) && lastHarm.Sub(later.Time) <= evidence.Smoothing
	})
}

// outlastsRollbackOf reports whether there was harm long after a deploy had been undone and its last replica had stopped.
func (c *inquiry) outlastsRollbackOf(deploy evidence.Change, lastHarm evidence.Time) bool {
	var undone evidence.Time

	for _, later := range c.scene.Changes {
		if later.Kind == evidence.Deploy && later.Entity == deploy.Entity && later.Time > deploy.Time && later.Version == deploy.Previous {
			undone = later.Time
		}
	}

	stopped := undone

	for _, i := range instancesOf(c.scene, deploy.Entity) {
		if i.Version == deploy.Version {
			stopped = max(stopped, i.Seen.End)
		}
	}

	return undone != 0 && lastHarm.Sub(stopped) > evidence.Smoothing
}

// hasRecoveredWith reports whether the version of a deploy served requests long after the end of the harm, without
// a further change of its service.
func (c *inquiry) hasRecoveredWith(deploy evidence.Change, end evidence.Time) bool {
	for _, later := range c.scene.Changes {
		isOfRollout := later.Kind == evidence.Deploy && later.Version == deploy.Version
		if later.Entity == deploy.Entity && later.Time > deploy.Time && !isOfRollout {
			return false
		}
	}

	return deploy.Version != "" && slices.ContainsFunc(instancesOf(c.scene, deploy.Entity), func(i evidence.Instance) bool {
		return i.Version == deploy.Version && i.Seen.End.Sub(end) >= minHealthyTime
	})
}

// reportChanges returns the changes of a diagnosis. trigger is the fact of the change that caused the fault, or nil.
func reportChanges(all []assessedChange, trigger *fact.Fact) (changes []result.Change) {
	for _, c := range all {
		switch {
		case c.fact == nil:
		case trigger != nil && c.fact.Entity == trigger.Entity && c.fact.Symptom == trigger.Symptom && c.fact.Version == trigger.Version:
			c.Implicated = true
		default:
			c.Assessment = "This change is close in time, but other facts speak for another cause."
		}

		changes = append(changes, c.Change)
	}

	return changes
}
