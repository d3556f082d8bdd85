package monitor

import (
	"context"
)

// dispatchOpinions adds the messages for new second opinions. It writes only between the analyses of a tenant, so that none of
// them has to be repeated, and it does not wait for one, because a fault may have stopped all telemetry.
func (m *Monitor) dispatchOpinions(ctx context.Context) {
	for name := range m.tenants {
		if m.isRunning(name) {
			continue
		}

		if err := m.deps.Store.DispatchOpinions(name, m.deps.Now()); err != nil {
			m.reportFailure(ctx, false, err)
		}
	}
}
