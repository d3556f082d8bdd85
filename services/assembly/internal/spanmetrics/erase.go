package spanmetrics

import (
	"context"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// Erase removes the recent traces, the facts and the delivered increments of a tenant from disk.
// Increments in the outbox are still delivered. Counting waits while Erase reads the journal. After
// an error, call it again.
func (rec *Recorder) Erase(ctx context.Context, tenant string) error {
	if err := rec.Commit(); err != nil {
		return err
	}

	rec.roundMu.Lock()
	defer rec.roundMu.Unlock()

	if rec.closed {
		return errClosed
	}
	if err := rec.finish(); err != nil {
		return err
	}
	if err := rec.counter.Erase(tenant); err != nil {
		return err
	}

	// An empty round commits the deletion of the facts.
	r := &round{number: rec.committed.Load()}
	rec.count(r)
	rec.unfinished = r

	if err := rec.finish(); err != nil {
		return err
	}

	rec.publisher.tracker.Forget(tenant)

	return pebbledb.Purge(ctx, rec.cfg.FS, rec.cfg.Dir, rec.store.db)
}
