package monitor

import (
	"context"
	"errors"

	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// dispatchOpinions adds the messages for new second opinions. It writes only between the analyses of a tenant, so that none of
// them has to be repeated, and it does not wait for one, because a fault may have stopped all telemetry.
func (m *Monitor) dispatchOpinions(ctx context.Context) {
	for name := range m.tenants {
		if m.isRunning(name) {
			continue
		}

		for _, e := range m.deps.Store.View(name).Entries {
			if !e.IsPaging {
				continue
			}

			if err := m.dispatchOpinion(name, e.ID); err != nil && !errors.Is(err, store.ErrConflict) {
				m.reportFailure(ctx, false, err)
			}
		}
	}
}

func (m *Monitor) dispatchOpinion(tenant, id string) error {
	view := m.deps.Store.View(tenant)

	o, err := m.deps.Store.Opinion(tenant, id)
	if o.GetAnswer() == nil {
		return err
	}

	record, err := m.deps.Store.Get(tenant, id)
	if err != nil {
		return err
	}

	policy, err := m.deps.Store.Policy(tenant, view, m.deps.Now())
	if err != nil || !policy.DispatchOpinion(record, o) {
		return err
	}

	return m.deps.Store.Commit(tenant, view, []lifecycle.Update{{New: record}})
}
