package monitor

import (
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
)

// newJoint returns the multivariate detectors. They must be called with m.mu held.
func (m *Monitor) newJoint() *joint.Set {
	return joint.New(joint.Options{
		Method: m.opts.Multivariate, ResolveTimeout: m.opts.ResolveTimeout, TTL: m.opts.SeriesTTL,
		Publish: func(tenant string, a *anomalyv1.Anomaly) {
			m.opts.Anomalies.Publish(tenant, a)
			delete(m.restored, anomalyKey{tenant, anomalystore.ID(a)})
		},
	})
}

// restoreJoint restores the multivariate state of the resources of g, after their streams.
func (m *Monitor) restoreJoint(g *group, saved []*joint.Snapshot) error {
	byID := map[uint64]joint.Series{}
	for st := range g.allStreams {
		for _, s := range otlpseries.Of(st.StreamRef) {
			byID[jointSeries{s}.ID()] = jointSeries{s}
		}
	}

	for _, snapshot := range saved {
		if err := m.joint.Restore(snapshot, byID, m.now()); err != nil {
			return err
		}
	}
	return nil
}
