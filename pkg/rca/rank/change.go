package rank

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// changeLookback is the age up to which a change is assessed.
	changeLookback = 30 * time.Minute
	// changeDelay is the time that a change may need to take effect and to appear in telemetry, in
	// addition to the sampling interval.
	changeDelay = 15 * time.Second
	// rolloutSamples is the number of normal samples that clear a deploy whose instances are not known.
	rolloutSamples = 6
	// clearingTraces is the number of normal requests that clear a version.
	clearingTraces = 20
	// timingStrength is the probability that a change caused the fault of its entity if only the
	// timing connects them. It is too low for a confirmed verdict.
	timingStrength = 0.75
	maxChanges     = 20
)

// assessChanges adds a symptom for each change that coincides with symptoms of the changed entity.
// Unless the entity has a local symptom, the change does not count as evidence for it.
func (a *analysis) assessChanges() {
	recent := evidence.Range{Start: a.window.Fault.Start.Add(-changeLookback), End: a.window.Fault.End}
	for _, c := range a.snapshot.Changes {
		if !recent.Contains(c.Time) {
			continue
		}
		n := a.byID[c.Entity]
		if first, ok := a.supersededDeploy(n, c); ok {
			a.addSuccessor(n, first, c)
			continue
		}
		assessment, implicated := a.assess(n, c)
		if implicated && c.Kind != evidence.Deploy && !n.corroborates(c) {
			assessment += " No other evidence connects them with this change."
			implicated, n.coincident = false, true
		}
		a.changes = append(a.changes, Change{c, implicated, assessment})
		if !implicated {
			continue
		}
		o := derived(n, newConfig, "%s", assessment)
		if c.Kind == evidence.Deploy {
			o.Kind, n.version = newVersion, c.Version
		}
		if !slices.ContainsFunc(n.present(), func(f *finding) bool { return f.local() && f.evidence() > 0 }) {
			o.Score = 0
		}
		if c.Kind != evidence.Deploy || len(n.instancesOf(c.Version)) == 0 {
			o.Strength = timingStrength
		}
		o.Onset = c.Time
		a.addFinding(n, o)
	}
}

// assess reports whether a change would explain a fault of the changed entity n, which may be nil.
func (a *analysis) assess(n *node, c evidence.Change) (assessment string, implicated bool) {
	if n == nil || len(n.present()) == 0 {
		return entity.ServiceName(c.Entity) + " has no symptoms.", false
	}
	onset, resolution := a.onset(n)
	delay := onset.Sub(c.Time).Round(time.Second)
	allowed := changeDelay + resolution
	if delay < -allowed {
		return fmt.Sprintf("The symptoms of %s began %s before this change.", n.name(), -delay), false
	}
	if a.isRollback(c) {
		return "This change reverts a deploy after the symptoms began.", false
	}
	subject := "a " + string(c.Kind) + " event"
	switch c.Kind {
	case evidence.Config, evidence.Flag:
	case evidence.Deploy:
		subject = "the deploy of version " + cmp.Or(c.Version, "unknown")
		if assessment, implicated = a.compareVersions(n, c.Version); assessment != "" {
			return assessment, implicated
		}
		if served := a.tracesOfVersion(n, c.Version, evidence.Range{Start: c.Time, End: min(onset, a.window.Fault.Start).Add(-resolution)}); served >= clearingTraces {
			return fmt.Sprintf("Version %s served %d sampled requests before the symptoms began.", c.Version, served), false
		}
		allowed += n.startupTime(c, max(changeDelay, rolloutSamples*resolution))
	default:
		if delay <= allowed && !n.has(newConfig) {
			return "No change of code or configuration is known for this event.", false
		}
	}
	if delay > allowed {
		return fmt.Sprintf("%s had no symptoms for %s after this change.", n.name(), delay), false
	}
	return fmt.Sprintf("The symptoms of %s began within %s of %s.", n.name(), max(delay.Abs(), resolution, time.Second), subject), true
}

// isRollback reports whether c replaces an implicated version during the fault.
func (a *analysis) isRollback(c evidence.Change) bool {
	return c.Kind == evidence.Deploy && c.Time > a.window.Fault.Start && slices.ContainsFunc(a.changes, func(earlier Change) bool {
		return earlier.Implicated && earlier.Entity == c.Entity && c.Version != "" && earlier.Previous == c.Version
	})
}

// startupTime returns the time from a deploy to the first telemetry of its version, up to limit.
func (n *node) startupTime(deploy evidence.Change, limit time.Duration) time.Duration {
	startup := limit
	for _, i := range n.instancesOf(deploy.Version) {
		startup = min(startup, max(0, i.Seen.Start.Sub(deploy.Time)))
	}
	return startup
}

func (n *node) instancesOf(version string) []evidence.Instance {
	return slices.DeleteFunc(slices.Clone(n.Instances), func(i evidence.Instance) bool { return version == "" || i.Version != version })
}

// tracesOfVersion returns the number of sampled traces in r that passed through a version of n.
func (a *analysis) tracesOfVersion(n *node, version string, r evidence.Range) int {
	instances := map[string]bool{}
	for _, i := range n.instancesOf(version) {
		instances[i.ID] = true
	}
	count := 0
	for _, t := range a.snapshot.Traces {
		if r.Contains(t.Start) && slices.ContainsFunc(t.Spans, func(s evidence.Span) bool { return s.Entity == n.ID && instances[s.Instance] }) {
			count++
		}
	}
	return count
}

// compareVersions assesses a version by comparing instances that ran at the same time. It returns no
// assessment if there is nothing to compare.
func (a *analysis) compareVersions(n *node, version string) (assessment string, implicated bool) {
	if !n.has(someInstances) || n.has(symptom.Silence) {
		return "", false
	}
	affected := a.affectedInstances(n)
	healthy := slices.DeleteFunc(slices.Clone(n.Instances), func(i evidence.Instance) bool {
		return slices.Contains(affected, i) || !i.Seen.Overlaps(a.window.Fault)
	})
	hasVersion := func(i evidence.Instance) bool { return i.Version == version }
	switch faulty := common(affected, func(i evidence.Instance) string { return i.Version }); {
	case faulty == "" || len(healthy) == 0:
		return "", false
	case faulty != version:
		return fmt.Sprintf("The affected instances of %s run version %s.", n.name(), faulty), false
	case !slices.ContainsFunc(healthy, hasVersion):
		return fmt.Sprintf("Only the instances of %s with version %s have symptoms.", n.name(), version), true
	}
	return "", false
}

// onset returns the start of the main symptoms of n and the sampling interval of their series. A
// weaker symptom with a shorter interval refines the result, unless it began later.
func (a *analysis) onset(n *node) (onset evidence.Time, resolution time.Duration) {
	onset = a.window.Fault.Start
	for _, f := range n.present() {
		if step := interval(f.Series); step > 0 && (resolution == 0 || step < resolution && f.Onset.Sub(onset) <= resolution) {
			onset, resolution = cmp.Or(f.Onset, onset), step
		}
	}
	return onset, resolution
}

// interval returns the median time between the points of s, or 0 if s is nil or has only one.
func interval(s *evidence.Series) time.Duration {
	if s == nil || len(s.Times) < 2 {
		return 0
	}
	gaps := make([]time.Duration, len(s.Times)-1)
	for i := range gaps {
		gaps[i] = s.Times[i+1].Sub(s.Times[i])
	}
	slices.Sort(gaps)
	return gaps[len(gaps)/2]
}

// reportChanges returns the most relevant changes, assessed for a cause that may be nil.
func (a *analysis) reportChanges(cause *node) []Change {
	changes := slices.Clone(a.changes)
	for i := range changes {
		if c := &changes[i]; c.Implicated && (cause == nil || c.Entity != cause.ID) {
			c.Implicated = false
			if a.byID[c.Entity].has(symptom.ErrorOrigin, symptom.CriticalPath) {
				c.Assessment += " This change may have caused a separate fault."
				continue
			}
			c.Assessment = fmt.Sprintf("This change is close in time, but the fault does not originate in %s.", entity.ServiceName(c.Entity))
		}
	}
	distance := func(c Change) time.Duration {
		if c.Implicated {
			return -1
		}
		return c.Time.Sub(a.window.Fault.Start).Abs()
	}
	slices.SortStableFunc(changes, func(x, y Change) int { return cmp.Compare(distance(x), distance(y)) })
	changes = changes[:min(len(changes), maxChanges)]
	slices.SortStableFunc(changes, func(x, y Change) int { return cmp.Compare(x.Time, y.Time) })
	return changes
}

// changedAtOnset reports whether n was changed or restarted when the fault began.
func (a *analysis) changedAtOnset(n *node) bool {
	return slices.ContainsFunc(a.snapshot.Changes, func(c evidence.Change) bool {
		return c.Entity == n.ID && c.Kind != evidence.Scale && c.Time.Sub(a.window.Fault.Start).Abs() <= changeDelay
	})
}

// settingName matches identifiers such as pool.size, new-checkout and maxRetries.
var settingName = regexp.MustCompile(`[A-Za-z]\w+([._-][A-Za-z]\w*)+|[A-Za-z][a-z]+[A-Z]\w+`)

// configurationText matches errors about configuration.
var configurationText = regexp.MustCompile(`(?i)config|\bflag\b|\bsettings?\b`)

// corroborates reports whether more than timing connects the symptoms of n with a configuration
// change: they are confined to the changed instance, requests take another path without failing, or a
// new error mentions the configuration or the changed setting.
func (n *node) corroborates(c evidence.Change) bool {
	if n.has(newConfig) || slices.Contains(n.instances(), c.Instance) || n.has(symptom.CodePath) && !n.has(failureKinds...) {
		return true
	}
	settings := settingName.FindAllString(c.Description, -1)
	return slices.ContainsFunc(n.present(), func(f *finding) bool {
		mentioned := func(name string) bool { return name != n.name() && strings.Contains(f.ErrorText, name) }
		return configurationText.MatchString(f.ErrorText) || slices.ContainsFunc(settings, mentioned)
	})
}
