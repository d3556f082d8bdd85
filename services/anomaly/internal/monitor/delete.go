package monitor

import "errors"

// Delete removes the baselines and the anomalies of a tenant, and replaces the checkpoint and the
// snapshot. It must not overlap with Evaluate.
func (m *Monitor) Delete(tenant string) error {
	m.metricProgress.Forget(tenant)
	m.watermarks.Forget(tenant)
	m.removeTenant(tenant)

	if err := m.opts.Anomalies.Delete(tenant); err != nil {
		return err
	}

	return errors.Join(m.Save(), m.SaveBaselines())
}

func (m *Monitor) removeTenant(tenant string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if streams := m.streams[tenant]; streams != nil {
		for st := range streams.Values {
			m.removeStream(st)
		}
	}

	for key, g := range m.groups {
		if key.Tenant != tenant {
			continue
		}

		for _, s := range g.series {
			m.removeDerived(g, s)
		}

		m.removeGroup(key)
	}

	for key := range m.restored {
		if key.tenant == tenant {
			delete(m.restored, key)
		}
	}

	delete(m.streams, tenant)
	delete(m.merges, tenant)
	m.joint.Delete(tenant)
}
