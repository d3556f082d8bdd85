package recovery

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
)

// silences returns, for each source, the time by which the telemetry of an entity is overdue. It has
// points only while some entity sends that source.
func (c *checker) silences(entity string) (all []*measure) {
	for _, source := range []evidence.Source{evidence.Spans, evidence.Metrics, evidence.Logs} {
		own, grid := c.Snapshot.Windows(entity, source), c.Snapshot.Windows("", source)
		m := &measure{step: stepOf(&evidence.Series{Source: source, Times: grid})}
		m.Effect = baseline.Effect{Factor: baseline.LatencyFactor, Increase: eventtime.Step.Seconds()}
		m.Series = evidence.Series{Entity: entity, Source: source, Name: "time without " + string(source), Unit: "s"}
		usual := baseline.Interval(own)
		for _, t := range grid {
			if next, _ := slices.BinarySearch(own, t+1); next > 0 {
				m.points = append(m.points, point{t, max(0, t.Sub(own[next-1])-usual).Seconds(), 1})
			}
		}

		all = append(all, m)
	}
	return all
}

// errorLogs returns the rate of each error template of an entity, and their sum.
func (c *checker) errorLogs(entity string) (all []*measure) {
	isError := map[string]bool{}
	for i := range c.Snapshot.Templates {
		t := &c.Snapshot.Templates[i]
		isError[t.ID] = t.Entity == entity && flow.IsFailure(t)
	}
	var rates []*evidence.Series
	grid := c.logWindows(entity)
	for i := range c.Snapshot.Series {
		if s := &c.Snapshot.Series[i]; s.Signal == evidence.LogRecords && s.Entity == entity && isError[s.Name] {
			rates = append(rates, s)
			all = append(all, logRate(entity, grid, s))
		}
	}
	// The sum is first, so that it wins a tie and a different error is not a recovery.
	return slices.Insert(all, 0, logRate(entity, grid, rates...))
}

// logWindows returns the windows in which an error of an entity would have been logged. It uses the
// narrowest telemetry that was regular before the fault.
func (c *checker) logWindows(entity string) []evidence.Time {
	const maxInterval = 15 * time.Second
	for _, times := range [][]evidence.Time{c.Snapshot.Windows(entity, evidence.Logs), c.Snapshot.Windows(entity, "")} {
		if n, _ := slices.BinarySearch(times, c.Window.Fault.Start); n > baseline.MinPoints && baseline.Interval(times[:n]) <= maxInterval {
			return times
		}
	}
	return c.Snapshot.Windows("", "")
}

func logRate(entity string, grid []evidence.Time, rates ...*evidence.Series) *measure {
	m := &measure{step: eventtime.Step, counted: true}
	m.Series = evidence.Series{Entity: entity, Source: evidence.Logs, Name: "error logs", Unit: "1/s"}
	m.Class = semantics.Errors
	m.add(episode.LogTrack(grid, rates))
	return m
}
