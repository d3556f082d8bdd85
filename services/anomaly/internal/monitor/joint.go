package monitor

import (
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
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
