package monitor

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
)

// ShortestIdleTime returns how long all tenants have sent no telemetry beyond their ordinary pauses, up to a day.
func (m *Monitor) ShortestIdleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()

	shortest := maxIdleTime
	for _, state := range m.tenants {
		// The process may have started during an ordinary pause.
		last := state.written
		if last.IsZero() && state.ordinaryPause > 0 {
			last = m.started
		}

		if !last.IsZero() {
			shortest = min(shortest, max(0, state.polled.Sub(last)-pauseFactor*state.ordinaryPause))
		}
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
