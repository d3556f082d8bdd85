package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// minHeartbeatGap is the time after which a missing heartbeat is a state. The states of pg_up and
// redis_up take as long.
const minHeartbeatGap = time.Minute

// exporter holds the series of one scrape target.
type exporter struct {
	up *evidence.Series
	// subject has the series that describe the monitored system, and heartbeats is a subset of it.
	subject, heartbeats []*evidence.Series
	// reportsConnection is true if a metric such as pg_up shows whether the subject is reachable.
	reportsConnection bool
}

// inExporters returns the periods in which an exporter was scraped but had lost its subject: its
// heartbeat metrics were stale, and its other metrics of the subject were stale or kept their values.
func inExporters(s *evidence.Snapshot) (periods []Period) {
	type target struct{ entity, instance string }
	exporters := map[target]*exporter{}
	var ordered []*exporter

	for i := range s.Series {
		metric := &s.Series[i]
		if metric.Signal != "" || len(metric.Times) == 0 {
			continue
		}
		if metric.Name != "up" && metric.MetricMeaning().Exporter == "" {
			continue
		}

		key := target{metric.Entity, metric.Instance}
		if exporters[key] == nil {
			exporters[key] = &exporter{}
			ordered = append(ordered, exporters[key])
		}
		exporters[key].add(metric)
	}

	for _, e := range ordered {
		if e.up != nil && len(e.heartbeats) > 0 && !e.reportsConnection {
			periods = append(periods, e.periods(min(s.Range.End, max(s.Complete, s.Range.Start)))...)
		}
	}
	return periods
}

func (e *exporter) add(metric *evidence.Series) {
	if metric.Name == "up" {
		e.up = metric
		return
	}

	meaning := metric.MetricMeaning()
	e.subject = append(e.subject, metric)
	if meaning.Heartbeat {
		e.heartbeats = append(e.heartbeats, metric)
	}
	if slices.ContainsFunc(meaning.States, isUnreachable) {
		e.reportsConnection = true
	}
}

func isUnreachable(s *semantics.State) bool { return fact.Symptom(s.Symptom) == fact.Unreachable }

// periods returns the periods without a subject. end is the time up to which the data is complete.
func (e *exporter) periods(end evidence.Time) (periods []Period) {
	var beats []evidence.Time
	for _, s := range e.heartbeats {
		beats = evidence.Union(beats, s.Times)
	}

	// The points of one scrape may have slightly different times.
	interval := baseline.Interval(e.up.Times)
	var stale []evidence.Time
	for i, at := range e.up.Times {
		n, _ := slices.BinarySearch(beats, at.Add(interval/2))
		if n > 0 && at.Sub(beats[n-1]) > interval/2 && e.up.Values[i] == 1 {
			stale = append(stale, at)
		}
	}

	interrupted := func(previous, next evidence.Time) bool {
		from, to := e.up.Bounds(evidence.Range{Start: previous, End: next})
		return to-from > 1
	}
	last := e.up.Times[len(e.up.Times)-1]
	for _, r := range runs(stale, minHeartbeatGap, interrupted) {
		// A subject that shows activity is reachable. Its exporter or scrape was configured differently.
		if slices.ContainsFunc(e.subject, func(s *evidence.Series) bool { return changesIn(s, r) }) {
			continue
		}

		p := Period{Range: r, Ongoing: r.End == last && end.Sub(last) <= missedExports*interval}
		p.Fact = fact.Fact{
			Symptom: fact.Unreachable, Entity: e.up.Entity, Series: e.heartbeats[0],
			Text: fmt.Sprintf("Scrapes of the exporter succeed, but %s is stale.", e.heartbeats[0].Name),
		}
		if e.up.Instance != "" {
			p.Replica = e.up.Instance
		}

		periods = append(periods, p)
	}
	return periods
}

// changesIn reports whether a metric changes after its first point in r, which may cover earlier time.
func changesIn(s *evidence.Series, r evidence.Range) bool {
	from, to := s.Bounds(r)
	for i := from + 1; i < to; i++ {
		if s.Rate && s.Values[i] != 0 {
			return true
		}
		if !s.Rate && s.Values[i] != s.Values[i-1] {
			return true
		}
	}
	return false
}
