package rank

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// compareTraces compares the traces in r that passed through suspected instances of an entity with
// those that passed only through their peers. It judges the requests of the callers, so it also shows
// wrong results that the entity returns without an error. It returns one result for errors and one for
// latency.
func compareTraces(s *evidence.Snapshot, entity string, c series.Cohorts, r evidence.Range) []series.Difference {
	var failures, durations []baseline.Sample
	for i := range s.Traces {
		t := &s.Traces[i]
		if !r.Contains(t.Start) {
			continue
		}

		p, ok := passageOf(t, entity, c)
		if !ok {
			continue
		}
		// A request with more calls is more likely to meet a suspect, and a caller may keep its
		// connections to one instance. Such requests are compared among themselves.
		request := t.Spans[callingRequest(t, p.entry)]
		sample := baseline.Sample{Time: t.Start, Weight: 1, Suspect: p.suspect, Stratum: fmt.Sprint(request.Name, p.calls)}
		if request.Entity != entity {
			sample.Stratum += request.Instance
		}
		if failedAbove(t, p.entry) || logsFailure(s, t, entity, request.Entity) {
			sample.Value = 1
		}

		failures = append(failures, sample)
		if !p.warming && request.Marks == 0 {
			sample.Value = request.Duration.Seconds()
			durations = append(durations, sample)
		}
	}

	errors := baseline.PeerTest{Effect: baseline.ErrorEffect(), Events: true}.ComparePeers(failures)
	latency := baseline.PeerTest{Effect: baseline.LatencyEffect()}.ComparePeers(durations)
	duration := func(seconds float64) time.Duration {
		return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
	}
	return []series.Difference{
		{Contrast: errors, Kind: symptom.Errors, Statement: fmt.Sprintf(
			"%.0f%% of the sampled requests that passed through them failed or logged an error, compared with %.0f%%.", 100*errors.Suspects, 100*errors.Peers)},
		{Contrast: latency, Kind: symptom.Latency, Statement: fmt.Sprintf(
			"The sampled requests that passed through them took %s, compared with %s.", duration(latency.Suspects), duration(latency.Peers))},
	}
}

// passage describes the calls of a trace to an entity.
type passage struct {
	// entry is the index of the first span of the entity, and calls the number of its requests.
	entry, calls int
	// suspect is true if a suspect served any of them, and warming if it had just started.
	suspect, warming bool
}

// passageOf returns false unless only instances of the cohorts served the trace.
func passageOf(t *evidence.Trace, entity string, c series.Cohorts) (p passage, ok bool) {
	for i, span := range t.Spans {
		if span.Entity != entity || span.Parent >= 0 && t.Spans[span.Parent].Entity == entity {
			continue
		}

		since, suspect := c.Suspects[span.Instance]
		if !suspect && !c.Peers[span.Instance] || t.Start < since {
			return p, false
		}
		if p.calls == 0 {
			p.entry = i
		}
		p.calls++
		p.suspect = p.suspect || suspect
		p.warming = p.warming || t.Start.Sub(since) < baseline.WarmUp
	}
	return p, p.calls > 0
}

// callingRequest returns the request of the caller that led to a span, or the span if it is a root.
func callingRequest(t *evidence.Trace, span int) int {
	caller := t.Spans[span].Parent
	for i := caller; i >= 0 && t.Spans[i].Entity == t.Spans[caller].Entity; i = t.Spans[i].Parent {
		span = i
	}
	return span
}

// failedAbove reports whether a span or one of its ancestors failed.
func failedAbove(t *evidence.Trace, span int) bool {
	for span >= 0 && !t.Spans[span].Failed {
		span = t.Spans[span].Parent
	}
	return span >= 0
}

// logsFailure reports whether one of the entities logged a failure in a trace.
func logsFailure(s *evidence.Snapshot, t *evidence.Trace, entities ...string) bool {
	return slices.ContainsFunc(t.Logs, func(l evidence.Log) bool {
		template := &s.Templates[l.Template]
		return slices.Contains(entities, template.Entity) && flow.IsFailure(template)
	})
}
