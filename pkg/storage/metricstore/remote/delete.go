package remote

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
	"github.com/triflow/triflow/pkg/tenant"
)

// Delete removes the requests and the totals of the context's tenant from disk. It waits for an export
// in progress, and does not change the backend.
func (s *Storage) Delete(ctx context.Context) error {
	s.exportMu.Lock()
	defer s.exportMu.Unlock()

	batch := s.state.NewBatch()
	defer batch.Close()

	err := deleteSamples(batch, tenant.FromContext(ctx))
	if err == nil {
		err = batch.Commit(pebble.Sync)
	}
	if err != nil {
		return fmt.Errorf("delete remote write state: %w", err)
	}

	return pebbledb.Purge(ctx, vfs.Default, s.opts.Dir, s.state.DB)
}

// deleteSamples adds the deletion of the unsent requests and the totals of a tenant to a batch.
func deleteSamples(batch *pebble.Batch, tenant string) error {
	for _, kind := range []byte{keyTotal, keyRequest} {
		keys := keyRange(kind, tenant)
		if err := batch.DeleteRange(keys.LowerBound, keys.UpperBound, nil); err != nil {
			return err
		}
	}

	return nil
}
