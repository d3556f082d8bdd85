package faulttype

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// The values of the column that versionColumn returns.
const newInstances, oldInstances = "new", "old"

// compareCalls compares the sampled calls to the new instances of n with those to the old ones. It returns one result for
// the failures of the requests that made the calls, and one for delays.
func (g *Graph) compareCalls(n *Node, c series.Cohorts) []series.Difference {
	rows, column := g.calls.To(n.ID), versionColumn(n.ID, c)

	isWarm := func(r *call.Row) bool { return r.Start.Sub(c.Suspects[r.Callee.ID]) >= baseline.WarmUp }

	failures := contrast(call.Compare(call.FirstOfTraces(rows), call.Criteria{Window: g.Window, Harm: call.CallerFailures}), column)
	delays := contrast(call.Compare(rows, call.Criteria{Window: g.Window, Harm: call.Delays, Keep: isWarm}), column)

	const subject = "%.0f%% of the sampled requests that passed through them %s, compared with %.0f%%."

	return []series.Difference{
		{Contrast: failures, Kind: symptom.Errors, Statement: fmt.Sprintf(subject, 100*failures.Suspects, "failed or logged an error", 100*failures.Peers)},
		{Contrast: delays, Kind: symptom.Latency, Statement: fmt.Sprintf(subject, 100*delays.Suspects, "were slow", 100*delays.Peers)},
	}
}

// versionColumn divides the calls to an entity by their trace, because one call to a new instance can harm all of it.
func versionColumn(entity string, c series.Cohorts) call.Column {
	return func(r *call.Row) string {
		isNew := func(s evidence.Span) bool {
			since, isSuspect := c.Suspects[s.Instance]
			return s.Entity == entity && isSuspect && r.Start >= since
		}

		switch {
		case slices.ContainsFunc(r.Trace.Spans, isNew):
			return newInstances
		case c.Peers[r.Callee.ID]:
			return oldInstances
		}
		return ""
	}
}

// contrast returns the shares of harmed calls to new and old instances while both were called.
func contrast(calls *call.Comparison, column call.Column) baseline.Contrast {
	// minHarmed is the number of harmed calls to old instances that clears the new ones.
	const minHarmed = 5

	calls = calls.Overlap(column, newInstances, oldInstances)
	tallies := calls.Count(column)
	suspects, peers := tallies[newInstances], tallies[oldInstances]

	c := baseline.Contrast{Suspects: suspects.Share(), Peers: peers.Share()}
	split := calls.By(column)

	switch {
	// A faulty caller that keeps its connections to one instance gives the same split.
	case split != nil && slices.Equal(split.Values, []string{newInstances}) && calls.By(call.CallerInstance) == nil:
		c.Outcome = baseline.Worse
	case c.Suspects > baseline.LatencyFactor*c.Peers && suspects.Harmed >= minHarmed:
		c.Outcome = baseline.Undecided
	case peers.Harmed >= minHarmed && suspects.Calls >= minHarmed:
		c.Outcome = baseline.Alike
	}
	return c
}

// hasWarmedUp reports whether n was only slow, and its new instances became normal within their warm-up without
// another change.
func (g *Graph) hasWarmedUp(n *Node, r *Rollout) bool {
	fault := g.Window.Fault
	isOnlySlow := n.Has(SlowKinds...) && !n.Has(FailureKinds...)
	after := evidence.Range{Start: fault.End.Add(baseline.Resolution), End: fault.End.Add(baseline.Recurrence)}

	var starts []evidence.Change

	for _, c := range g.Snapshot.Changes {
		mayBeFix := c.Entity == n.ID && c.Kind != evidence.Event && c.Time > r.Time && c.Time <= after.Start

		if r.Includes(c) {
			starts = append(starts, c)
		} else if mayBeFix {
			return false
		}
	}

	if !isOnlySlow || !baseline.IsWarmUp(fault, starts, []string{n.ID}, baseline.WarmUp) {
		return false
	}

	tally := func(period evidence.Range) call.Tally {
		criteria := call.Criteria{Window: symptom.Window{Fault: period, Baseline: g.Window.Baseline}, Harm: call.FailuresAndDelays}
		return call.Compare(g.calls.To(n.ID), criteria).Count(versionColumn(n.ID, r.Cohorts))[newInstances]
	}

	warm := tally(after)
	split := call.Divide(map[string]call.Tally{"cold": tally(fault), "warm": warm})

	return split != nil && split.Controls == warm
}
