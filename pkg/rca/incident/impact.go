package incident

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// The harm to one operation or queue that determines the severity.
const (
	// criticalFailures is the share of failed requests that is critical at once.
	criticalFailures = 0.25
	// After lasting, a smaller share of failures is critical, and so is a share of requests that are
	// delayed by noticeableDelay, in seconds.
	lasting                      = 5 * time.Minute
	lastingFailures, lastingSlow = 0.05, 0.25
	noticeableDelay              = 1
	// A warning needs a share of failed requests, or a factor of the mean latency that outlasts a stall.
	warningFailures, warningSlowdown = 0.02, 2
	maxStall                         = time.Minute
)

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

// severity returns the severity of a harm that has lasted for d.
func (h harm) severity(d time.Duration) Severity {
	failed := h.failed / max(h.requests, math.SmallestNonzeroFloat64)
	doubled := h.slowdown >= warningSlowdown
	verySlow := doubled && h.delay >= noticeableDelay && h.slow >= lastingSlow*h.requests
	switch {
	case failed >= criticalFailures, d >= lasting && (failed >= lastingFailures || verySlow):
		return Critical
	case failed >= warningFailures, doubled && d >= maxStall:
		return Warning
	}
	return Info
}

// assess returns the impact of g, and the severity of its worst entry operation or queue.
func (f *finder) assess(g *group, w symptom.Window) (impact Impact, severity Severity) {
	severity = Info
	for _, e := range g.episodes {
		impact.Entities = append(impact.Entities, e.Entity, location(e))
		// The series of requests do not count these kinds of harm.
		if slices.Contains([]symptom.Kind{symptom.Silence, symptom.Lag, symptom.CodePath, symptom.ErrorOrigin}, e.Kind) && f.isSignificant(e) {
			severity = Warning
		}
	}
	slices.Sort(impact.Entities)
	impact.Entities = slices.Compact(impact.Entities)

	var entries, inner []harm
	for _, entity := range impact.Entities {
		if f.isEntry(entity, impact.Entities) {
			entries = append(entries, f.harmOf(g, entity, w)...)
		} else {
			inner = append(inner, f.harmOf(g, entity, w)...)
		}
	}

	entries = append(entries, f.harmOfQueues(g, w)...)
	for _, h := range entries {
		severity = MaxSeverity(severity, h.severity(w.Fault.Duration()))
		if h.counted {
			impact.Requests += math.Round(h.requests)
			impact.Failed += math.Round(h.failed)
			impact.Slowed += math.Round(h.slow)
		}
	}

	for _, h := range inner {
		// A proxy has one operation for all routes, so failures that reach it are judged where they
		// have a route. Those that retries or fallbacks hide from users are not critical.
		if own := h.severity(min(w.Fault.Duration(), maxStall)); own == Critical && h.counted && 2*impact.Failed >= h.failed {
			severity = Critical
		} else if own != Info {
			severity = MaxSeverity(severity, Warning)
		}
	}

	impact.Series = cmp.Or(worstSeries(entries, w.Fault.Duration()), worstSeries(inner, w.Fault.Duration()))
	return impact, severity
}

// isEntry reports whether an entity has no affected synchronous caller that reports its own requests.
// Of two entities that call each other, the one with the lower ID is the entry.
func (f *finder) isEntry(entity string, affected []string) bool {
	return !slices.ContainsFunc(f.Snapshot.Edges, func(e evidence.Edge) bool {
		return !e.Async && e.Callee == entity && f.serves[e.Caller] && slices.Contains(affected, e.Caller) &&
			e.Caller != entity && (!f.calls[call{entity, e.Caller}] || e.Caller < entity)
	})
}

// String describes the impact in one sentence.
func (i Impact) String() string {
	if i.Summary != "" {
		return i.Summary
	}

	affected := fmt.Sprintf("%d services are affected", len(i.Entities))
	if len(i.Entities) == 1 {
		affected = "1 service is affected"
	}

	switch {
	case i.Failed > 0 && i.Slowed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed and up to %.0f were slow.", affected, i.Failed, i.Requests, i.Slowed)
	case i.Failed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed.", affected, i.Failed, i.Requests)
	case i.Slowed > 0:
		return fmt.Sprintf("%s; up to %.0f of %.0f requests were slow.", affected, i.Slowed, i.Requests)
	}
	return affected + "."
}
