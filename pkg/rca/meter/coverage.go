package meter

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Coverage tells how much of one window of a request metric is also in spans.
type Coverage uint8

const (
	// Untraced means that the ledger does not charge the entity that serves the requests.
	Untraced Coverage = iota
	// Traced means that the ledger charges that entity, but spans lack most failures of the metric, if it has any.
	Traced
	// FailuresTraced means that the metric has failures, and spans have at least half as many.
	FailuresTraced
)

// Window identifies one window of an entity or a metric.
type Window struct {
	ID  string
	End evidence.Time
}

// Lookback returns the time before the end of a window in which its requests may have ended. The first instance to
// export in a window reports the period before that window.
func Lookback(period time.Duration) time.Duration { return 2*period + baseline.Resolution }

func countsServedRequests(points *evidence.Series) bool {
	stream, ok := StreamOf(points)

	return ok && !stream.Client
}

// addSpanFailures records the failures in r. Unlike the ledger, span metrics include the failures that a retry repaired.
func (s *State) addSpanFailures(snapshot *evidence.Snapshot, r evidence.Range) {
	if s.SpanFailures == nil {
		s.SpanFailures = map[Window]float64{}
	}

	served, called := map[Window]float64{}, map[Window]float64{}

	for i := range snapshot.Series {
		ratios := &snapshot.Series[i]

		isTotal := ratios.Instance == "" && ratios.Operation == ""
		if ratios.Signal != evidence.Errors || !isTotal || len(ratios.Counts) == 0 {
			continue
		}

		failures := served
		if ratios.Peer != "" {
			failures = called
		}

		from, to := ratios.Bounds(r)
		for n := from; n < to; n++ {
			if ratios.Values[n] == 0 {
				continue
			}

			// Server spans and the spans of callers describe the same requests, and either may be missing.
			w := Window{ID: cmp.Or(ratios.Peer, ratios.Entity), End: windowOf(ratios.Times[n])}
			failures[w] += ratios.Values[n] * ratios.Counts[n]
			s.SpanFailures[w] = max(served[w], called[w])
		}
	}
}

// setCoverage sets Entry.Coverage, given the result of State.uncharged. It compares whole metrics, because spans and
// metrics name operations differently.
func (s *State) setCoverage(entries []Entry, uncharged map[string][]evidence.Range) {
	failures := map[Window]float64{}

	for _, e := range entries {
		for n, end := range e.Times {
			failures[Window{ID: e.Metric, End: end}] += e.Charges[0].Failed[n]
		}
	}

	for i := range entries {
		e := &entries[i]
		e.Coverage = make([]Coverage, len(e.Times))

		servers := s.tracedServers(s.Metrics[e.Metric], uncharged)

		for n, end := range e.Times {
			var spanFailures float64

			isTraced := false

			for _, id := range servers {
				if !slices.ContainsFunc(uncharged[id], func(gap evidence.Range) bool { return gap.Contains(end) }) {
					isTraced = true
					spanFailures += s.countSpanFailures(id, end, e.Periods[n])
				}
			}

			switch failed := failures[Window{ID: e.Metric, End: end}]; {
			case !isTraced:
			case failed > 0 && 2*spanFailures >= failed:
				e.Coverage[n] = FailuresTraced
			default:
				e.Coverage[n] = Traced
			}
		}
	}
}

// tracedServers returns the entities with charges that serve the requests of a metric. For a proxy without spans, these
// are its backends.
func (s *State) tracedServers(m *Metric, uncharged map[string][]evidence.Range) (servers []string) {
	candidates := []string{m.Entity}
	_, hasCharges := uncharged[m.Entity]

	switch {
	case hasCharges && m.Client:
		return nil
	case m.Client:
		candidates = []string{m.Peer}
	case !hasCharges:
		candidates = slices.Sorted(maps.Keys(s.Senders[m.Entity].PeersSince))
	}

	for _, id := range candidates {
		if _, isCharged := uncharged[id]; isCharged {
			servers = append(servers, id)
		} else if !m.Client {
			return nil // the metric also has requests that no span shows
		}
	}

	return servers
}

func (s *State) countSpanFailures(entity string, end evidence.Time, period time.Duration) (failed float64) {
	for age := time.Duration(0); age < Lookback(period); age += baseline.Resolution {
		failed += s.SpanFailures[Window{ID: entity, End: end.Add(-age)}]
	}

	return failed
}
