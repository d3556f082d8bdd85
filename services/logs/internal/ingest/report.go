package ingest

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/increments"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	reportInterval = time.Second
	reportTimeout  = 5 * time.Second
)

// reportLoop reports until ctx is canceled. It logs the first of consecutive failures.
func (in *Ingester) reportLoop(ctx context.Context) {
	failing := false
	for range ctxtime.TicksFromNow(ctx, reportInterval) {
		err := in.report(ctx)
		if err != nil && ctx.Err() == nil {
			in.metrics.failedReports.Add(ctx, 1)
			if !failing {
				in.deps.Log.Warn("failed to report template counts", "error", err)
			}
		}

		failing = err != nil
	}
}

// Flush reports the counts and the anomalies of all committed batches.
func (in *Ingester) Flush(ctx context.Context) error {
	if err := in.report(ctx); err != nil {
		return err
	}

	return in.reportAnomalies(ctx)
}

// report sends the committed counts of all tenants and, once they are stored, the progress.
func (in *Ingester) report(ctx context.Context) error {
	in.reportMu.Lock()
	defer in.reportMu.Unlock()

	var g errgroup.Group
	g.SetLimit(maxConcurrency)

	for _, t := range in.allTenants() {
		g.Go(func() error { return t.send(ctx, in.deps.Series) })
	}
	if err := g.Wait(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	_, err := in.deps.Anomaly.ReportProgress(ctx, in.progress.Report("logs-"+in.stores.ID(), handoffv1.Signal_SIGNAL_LOGS))
	return err
}

// send delivers the outbox and releases the batches that it covers. Calls must be serialized.
func (t *Tenant) send(ctx context.Context, client increments.Client) error {
	t.mu.Lock()
	checkpoint, sent, batches := t.checkpoint, t.sent, t.unsent
	t.mu.Unlock()
	if sent < checkpoint.Sequence {
		sender := increments.Sender{Source: checkpoint.Source, Outbox: t.store, Client: client}
		if err := sender.Send(ctx, checkpoint.Sequence); err != nil {
			return err
		}
	}
	t.progress.Release(batches...)
	t.mu.Lock()
	defer t.mu.Unlock()

	t.sent, t.unsent = checkpoint.Sequence, slices.Delete(t.unsent, 0, len(batches))
	return nil
}
