package fallback

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// assess returns the incident of the harms of g.
func (f *Finder) assess(g *group, w symptom.Window) incident.Incident {
	all := g.harms(w)

	var entries, inner []harm.Harm
	for _, h := range all {
		if h.IsMeasured() && f.hasHarmedCaller(h.Entry.Entity, all) {
			inner = append(inner, h)
		} else {
			entries = append(entries, h)
		}
	}

	// In a cycle of calls, each entity has a harmed caller.
	if len(entries) == 0 {
		entries = inner
	}

	found := incident.Of(distinct(entries))
	for _, h := range entries {
		found.AddOperation(h, g.severityOf(h))
	}

	// A proxy has one operation for all routes, so harm that reaches it is also graded where it has a route.
	for _, h := range inner {
		reachesEntry := h.Kind == harm.Slow || h.IsCounted() && 2*found.Impact.Failed >= h.Harmed
		if reachesEntry {
			entries = append(entries, h)
		} else if g.hasAlert() { // its alert grades the incident although no entry accounts for it
			found.AddOperation(h, g.severityOf(h))
		}
	}

	found.Severity = incident.SeverityOf(entries)
	if g.hasAlert() {
		g.applyAlerts(&found)
	}

	found.Window = w
	found.Ongoing = g.ongoing
	found.Episodes = g.symptoms()

	for _, e := range g.episodes {
		found.Impact.Add(e.Entity, location(e))
		found.Adopted = found.Adopted || e.Adopted && !g.ongoing && !g.hasAlert()
	}
	return found
}

// severityOf returns the severity of one of the harms of g.
func (g *group) severityOf(h harm.Harm) (severity harm.Severity) {
	if !g.hasAlert() {
		return h.Severity()
	}

	for _, e := range g.episodes {
		switch {
		case e.Shows.Entry != h.Entry, e.Shows.Kind != h.Kind:
		case isAlert(e):
			severity = max(severity, min(e.Severity, e.Alert.SeverityOf(h)))
		case isStoppedWork(e):
			severity = max(severity, e.Shows.Severity())
		}
	}
	return severity
}

// applyAlerts sets the properties of an incident that the alerts of g decide.
func (g *group) applyAlerts(found *incident.Incident) {
	severity := harm.Info
	found.Chronic = true

	for _, e := range g.episodes {
		switch {
		case isAlert(e):
			severity = max(severity, e.Severity)
			found.Chronic = found.Chronic && e.Alert.Chronic
			found.Adopted = found.Adopted || e.Alert.Adopted && !g.ongoing

			if e.Alert.Pause > 0 {
				found.Returned = max(found.Returned, e.Alert.Burst)
			}
		case isStoppedWork(e):
			severity = max(severity, e.Shows.Severity())
		}
	}

	found.Severity = incident.Severity(severity.String())
}

// harms returns each harm that the episodes of g show, measured over its part of w, and the worst first.
func (g *group) harms(w symptom.Window) (harms []harm.Harm) {
	for _, e := range g.episodes.filter(isHarm) {
		i := slices.IndexFunc(harms, func(h harm.Harm) bool { return h.Entry == e.Shows.Entry && h.Kind == e.Shows.Kind })
		if i < 0 {
			harms = append(harms, e.Shows)
			continue
		}

		r := &harms[i].Window.Fault
		r.Start = min(r.Start, e.Range.Start)
		r.End = max(r.End, e.Range.End)
	}

	for i, h := range harms {
		own := h.Window
		own.Fault.Start = max(own.Fault.Start, w.Fault.Start)
		own.Fault.End = min(own.Fault.End, w.Fault.End)

		// A coarse series may have no point within the period that finer ones give.
		if within := h.In(own); within.Harmed > 0 || !h.IsMeasured() {
			harms[i] = within
		}
	}

	slices.SortStableFunc(harms, harm.WorstFirst)
	return harms
}

// hasHarmedCaller reports whether a synchronous caller of an entity has measured harm. Of two entities that
// call each other, the one with the lower ID is the caller.
func (f *Finder) hasHarmedCaller(entity string, harms []harm.Harm) bool {
	for _, e := range f.Snapshot.Edges {
		isCallee := f.calls[call{entity, e.Caller}] && entity < e.Caller
		if e.Async || e.Callee != entity || e.Caller == entity || isCallee {
			continue
		}

		for _, h := range harms {
			if h.Entry.Entity == e.Caller && h.IsMeasured() {
				return true
			}
		}
	}
	return false
}

// distinct omits the harms whose requests a more precise one counts too. It keeps the order of the others.
func distinct(harms []harm.Harm) (kept []harm.Harm) {
	var counted []harm.Harm
	for _, h := range slices.SortedStableFunc(slices.Values(harms), byPrecision) {
		if !slices.ContainsFunc(counted, func(other harm.Harm) bool { return haveSameRequests(other, h) }) {
			counted = append(counted, h)
		}
	}

	for _, h := range harms {
		if slices.ContainsFunc(counted, func(other harm.Harm) bool { return other.Entry == h.Entry && other.Kind == h.Kind }) {
			kept = append(kept, h)
		}
	}
	return kept
}

// byPrecision puts counts before shares, longer names of operations before shorter ones, and means before quantiles.
func byPrecision(a, b harm.Harm) int {
	if c := cmp.Compare(precision(b), precision(a)); c != 0 || a.Metric == nil || b.Metric == nil {
		return c
	}
	if c := cmp.Compare(len(b.Entry.Operation), len(a.Entry.Operation)); c != 0 {
		return c
	}
	return cmp.Compare(a.Metric.Quantile, b.Metric.Quantile)
}

func precision(h harm.Harm) int {
	switch {
	case h.IsCounted():
		return 2
	case h.IsMeasured():
		return 1
	}
	return 0
}

// haveSameRequests reports whether the operation of a includes that of b, or is a part of it. The route /pay
// of a metric has the same requests as the span name "POST /pay".
func haveSameRequests(a, b harm.Harm) bool {
	if a.Entry.Entity != b.Entry.Entity || a.Kind != b.Kind {
		return false
	}

	x, y := a.Entry.Operation, b.Entry.Operation
	return x == y || x == "" || y == "" || strings.HasSuffix(x, " "+y)
}
