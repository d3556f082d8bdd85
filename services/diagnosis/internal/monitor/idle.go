package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/instrument"
)

// ShortestIdleTime returns the least IdleTime of all tenants. Without tenants, it is that of an unknown one.
func (m *Monitor) ShortestIdleTime() time.Duration {
	m.mu.Lock()
	tenants := slices.Collect(maps.Keys(m.tenants))
	m.mu.Unlock()

	shortest := m.IdleTime("")
	for _, name := range tenants {
		shortest = min(shortest, m.IdleTime(name))
	}
	return shortest
}

// ObserveIdleTime exports ShortestIdleTime as a gauge until the result is unregistered.
func (m *Monitor) ObserveIdleTime() (metric.Registration, error) {
	set := instrument.NewSet(m.deps.Meter, "triflow.diagnosis.")
	idle := set.FloatGauge("idle", "s", "Time for which all tenants have sent no telemetry, beyond their ordinary pauses.")

	return set.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveFloat64(idle, m.ShortestIdleTime().Seconds())
		return nil
	})
}
