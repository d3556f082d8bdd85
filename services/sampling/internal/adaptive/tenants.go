package adaptive

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/services/sampling/internal/remote"
)

// Tenants runs one Controller per tenant. It is safe for concurrent use.
type Tenants struct {
	store func(tenant string) Store
	log   *slog.Logger
	now   func() time.Time

	mu          sync.Mutex             // guards controllers
	controllers map[string]*Controller // bounded by document.MaxTenants
}

// NewTenants returns Tenants and registers its metrics.
func NewTenants(store func(tenant string) Store, meter metric.Meter, log *slog.Logger, now func() time.Time) (*Tenants, error) {
	t := &Tenants{store: store, log: log, now: now, controllers: map[string]*Controller{}}
	_, err := meter.Int64ObservableGauge("triflow.sampling.budget.overflow", metric.WithUnit("{policy}"),
		metric.WithDescription("Policies whose keys exceed the limit and share an overflow threshold. Always 0 on followers."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			total := 0
			for _, c := range t.all() {
				total += c.overflowCount()
			}
			o.Observe(int64(total))
			return nil
		}))
	return t, err
}

// For returns the Controller of a tenant. A tenant without documents has no budget to control, so
// its Controller is not retained.
func (t *Tenants) For(tenant string) *Controller {
	store := t.store(tenant)
	configured := store.Configured()
	t.mu.Lock()
	defer t.mu.Unlock()

	c := t.controllers[tenant]
	if c == nil {
		c = newController(store, t.log.With("tenant", tenant), t.now)
		if configured {
			t.controllers[tenant] = c
		}
	}
	return c
}

// Strategies returns the SDK sampling strategies of a tenant.
func (t *Tenants) Strategies(tenant string) *remote.Strategies { return t.For(tenant).strategies }

// Run updates the documents periodically until ctx ends.
func (t *Tenants) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, stepInterval) {
		for _, c := range t.all() {
			c.step()
		}
	}
}

func (t *Tenants) all() []*Controller {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.controllers))
}
