package monitor

import (
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

type anomalyKey struct{ tenant, id string }

// advance evaluates s up to a time and stores the anomalies that can no longer change.
func (m *Monitor) advance(g *group, s *series, until int64) {
	s.Advance(until)

	for _, a := range s.Compact(min(g.marks.Complete, g.tenantWatermark), func() { m.storeCharts(g, s) }) {
		m.store(g, s, a)
		delete(s.published, a.Start)
	}
}

// publish makes the stored anomalies of s match its revisable ones. A result that is already
// published is not withheld again when a watermark decreases.
func (m *Monitor) publish(g *group, s *series) {
	anomalies := s.Anomalies()
	if len(anomalies) == 0 && s.published == nil {
		return
	}

	for start := range s.published {
		if !hasAnomalyAt(anomalies, start) {
			m.opts.Anomalies.Stage(g.Tenant, s.anomalyID(start), nil)
			delete(s.published, start)
		}
	}

	for _, a := range anomalies {
		previous, known := s.published[a.Start]
		if !known && m.restored[anomalyKey{g.Tenant, s.anomalyID(a.Start)}] == nil && m.mayBeIncomplete(g, s, a) {
			continue
		}

		// A metric point is complete on arrival, but a window or a timeout is not.
		endedByMetricPoint := g.Signal == metrics && a.EndDetect == a.End
		certain := a.EndDetect <= g.marks.Complete || endedByMetricPoint
		if !certain && a.End != previous.End {
			a.End = 0
			a.EndDetect = 0
		}
		if (!known || a.End != previous.End) && !g.storedEarlier(a) {
			m.opts.Anomalies.StageChart(g.Tenant, s.anomalyID(a.Start), s.chart(a))
		}
		m.store(g, s, a)
	}

	if len(s.published) == 0 {
		s.published = nil
		delete(g.anomalous, s)
	}
}

// hasAnomalyAt reports whether one of the anomalies starts at start.
func hasAnomalyAt(anomalies []track.Anomaly, start int64) bool {
	for _, a := range anomalies {
		if a.Start == start {
			return true
		}
	}
	return false
}

// mayBeIncomplete reports whether data that has not arrived yet could explain an anomaly.
func (m *Monitor) mayBeIncomplete(g *group, s *series, a track.Anomaly) bool {
	isRateDrop := s.Kind() == detect.Rate && !a.Up
	if s.Kind() != detect.Fanout && !isRateDrop {
		return false
	}

	delivered := g.marks.Delivered(a.Detect())
	// A call is attributed to its server only when the server's span arrives.
	key, _ := s.origin.identify()
	server := m.groups[watermark.Key{Tenant: g.Tenant, Signal: g.Signal, Service: key.Service}]
	if !a.Up && server != nil && a.Detect()-server.marks.Complete <= maxLateness {
		delivered = min(delivered, server.marks.Delivered(a.Detect()))
	}
	if delivered == 0 {
		return true
	}

	// The factor of two allows for uneven load among replicas.
	return delivered < 1 && !a.Up && a.Value >= a.Expected*delivered/2
}

// store stages an anomaly unless it is already stored.
func (m *Monitor) store(g *group, s *series, a track.Anomaly) {
	if old := s.published[a.Start]; old.Anomaly == a.Anomaly && old.EndDetect == a.EndDetect && slices.Equal(old.Peaks, a.Peaks) {
		return
	}
	if s.published == nil {
		s.published, g.anomalous[s] = map[int64]track.Anomaly{}, struct{}{}
	}

	s.published[a.Start] = a
	key := anomalyKey{g.Tenant, s.anomalyID(a.Start)}
	if !g.storedEarlier(a) || m.restored[key] != nil {
		m.opts.Anomalies.Stage(key.tenant, key.id, s.message(a))
		delete(m.restored, key)
	}
}

// endUnreproduced ends, at their last point, the anomalies that were open before the restart and
// that rebuilding did not reproduce.
func (m *Monitor) endUnreproduced(behind map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for key, a := range m.restored {
		if !behind[key.tenant] {
			a.EndTime, a.EndDetectTime = a.GetLastTime(), a.GetLastTime()
			m.opts.Anomalies.Stage(key.tenant, key.id, a)
			delete(m.restored, key)
		}
	}
}
