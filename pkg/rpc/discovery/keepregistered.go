package discovery

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/triflow/triflow/internal/ctxtime"
)

const (
	// reportInterval also applies after errors, because an agent that is reachable again lists no
	// instances until they report.
	reportInterval    = time.Second
	reportTimeout     = 2 * time.Second
	deregisterTimeout = time.Second
)

// KeepRegistered registers an instance in Consul, and reports the result of ready once per second until
// ctx is canceled. It then deregisters the instance and returns nil. Errors are logged and retried, so
// an unavailable agent does not stop the service.
func KeepRegistered(ctx context.Context, agent *api.Client, r Registration, ready func() error, log *slog.Logger) error {
	var deregister func(context.Context) error // nil until the first registration

	report := func() error {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()

		if deregister != nil && ReportHealth(ctx, agent, r.ID, ready()) == nil {
			return nil
		}

		// The agent does not know the instance yet, or may have lost its state.
		next, err := Register(ctx, agent, r)
		if err != nil {
			return err
		}

		deregister = next

		return ReportHealth(ctx, agent, r.ID, ready())
	}

	wasFailing := false

	for range ctxtime.TicksFromNow(ctx, reportInterval) {
		err := report()
		if err != nil && !wasFailing && ctx.Err() == nil {
			log.Warn("Consul registration failed, retrying", "error", err)
		}

		wasFailing = err != nil
	}

	if deregister == nil {
		return nil
	}

	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deregisterTimeout)
	defer cancel()

	if err := deregister(cleanupCtx); err != nil {
		log.Warn("Consul deregistration failed", "error", err)
	}

	return nil
}
