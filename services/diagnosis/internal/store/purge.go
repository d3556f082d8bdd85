package store

import (
	"context"
	"errors"
)

// Purge removes the rows that Redact has deleted or replaced from disk.
func (s *Store) Purge(ctx context.Context) error {
	err := errors.Join(s.incidents.Purge(ctx), s.opinions.Purge(ctx), s.alerts.entries.Purge(ctx), s.alerts.reports.Purge(ctx))

	if bundles, isTable := s.bundles.(bundleTable); isTable {
		err = errors.Join(err, bundles.rows.Purge(ctx))
	}

	return err
}
