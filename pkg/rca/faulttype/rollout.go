package faulttype

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// A symptom continues if minRemainingShare of its deviation remains for minRemainingPoints. A single
// point may be an outlier.
const minRemainingShare, minRemainingPoints = 0.2, 2

// Rollout is the deploy of one version. Its suspects are the new instances, and its peers the old ones.
type Rollout struct {
	// Change is the first change. Telemetry shows one for each instance.
	result.Change
	series.Cohorts
	// Outcome is the result of comparing the cohorts.
	Outcome baseline.Outcome
}

func (g *Graph) newRollout(n *Node, c evidence.Change) *Rollout {
	r := &Rollout{Change: result.Change{Change: c}, Cohorts: series.Cohorts{Suspects: map[string]evidence.Time{}, Peers: map[string]bool{}}}
	// The instances of a reported version that telemetry does not show are those that started with it.
	started := evidence.Range{Start: c.Time.Add(-ChangeDelay), End: c.Time.Add(baseline.MaxRollout)}
	unlabeled := len(n.instancesOf(c.Version)) == 0 && c.Instance == ""
	for _, i := range n.Instances {
		if c.Version != "" && i.Version == c.Version || unlabeled && started.Contains(i.Seen.Start) {
			r.Suspects[i.ID] = max(i.Seen.Start, c.Time)
		} else if i.Seen.Start < c.Time {
			r.Peers[i.ID] = true
		}
	}

	for _, o := range g.Snapshot.Changes {
		isLaterDeploy := o.Kind == evidence.Deploy && o.Entity == c.Entity && o.Time > c.Time
		precedesFault := o.Time.Sub(g.Window.Fault.Start) <= baseline.Resolution

		switch {
		case o.Instance == "":
		case r.Includes(o):
			r.Suspects[o.Instance] = o.Time // an instance can be upgraded in place
			delete(r.Peers, o.Instance)
		case isLaterDeploy && precedesFault:
			delete(r.Suspects, o.Instance) // it ran another version during the fault
		}
	}
	return r
}

// Includes reports whether c belongs to r, which may be nil.
func (r *Rollout) Includes(c evidence.Change) bool {
	if r == nil || c.Kind != evidence.Deploy || c.Entity != r.Entity {
		return false
	}

	_, started := r.Suspects[c.Instance]
	return c.Version == r.Version && c.Version != "" || started && r.Instance == "" && c.Time.Sub(r.Time) < baseline.MaxRollout
}

// assessRollout assesses r and adds its finding. first is the earlier rollout with which the fault of n
// began, or nil.
func (g *Graph) assessRollout(n *Node, r, first *Rollout) {
	if first != nil && r.Version != "" && r.Version == first.Previous {
		r.Assessment = "This change reverts a deploy after the symptoms began."
		return
	}

	version := cmp.Or(r.Version, "unknown")
	d := g.compareVersions(n, r)
	r.Outcome = d.Outcome

	var host string
	if g.ContendedHost != nil {
		host = g.ContendedHost(n, r)
	}

	switch {
	case g.hasWarmedUp(n, r):
		r.Assessment = fmt.Sprintf("%s was slow only while version %s warmed up. The same instances then had their usual latency.", n.Name(), version)
	case host != "":
		r.Assessment = fmt.Sprintf("Version %s of %s runs on %s, which is short of CPU. Another service there is slow too.", version, n.Name(), host)
		n.host = host
		g.AddFinding(n, Derived(n, OneNode, "%s", r.Assessment))
	case d.Outcome == baseline.Worse:
		r.Implicated = true
		r.Assessment = fmt.Sprintf("The instances of %s with version %s were worse than the older ones at the same time. %s", n.Name(), version, d.Statement)
	case first != nil && g.continuesAfter(n, r, first.Previous):
		r.Implicated = true
		r.Assessment = fmt.Sprintf("The symptoms of %s began with version %s and continued on version %s.", n.Name(), first.Version, version)
	case first != nil:
		// Timing shows nothing, because an attempted fix also coincides with the symptoms.
		r.Assessment = fmt.Sprintf("The symptoms of %s began with version %s, and no data shows them on version %s.", n.Name(), first.Version, version)
	case d.Outcome == baseline.Alike:
		r.Assessment = fmt.Sprintf("The instances of %s that ran at the same time do not implicate version %s. %s", n.Name(), version, d.Statement)
	default:
		r.Assessment, r.Implicated = g.assessTiming(n, r.Change.Change)
	}
	if r.Implicated {
		o := n.coincidence(NewVersion, r.Change)
		if d.Outcome == baseline.Worse {
			o = Derived(n, NewVersion, "%s", r.Assessment)
			o.Onset = max(r.Time, g.Window.Fault.Start)

			for _, caller := range n.Callers {
				// Only the caller shows the wrong results of n.
				caller.Victim = caller.Victim || !n.Has(ImpactKinds...)
			}
		}

		n.Findings = slices.DeleteFunc(n.Findings, func(f *Finding) bool { return f.Kind == NewVersion })
		n.version = r.Version
		g.AddFinding(n, o)
	}
}

// compareVersions compares the new instances of a rollout with the old ones.
func (g *Graph) compareVersions(n *Node, r *Rollout) series.Difference {
	d, confined := g.compareCohorts(n, r.Cohorts), n.Find(someInstances)
	if confined == nil || len(r.Suspects) == 0 || n.Has(symptom.Silence) {
		return d
	}

	isOld := func(id string) bool { return r.Suspects[id] == 0 }
	onlyNew := !slices.ContainsFunc(confined.Instances, isOld)
	unaffected := series.Cohorts{Suspects: map[string]evidence.Time{}, Peers: r.Peers}
	for _, i := range n.Instances {
		if !isOld(i.ID) && !slices.Contains(confined.Instances, i.ID) && i.Seen.Overlaps(g.Window.Fault) {
			unaffected.Suspects[i.ID] = r.Suspects[i.ID]
		}
	}

	switch {
	case !onlyNew && d.Outcome != baseline.Worse, onlyNew && g.compareCohorts(n, unaffected).Outcome == baseline.Alike:
		// The fault is in some instances, whatever their version.
		d.Outcome, d.Statement = baseline.Alike, confined.Statement
	case onlyNew && d.Outcome != baseline.Worse && len(unaffected.Suspects) == 0:
		// The symptom is one that compareCohorts does not measure, such as a changed code path.
		d.Outcome, d.Statement = baseline.Worse, confined.Statement
	}
	return d
}

// compareCohorts returns the most conclusive difference in a symptom of n or of its callers.
func (g *Graph) compareCohorts(n *Node, c series.Cohorts) (best series.Difference) {
	callerHas := func(kinds ...symptom.Kind) bool {
		return slices.ContainsFunc(n.Callers, func(caller *Node) bool { return caller.Has(kinds...) })
	}
	if len(c.Suspects) == 0 || len(c.Peers) == 0 || len(n.Present()) == 0 && !callerHas(ImpactKinds...) && !callerHas(symptom.ErrorLogs) {
		return best
	}

	own, traced := series.CompareCohorts(g.Snapshot, n.ID, c, g.Window.Fault), g.compareCalls(n, c)
	for _, d := range slices.Concat(own, traced) {
		harmsCaller := d.Outcome == baseline.Worse && slices.Contains(traced, d) && callerHas(family(d.Kind)...)
		if d.Outcome > best.Outcome && (harmsCaller || n.Has(family(d.Kind)...)) {
			best = d
		}
	}
	// Instances that crash or hang do not measure the requests that they lose.
	if best.Outcome == baseline.Alike && (n.Has(symptom.Silence, symptom.Unanswered) || n.BadState() != nil) {
		best.Outcome = baseline.Undecided
	}
	return best
}

// continuesAfter reports whether the main symptom of n continued from the end of a rollout to the next
// deploy. Instances of the healthy version may still have run, as they do beside a canary.
func (g *Graph) continuesAfter(n *Node, r *Rollout, healthy string) bool {
	// A dependency cannot cause a local symptom, so that is preferred.
	measured := slices.DeleteFunc(n.Present(), func(f *Finding) bool { return f.Series == nil || f.Entity != n.ID })
	mayBeRollback := len(r.Suspects) == 0 && (healthy == "" || r.Version == "")
	if len(measured) == 0 || mayBeRollback {
		return false
	}

	main := measured[max(0, slices.IndexFunc(measured, (*Finding).Local))]
	after := evidence.Range{Start: max(r.Time, g.Window.Fault.Start), End: g.Window.Fault.End}
	for _, c := range g.Snapshot.Changes {
		if r.Includes(c) && c.Time < after.End {
			after.Start = max(after.Start, c.Time)
		} else if c.Kind == evidence.Deploy && c.Entity == n.ID && c.Time > r.Time {
			after.End = min(after.End, c.Time)
		}
	}

	// Without instances, only its deadline shows that a rollout has ended.
	if len(r.Suspects) == 0 {
		after.Start = max(after.Start, r.Time.Add(baseline.MaxRollout))
	}

	for _, i := range n.Instances {
		if r.Peers[i.ID] && i.Version != healthy {
			after.Start = max(after.Start, i.Seen.End)
		}
	}
	// The first point may include requests to the previous version.
	step := max(Interval(main.Series), time.Second)
	after.Start = after.Start.Add(step)
	if after.Duration() < minRemainingPoints*step {
		return false
	}

	own := *g.Snapshot
	own.Series = slices.DeleteFunc(slices.Clone(own.Series), func(s evidence.Series) bool { return s.Entity != n.ID })
	prepared := series.Prepare(&own)
	w := symptom.Window{Fault: after, Baseline: g.Window.Baseline}

	for _, o := range series.Observe(&own, prepared, w) {
		isPresent := o.Kind == main.Kind && o.Peer == main.Peer && o.Strength >= PresentStrength
		if isPresent && (o.During-o.Before)/(main.During-main.Before) >= minRemainingShare {
			return true
		}
	}
	return false
}

// HasWorseVersion reports whether a comparison of instances, not only timing, implicates a version of n.
func (n *Node) HasWorseVersion() bool { return n.Find(NewVersion).Probability() == 1 }
