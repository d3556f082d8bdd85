package baseline

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// IsRunning reports whether a process of an entity ran in r. Spans, logs and the metrics of its runtime show that. Other
// metrics may come from an observer.
func (s *Senders) IsRunning(entity string, r evidence.Range) bool {
	return r.Duration() > 0 && (s.Sends(entity, r, evidence.Spans, evidence.Logs) || s.IsStillRunning(entity, r.End, r))
}

// IsStillRunning is like IsRunning, but only for a process that has reported the metrics of its runtime since a time. A
// process that exits at once also writes logs.
func (s *Senders) IsStillRunning(entity string, since evidence.Time, r evidence.Range) bool {
	if r.Duration() <= 0 {
		return false
	}

	return slices.ContainsFunc(s.runtimes[entity], func(metric *evidence.Series) bool {
		return metric.Times[0] <= since && len(r.Select(metric.Times)) > 0
	})
}

// Outage returns the gap in which the process of an entity was not running, if that began with r. Its spans and
// its metrics have then stopped. Logs do not count, because a process that exits at once still writes them.
func (s *Senders) Outage(entity string, r evidence.Range) (Gap, bool) {
	metrics := s.Activity(Sender{Entity: entity}, evidence.Metrics)
	lead := metrics.Step + Propagation

	silent := s.Activity(Sender{Entity: entity}, evidence.Metrics, evidence.Spans).Longest(r, lead)
	if silent.Start.Sub(r.Start).Abs() > lead {
		return Gap{}, false
	}

	g, ok := metrics.Compare(silent, silent.Start)
	return g, ok && g.IsSuspect() && g.Length >= MinSilence
}
