package ingest

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const anomalyInterval = 2 * time.Second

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

// reportAnomalies reports the new templates of all tenants.
func (in *Ingester) reportAnomalies(ctx context.Context) error {
	in.anomalyMu.Lock()
	defer in.anomalyMu.Unlock()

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
			return t.reportNewTemplates(ctx)
		})
	}
	return g.Wait()
}

// DeleteAnomalies deletes all anomalies that the logs service has reported for the tenant. Call it
// after Delete.
func (t *Tenant) DeleteAnomalies(ctx context.Context) error {
	t.reportMu.Lock()
	defer t.reportMu.Unlock()
	clear(t.reported)
	clear(t.unreported)
	ctx, cancel := context.WithTimeout(tenant.NewContext(ctx, t.name), reportTimeout)
	defer cancel()

	_, err := t.anomalies.ReportAnomalies(ctx, &anomalyv1.ReportAnomaliesRequest{Replaced: []*anomalyv1.AnomalySelector{
		{Kind: newTemplateKind},
	}})
	return err
}
