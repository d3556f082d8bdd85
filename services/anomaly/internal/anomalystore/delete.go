package anomalystore

import (
	"context"
	"errors"
)

// Delete deletes the staged and the stored anomalies of a tenant, and their charts. It does not call
// onChange.
func (s *Store) Delete(tenant string) error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()

	s.mu.Lock()
	delete(s.staged, tenant)
	s.mu.Unlock()

	return errors.Join(s.table.Clear(tenant), s.charts.Clear(tenant))
}

// Purge removes deleted anomalies and replaced checkpoints from disk.
func (s *Store) Purge(ctx context.Context) error {
	return errors.Join(s.table.Purge(ctx), s.charts.Purge(ctx))
}
