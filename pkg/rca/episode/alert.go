package episode

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/meter"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// metricAlert is an alert with the request metric that has raised it.
type metricAlert struct {
	*detect.Alert
	metric *meter.Metric
}

// inAlerts returns an episode for each harmed operation in the alerts of request metrics.
func inAlerts(s *evidence.Snapshot, state *detect.State) (episodes []Episode) {
	var alerts []metricAlert

	entities := map[string]bool{}
	for _, a := range state.Alerts {
		if m := state.Meter.Metrics[a.Metric]; m != nil {
			alerts = append(alerts, metricAlert{a, m})
			entities[m.Entity] = true
		}
	}

	if len(alerts) == 0 {
		return nil
	}

	entries := meter.Entries(s, entities)

	for _, a := range alerts {
		harms := a.measure(state, entries)

		// The last harm of an open alert may precede the snapshot.
		if len(harms) == 0 && a.Status != detect.Resolved && !slices.Contains(s.Omitted, a.metric.Entity) {
			harms = append(harms, harm.Unmeasured(a.Kind, a.Owner, a.Range.Start))
		}

		for _, h := range harms {
			e := detected(s, a.metric, a.Kind, a.Range)
			e.Ongoing = a.Status != detect.Resolved
			e.Step = max(a.Step, Resolution)
			e.Significance += float64(a.Severity)
			e.Shows = h
			e.Alert = a.Alert
			e.Severity = a.Severity

			switch {
			case a.Kind == harm.Slow:
				e.Evidence = a.isBackground(state)
			case a.isHidden(state, alerts):
				e.Shows = degraded(h)
				e.Severity = harm.Info
			}

			episodes = append(episodes, e)
		}
	}
	return episodes
}

// measure returns the harm of a in each of its operations.
func (a metricAlert) measure(state *detect.State, entries []meter.Entry) (harms []harm.Harm) {
	metric := &harm.Metric{Counted: true, Unit: "s", Outgoing: a.metric.Client && a.metric.Peer == ""}

	for i := range entries {
		e := &entries[i].Entry
		if !a.Covers(profile.OperationOf(e)) {
			continue
		}

		h := harm.Harm{Entry: e, Kind: a.Kind, Metric: metric, Normal: state.NormalBefore(a.Alert, e), Ongoing: a.Status != detect.Resolved}
		if h = h.In(h.WindowOf(a.Range, nil)); h.Size() > 0 {
			harms = append(harms, h)
		}
	}
	return harms
}

// inDailyRuns returns the usual episodes of request metrics in the range of s.
func inDailyRuns(s *evidence.Snapshot, state *detect.State) (episodes []Episode) {
	for _, run := range state.DailyRuns(s.Range) {
		if m := state.Meter.Metrics[run.Metric]; m != nil {
			e := detected(s, m, run.Kind, run.Range)
			e.Usual = true
			e.Evidence = true
			episodes = append(episodes, e)
		}
	}
	return episodes
}

// detected returns the episode of a test that has fired. It is significant enough for an incident even while another
// is open.
func detected(s *evidence.Snapshot, m *meter.Metric, kind harm.Kind, r evidence.Range) Episode {
	e := symptom.Episode{Kind: kind.Symptom(), Entity: m.Entity, Peer: m.Peer, Range: r, Significance: 2 * baseline.Threshold(len(s.Series))}

	switch {
	case m.Client && kind == harm.Slow:
		e.Kind = symptom.CallLatency
	case m.Client:
		e.Kind = symptom.CallErrors
	}
	return Episode{Episode: e, Step: Resolution}
}

// isBackground reports whether a concerns the calls of an entity whose own requests would show any harm from them.
func (a metricAlert) isBackground(state *detect.State) bool {
	return a.metric.Client && state.Meter.Measures(a.metric.Entity, a.Kind, state.Time)
}

// isHidden reports whether the failures of a are those of calls, and no caller has failed requests of its own at that
// time. Retries or fallbacks then hide them.
func (a metricAlert) isHidden(state *detect.State, all []metricAlert) bool {
	isConcurrent := func(other metricAlert) bool {
		return other.Kind == a.Kind && other.Chronic == a.Chronic && other.Range.Overlaps(a.Range)
	}

	var callers []string

	for _, calls := range all {
		isSameRequests := calls.Alert == a.Alert || calls.metric.Peer == a.Owner
		if !calls.metric.Client || !isSameRequests || !isConcurrent(calls) {
			continue
		}

		if !calls.isBackground(state) || calls.Severity > harm.Info {
			return false
		}

		callers = append(callers, calls.metric.Entity)
	}

	for _, served := range all {
		if !served.metric.Client && isConcurrent(served) && slices.Contains(callers, served.metric.Entity) {
			return false
		}
	}
	return len(callers) > 0
}

// degraded returns failures as a harm that users do not see.
func degraded(h harm.Harm) harm.Harm {
	h.Kind = harm.Degraded

	for i := range h.Entry.Charges {
		c := &h.Entry.Charges[i]
		c.Degraded = c.Failed
	}
	return h
}
