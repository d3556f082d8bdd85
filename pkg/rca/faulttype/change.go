package faulttype

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// ChangeLookback is the age up to which a change is assessed by its timing and reported.
	ChangeLookback = 30 * time.Minute
	// ChangeDelay is the time that a change may need to take effect and to appear in telemetry, in
	// addition to the sampling interval.
	ChangeDelay = 15 * time.Second
	// rolloutSamples is the number of normal samples that clear a deploy whose instances are not known.
	rolloutSamples = 6
	// timingStrength is the probability that a change caused the fault of its entity if only the
	// timing connects them. It is too low for a confirmed verdict.
	timingStrength = 0.75
)

// assessChanges assesses each recent change, and adds a finding for those that it implicates.
func (g *Graph) assessChanges() {
	// latest has the last rollout of each entity, and first the one with which its fault began.
	latest, first := map[*Node]*Rollout{}, map[*Node]*Rollout{}
	for _, c := range g.Snapshot.Changes {
		n, assessed := g.byID[c.Entity], result.Change{Change: c}
		isRecent := g.Window.Fault.Start.Sub(c.Time) < ChangeLookback
		switch {
		case c.Time > g.Window.Fault.End:
			continue
		case n == nil:
			assessed.Assessment = entity.ServiceName(c.Entity) + " has no symptoms."
		case c.Kind == evidence.Deploy:
			if !latest[n].Includes(c) {
				latest[n] = g.newRollout(n, c)
				g.assessRollout(n, latest[n], first[n])
				g.Rollouts = append(g.Rollouts, latest[n])
			}

			assessed.Assessment, assessed.Implicated = latest[n].Assessment, latest[n].Implicated
			if assessed.Implicated && first[n] == nil {
				first[n] = latest[n]
			}
		case isRecent:
			assessed = g.assessConfig(n, c)
		}
		if isRecent || assessed.Implicated {
			g.changes = append(g.changes, assessed)
		}
	}
}

// assessConfig assesses a change other than a deploy, and adds its finding.
func (g *Graph) assessConfig(n *Node, c evidence.Change) result.Change {
	assessment, coincides := g.assessTiming(n, c)
	if coincides && !n.corroborates(c) {
		n.coincident = true
		return result.Change{Change: c, Assessment: assessment + " No other evidence connects them with this change."}
	}

	assessed := result.Change{Change: c, Implicated: coincides, Assessment: assessment}
	if coincides {
		g.AddFinding(n, n.coincidence(NewConfig, assessed))
	}
	return assessed
}

// coincidence returns the observation of a change that only timing connects with the symptoms of n.
// Unless n has a local symptom, it determines the type but is no evidence for n.
func (n *Node) coincidence(kind symptom.Kind, c result.Change) symptom.Observation {
	o := Derived(n, kind, "%s", c.Assessment)
	o.Strength, o.Onset = timingStrength, c.Time
	if !slices.ContainsFunc(n.Present(), func(f *Finding) bool { return f.Local() && f.Score > 0 && f.Definition.Weight > 0 }) {
		o.Score = 0
	}
	return o
}

// assessTiming reports whether the symptoms of n began with a change.
func (g *Graph) assessTiming(n *Node, c evidence.Change) (assessment string, coincides bool) {
	if len(n.Present()) == 0 && g.located != "" {
		return "The harm does not arise in " + n.Name() + ".", false
	}
	if len(n.Present()) == 0 {
		return n.Name() + " has no symptoms.", false
	}

	onset, resolution := g.onset(n)
	delay := onset.Sub(c.Time).Round(time.Second)
	allowed := ChangeDelay + resolution
	if delay < -allowed {
		return fmt.Sprintf("The symptoms of %s began %s before this change.", n.Name(), -delay), false
	}

	subject := "a " + string(c.Kind) + " event"
	switch c.Kind {
	case evidence.Config, evidence.Flag:
	case evidence.Deploy:
		subject = "the deploy of version " + cmp.Or(c.Version, "unknown")
		allowed += n.startupTime(c, max(ChangeDelay, rolloutSamples*resolution))
	default:
		if delay <= allowed && !n.Has(NewConfig) {
			return "No change of code or configuration is known for this event.", false
		}

		subject = "this event"
	}
	if delay > min(allowed, ChangeLookback) {
		return fmt.Sprintf("%s had no symptoms for %s after this change.", n.Name(), delay), false
	}
	return fmt.Sprintf("The symptoms of %s began within %s of %s.", n.Name(), max(delay.Abs(), resolution, time.Second), subject), true
}

// startupTime returns the time from a deploy to the first telemetry of its version, up to limit.
func (n *Node) startupTime(deploy evidence.Change, limit time.Duration) time.Duration {
	startup := limit
	for _, i := range n.instancesOf(deploy.Version) {
		startup = min(startup, max(0, i.Seen.Start.Sub(deploy.Time)))
	}
	return startup
}

func (n *Node) instancesOf(version string) []evidence.Instance {
	return slices.DeleteFunc(slices.Clone(n.Instances), func(i evidence.Instance) bool { return version == "" || i.Version != version })
}

// onset returns the start of the main symptoms of n and the sampling interval of their series. A
// weaker symptom with a shorter interval refines the result, unless it began later.
func (g *Graph) onset(n *Node) (onset evidence.Time, resolution time.Duration) {
	onset = g.Window.Fault.Start
	for _, f := range n.Present() {
		if step := Interval(f.Series); step > 0 && (resolution == 0 || step < resolution && f.Onset.Sub(onset) <= resolution) {
			onset, resolution = cmp.Or(f.Onset, onset), step
		}
	}
	return onset, resolution
}

// Interval returns the median time between the points of s, or 0 if s is nil or has only one.
func Interval(s *evidence.Series) time.Duration {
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

// ReportChanges returns the changes, assessed for a cause that may be nil.
func (g *Graph) ReportChanges(cause *Node) []result.Change {
	changes := slices.Clone(g.changes)
	for i := range changes {
		if c := &changes[i]; c.Implicated && (cause == nil || c.Entity != cause.ID) {
			c.Implicated = false
			if g.byID[c.Entity].Has(symptom.ErrorOrigin, symptom.CriticalPath) {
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
var configurationText = wordmatch.MustCompile(`(?i)(mis)?config|\bflag\b|\bsettings?\b`)

// corroborates reports whether more than timing connects the symptoms of n with a configuration
// change: they are confined to the changed instance, requests take another path without failing, or a
// new error mentions the configuration or the changed setting.
func (n *Node) corroborates(c evidence.Change) bool {
	if n.Has(NewConfig) || slices.Contains(n.instances(), c.Instance) || n.Has(symptom.CodePath) && !n.Has(FailureKinds...) {
		return true
	}

	settings := settingName.FindAllString(c.Description, -1)
	return slices.ContainsFunc(n.Present(), func(f *Finding) bool {
		mentioned := func(name string) bool { return name != n.Name() && wordmatch.ContainsName(f.ErrorText, name) }
		return configurationText.MatchString(f.ErrorText) || slices.ContainsFunc(settings, mentioned)
	})
}
