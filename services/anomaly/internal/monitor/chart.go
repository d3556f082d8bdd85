package monitor

import (
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

// RecentChart returns the points that extend the stored chart of an anomaly, if any. A chart is
// stored only when its anomaly opens or ends and before its points are discarded.
func (m *Monitor) RecentChart(tenant string, stored *anomalyv1.Anomaly) anomalystore.Chart {
	start := stored.GetStartTime().AsTime().UnixNano()
	m.mu.Lock()
	defer m.mu.Unlock()

	for key, g := range m.groups {
		if key.Tenant != tenant {
			continue
		}

		for s := range g.anomalous {
			if a, ok := s.published[start]; ok && s.anomalyID(start) == stored.GetId() {
				return s.chart(a)
			}
		}
	}
	return nil
}

// storeCharts stages the charts of the revisable anomalies of s.
func (m *Monitor) storeCharts(g *group, s *series) {
	for _, a := range s.Anomalies() {
		if !g.storedEarlier(a) {
			m.opts.Anomalies.StageChart(g.Tenant, s.anomalyID(a.Start), s.chart(a))
		}
	}
}

func (s *series) chart(a track.Anomaly) (out anomalystore.Chart) {
	for _, x := range s.Chart(a) {
		p := &anomalyv1.ChartPoint{Time: timestamp(x.At), Value: x.Value}
		if x.Scored {
			p.Band = &anomalyv1.Band{Expected: x.Expected, Lower: x.Lower, Upper: x.Upper}
		}

		out = append(out, p)
	}
	return out
}
