package ingest

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/logs/internal/sequence"
)

const sequenceInterval = 2 * time.Second

func (in *Ingester) openSequences(t *Tenant) (err error) {
	t.sequences, err = sequence.OpenMonitor(sequence.Deps{
		Catalog: t, Store: t.store, Entities: &in.entities, Now: in.deps.Now, Limited: in.metrics.sequenceLimits,
	})
	return err
}

// sequenceLoop reports missing successors until ctx is canceled. It logs the first of consecutive
// failures.
func (in *Ingester) sequenceLoop(ctx context.Context) {
	failing := false
	for range ctxtime.TicksFromNow(ctx, sequenceInterval) {
		var g errgroup.Group
		g.SetLimit(maxConcurrency)
		for _, t := range in.allTenants() {
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, t.name), reportTimeout)
				defer cancel()
				return t.sequences.Report(ctx, in.deps.Anomaly)
			})
		}
		err := g.Wait()
		if err != nil && ctx.Err() == nil && !failing {
			in.deps.Log.Warn("failed to report missing successors", "error", err)
		}
		failing = err != nil
	}
}

// flushSequences stores the baselines at shutdown. A failure loses only the latest updates.
func (in *Ingester) flushSequences(ctx context.Context) {
	for _, t := range in.allTenants() {
		if err := t.sequences.Flush(ctx); err != nil {
			in.deps.Log.Warn("failed to save sequence baselines", "tenant", t.name, "error", err)
		}
	}
}
