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
	// ChangeLookback is the age up to which a change is assessed by its timing and reported.
	ChangeLookback = 30 * time.Minute
	// changeDelay is the time that a change may need to take effect and to appear in telemetry, in
	// addition to the sampling interval.
	changeDelay = 15 * time.Second
	// rolloutSamples is the number of normal samples that clear a deploy whose instances are not known.
	rolloutSamples = 6
	// timingStrength is the probability that a change caused the fault of its entity if only the
	// timing connects them. It is too low for a confirmed verdict.
	timingStrength = 0.75
)

// assessChanges assesses each recent change, and adds a finding for those that it implicates.
func (a *analysis) assessChanges() {
	// latest has the last rollout of each entity, and first the one with which its fault began.
	latest, first := map[*node]*rollout{}, map[*node]*rollout{}
	for _, c := range a.snapshot.Changes {
		n, assessed := a.byID[c.Entity], Change{Change: c}
		isRecent := a.window.Fault.Start.Sub(c.Time) < ChangeLookback
		switch {
		case c.Time > a.window.Fault.End:
			continue
		case n == nil:
			assessed.Assessment = entity.ServiceName(c.Entity) + " has no symptoms."
		case c.Kind == evidence.Deploy:
			if !latest[n].includes(c) {
				latest[n] = a.newRollout(n, c)
				a.assessRollout(n, latest[n], first[n])
			}

			assessed.Assessment, assessed.Implicated = latest[n].Assessment, latest[n].Implicated
			if assessed.Implicated && first[n] == nil {
				first[n] = latest[n]
			}
		case isRecent:
			assessed = a.assessConfig(n, c)
		}
		if isRecent || assessed.Implicated {
			a.changes = append(a.changes, assessed)
		}
	}
}

// assessConfig assesses a change other than a deploy, and adds its finding.
func (a *analysis) assessConfig(n *node, c evidence.Change) Change {
	assessment, coincides := a.assessTiming(n, c)
	if coincides && !n.corroborates(c) {
		n.coincident = true
		return Change{c, false, assessment + " No other evidence connects them with this change."}
	}

	assessed := Change{c, coincides, assessment}
	if coincides {
		a.addFinding(n, n.coincidence(newConfig, assessed))
	}
	return assessed
}

// coincidence returns the observation of a change that only timing connects with the symptoms of n.
// Unless n has a local symptom, it determines the type but is no evidence for n.
func (n *node) coincidence(kind symptom.Kind, c Change) symptom.Observation {
	o := derived(n, kind, "%s", c.Assessment)
	o.Strength, o.Onset = timingStrength, c.Time
	if !slices.ContainsFunc(n.present(), func(f *finding) bool { return f.local() && f.Score > 0 && f.definition.Weight > 0 }) {
		o.Score = 0
	}
	return o
}

// assessTiming reports whether the symptoms of n began with a change.
func (a *analysis) assessTiming(n *node, c evidence.Change) (assessment string, coincides bool) {
	if len(n.present()) == 0 && a.isLocated {
		return "The harm does not arise in " + n.name() + ".", false
	}
	if len(n.present()) == 0 {
		return n.name() + " has no symptoms.", false
	}

	onset, resolution := a.onset(n)
	delay := onset.Sub(c.Time).Round(time.Second)
	allowed := changeDelay + resolution
	if delay < -allowed {
		return fmt.Sprintf("The symptoms of %s began %s before this change.", n.name(), -delay), false
	}

	subject := "a " + string(c.Kind) + " event"
	switch c.Kind {
	case evidence.Config, evidence.Flag:
	case evidence.Deploy:
		subject = "the deploy of version " + cmp.Or(c.Version, "unknown")
		allowed += n.startupTime(c, max(changeDelay, rolloutSamples*resolution))
	default:
		if delay <= allowed && !n.has(newConfig) {
			return "No change of code or configuration is known for this event.", false
		}

		subject = "this event"
	}
	if delay > min(allowed, ChangeLookback) {
		return fmt.Sprintf("%s had no symptoms for %s after this change.", n.name(), delay), false
	}
	return fmt.Sprintf("The symptoms of %s began within %s of %s.", n.name(), max(delay.Abs(), resolution, time.Second), subject), true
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

// reportChanges returns the changes, assessed for a cause that may be nil.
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
	return changes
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
