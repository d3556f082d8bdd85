package monitor

import (
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

// RecentChart returns the points that extend the stored chart of an anomaly, if any.
func (m *Monitor) RecentChart(tenant string, stored *anomalyv1.Anomaly) anomalystore.Chart {
	start := stored.GetStartTime().AsTime().UnixNano()
	m.mu.Lock()
	defer m.mu.Unlock()

	for key, g := range m.groups {
		if key.Tenant != tenant {
			continue
		}

		for s := range g.anomalous {
			for _, a := range s.Anomalies() {
				if a.Start == start && s.anomalyID(start) == stored.GetId() {
					return chartOf(a.PendingSamples())
				}
			}
		}
	}
	return nil
}

// stageCharts stages the pending samples of all anomalies of s.
func (m *Monitor) stageCharts(g *group, s *series) {
	for _, a := range s.Anomalies() {
		m.stageChart(g, s, a)
	}
}

func (m *Monitor) stageChart(g *group, s *series, a *track.Anomaly) {
	samples := s.TakeChart(a, s.origin.history)
	if !g.storedEarlier(a) {
		m.opts.Anomalies.StageChart(g.Tenant, s.anomalyID(a.Start), chartOf(samples))
	}
}

func chartOf(samples []track.Sample) (out anomalystore.Chart) {
	for _, x := range samples {
		p := &anomalyv1.ChartPoint{Time: timestamp(x.At), Value: x.Value}
		if x.Scored {
			p.Band = &anomalyv1.Band{Expected: x.Expected, Lower: x.Lower, Upper: x.Upper}
		}

		out = append(out, p)
	}
	return out
}
