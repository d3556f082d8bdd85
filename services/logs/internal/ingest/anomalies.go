package ingest

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/logs/internal/sequence"
)

const anomalyInterval = 2 * time.Second

func (in *Ingester) openSequences(t *Tenant) (err error) {
	t.sequences, err = sequence.OpenMonitor(sequence.Deps{
		Catalog: t, Store: t.store, Entities: &in.entities, Now: in.deps.Now, Limited: in.metrics.sequenceLimits,
	})
	return err
}

// anomalyLoop reports log anomalies until ctx is canceled. It logs the first of consecutive
// failures.
func (in *Ingester) anomalyLoop(ctx context.Context) {
	failing := false
	for range ctxtime.TicksFromNow(ctx, anomalyInterval) {
		err := in.reportAnomalies(ctx)
		if err != nil && ctx.Err() == nil && !failing {
			in.deps.Log.Warn("failed to report log anomalies", "error", err)
		}
		failing = err != nil
	}
}

// reportAnomalies must not be called concurrently.
func (in *Ingester) reportAnomalies(ctx context.Context) error {
	tenants := in.allTenants()
	// Another replica may have deleted logs. One query checks all tenants, most of which can be idle.
	var epochs map[string]uint64
	if in.shared != nil && len(tenants) > 0 {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		var err error
		if epochs, err = in.shared.Epochs(ctx); err != nil {
			return err
		}
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for _, t := range tenants {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, t.name), reportTimeout)
			defer cancel()
			if epochs[t.name] != t.checkedEpoch {
				if err := t.refresh(ctx, noService); err != nil {
					return err
				}
				t.checkedEpoch = epochs[t.name]
			}
			return t.reportAnomalies(ctx)
		})
	}
	return g.Wait()
}

func (t *Tenant) reportAnomalies(ctx context.Context) error {
	t.reportMu.Lock()
	defer t.reportMu.Unlock()
	return errors.Join(t.reportNewTemplates(ctx), t.sequences.Report(ctx, t.anomalies))
}

// DeleteAnomalies deletes all anomalies that the logs service has reported for the tenant, some of
// which contain log text and session IDs. Call it after Delete.
func (t *Tenant) DeleteAnomalies(ctx context.Context) error {
	t.reportMu.Lock()
	defer t.reportMu.Unlock()
	clear(t.reported)
	clear(t.unreported)
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, t.name), reportTimeout)
	defer cancel()
	_, err := t.anomalies.ReportAnomalies(ctx, &anomalyv1.ReportAnomaliesRequest{Replaced: []*anomalyv1.AnomalySelector{
		{Kind: anomalyv1.AnomalyKind_ANOMALY_KIND_MISSING_SUCCESSOR}, {Kind: newTemplateKind},
	}})
	return err
}

// flushSequences stores the baselines at shutdown. A failure loses only the latest updates.
func (in *Ingester) flushSequences(ctx context.Context) {
	for _, t := range in.allTenants() {
		if err := t.sequences.Flush(ctx); err != nil {
			in.deps.Log.Warn("failed to save sequence baselines", "tenant", t.name, "error", err)
		}
	}
}
