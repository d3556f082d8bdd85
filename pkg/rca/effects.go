package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/meter"
)

// withoutPastEffects omits the alerts of request metrics that follow from a fault before the snapshot. Package fallback
// knows only the faults within the snapshot, and an alert can stay open for much longer in case its harm returns.
func withoutPastEffects(s *evidence.Snapshot, state *detect.State, episodes []episode.Episode) []episode.Episode {
	if len(episodes) == 0 {
		return nil
	}

	graph := incident.NewGraph(s)

	return slices.DeleteFunc(episodes, func(e episode.Episode) bool {
		return e.Alert != nil && isPastEffect(e, state.Alerts, graph, s.Range.Start)
	})
}

// isPastEffect reports whether the alert of e began with a page of the ledger that had ended by a time, and the ledger
// also explains its last harm.
func isPastEffect(e episode.Episode, alerts []*detect.Alert, graph incident.Graph, by evidence.Time) bool {
	var explainsStart, explainsEnd bool

	for _, a := range alerts {
		if a.Metric != "" || a.Chronic || graph.Separates(a.Owner, e.Entity) {
			continue
		}

		beganAt := func(t evidence.Time) bool { return t.Sub(a.Range.Start).Abs() <= baseline.Smoothing }
		hasPaged := a.Severity > harm.Info

		if hasPaged && a.Range.End <= by && beganAt(e.Range.Start) {
			explainsStart = true
		}

		inMetrics := evidence.Range{Start: a.Range.Start, End: a.Range.End.Add(meter.Lookback(e.Step))}
		if inMetrics.Contains(e.Range.End) && (hasPaged || beganAt(e.Alert.Burst)) {
			explainsEnd = true
		}
	}

	return explainsStart && explainsEnd
}
