package monitor

import "github.com/triflow/triflow/services/anomaly/internal/track"

type anomalyKey struct{ tenant, id string }

// publish stages the anomalies of s that have changed, and their charts if they are due.
func (m *Monitor) publish(g *group, s *series) {
	if len(s.Anomalies()) == 0 {
		return
	}

	for _, a := range s.Anomalies() {
		if a.TakeChange() {
			m.stage(g, s, a)
		}
		if a.IsChartDue() {
			m.stageChart(g, s, a)
		}
	}

	s.RemoveFinished()
	g.updateAnomalous(s)
}

// finish stages everything that is pending for s, and removes its ended anomalies.
func (m *Monitor) finish(g *group, s *series) {
	m.publish(g, s)
	m.stageCharts(g, s)
	s.RemoveEnded()
	g.updateAnomalous(s)
}

func (m *Monitor) stage(g *group, s *series, a *track.Anomaly) {
	key := anomalyKey{g.Tenant, s.anomalyID(a.Start)}
	if !g.storedEarlier(a) || m.restored[key] != nil {
		m.opts.Anomalies.Stage(key.tenant, key.id, s.message(a))
		delete(m.restored, key)
	}
}

// endUnreproduced ends, at their last point, the anomalies that were open before a restart or a merge
// and that rebuilding did not reproduce.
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
