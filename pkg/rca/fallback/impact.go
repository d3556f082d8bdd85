package fallback

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// uncountedKinds are the symptoms of harm that request metrics do not count.
var uncountedKinds = []symptom.Kind{symptom.Silence, symptom.Lag, symptom.CodePath, symptom.ErrorOrigin}

// isHarm reports whether e shows that requests or jobs fail, are slow or late, or skip work. Error logs
// and resource usage count if requests are not measured. A gross rise of memory or CPU usage may also.
func (f *finder) isHarm(e episode.Episode) bool {
	switch e.Kind {
	case symptom.ErrorLogs:
		return !f.measured[e.Entity]
	case symptom.Memory: // a leak ends in a crash, like a disk that fills up
		return len(f.measured) == 0 || e.Gross && f.measured[e.Entity]
	case symptom.CPU: // gauges of latency are too coarse to show that a starved service does no harm
		return len(f.measured) == 0 || e.Gross && f.measured[e.Entity] && !f.countsRequests(e.Entity, e.Range.Start)
	case symptom.Disk, symptom.Network, symptom.Metric:
		return len(f.measured) == 0
	}
	return true
}

// countsRequests reports whether spans or histograms have measured the latency of an entity for long
// enough to be a baseline at time t.
func (f *finder) countsRequests(entity string, t evidence.Time) bool {
	const minBaseline = 2 * time.Minute
	return slices.ContainsFunc(f.Prepared, func(p series.Prepared) bool {
		return p.Entity == entity && p.Kind == symptom.Latency && len(p.Counts) > 0 && t.Sub(p.Times[0]) >= minBaseline
	})
}

// assess returns the impact of g, and the severity of its worst harm.
func (f *finder) assess(g *group, w symptom.Window) (incident.Impact, incident.Severity) {
	var impact incident.Impact
	severity := harm.Info
	for _, e := range g.episodes {
		impact.Entities = append(impact.Entities, e.Entity, location(e))
		if slices.Contains(uncountedKinds, e.Kind) && f.isSignificant(e) {
			severity = harm.Warning
		}
	}

	slices.Sort(impact.Entities)
	impact.Entities = slices.Compact(impact.Entities)

	var entries, inner []measured
	for _, entity := range impact.Entities {
		if f.isEntry(entity, impact.Entities) {
			entries = append(entries, f.harmsOf(g, entity, w)...)
		} else {
			inner = append(inner, f.harmsOf(g, entity, w)...)
		}
	}

	addCounts(&impact, entries)

	for _, m := range entries {
		severity = max(severity, m.Severity())
	}

	// A proxy has one operation for all routes, so failures that reach it are judged where they have a
	// route. Those that retries or fallbacks hide from users are not critical.
	for _, m := range inner {
		reachesUsers := m.Kind == harm.Failed && m.counted && 2*impact.Failed >= m.Harmed
		if reachesUsers {
			severity = max(severity, m.Severity())
		} else {
			severity = max(severity, min(m.Severity(), harm.Warning))
		}
	}

	if len(entries) > 0 {
		impact.Series = slices.MaxFunc(entries, bySeverity).combined()
	} else if len(inner) > 0 {
		impact.Series = slices.MaxFunc(inner, bySeverity).combined()
	}
	return impact, incident.Severity(severity.String())
}

// addCounts adds the requests of the harms that have counts. An operation can have several harms.
func addCounts(impact *incident.Impact, harms []measured) {
	requests := map[*evidence.Entry]float64{}
	for _, m := range harms {
		if !m.counted {
			continue
		}

		impact.Requests += math.Round(max(0, m.Requests-requests[m.Entry]))
		requests[m.Entry] = max(requests[m.Entry], m.Requests)

		if m.Kind == harm.Slow {
			impact.Slowed += math.Round(m.Harmed)
		} else {
			impact.Failed += math.Round(m.Harmed)
		}
	}
}

// isEntry reports whether an entity has no affected synchronous caller that reports its own requests.
// Of two entities that call each other, the one with the lower ID is the entry.
func (f *finder) isEntry(entity string, affected []string) bool {
	return !slices.ContainsFunc(f.Snapshot.Edges, func(e evidence.Edge) bool {
		return !e.Async && e.Callee == entity && f.serves[e.Caller] && slices.Contains(affected, e.Caller) &&
			e.Caller != entity && (!f.calls[call{entity, e.Caller}] || e.Caller < entity)
	})
}
