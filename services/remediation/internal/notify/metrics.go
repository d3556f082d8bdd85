package notify

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
)

const receiverKey = attribute.Key("receiver")

type metrics struct {
	requests, dropped, unrouted metric.Int64Counter
	registration                metric.Registration
}

func newMetrics(meter metric.Meter, pending func() map[string]int64) (m metrics, err error) {
	set := instrument.NewSet(meter, "triflow.remediation.notifications.")
	m.requests = set.Counter("requests", "{request}", "Delivery attempts, by receiver and result.")
	m.dropped = set.Counter("dropped", "{notification}", "Notifications that were not delivered, by receiver and reason.")
	m.unrouted = set.Counter("unrouted", "{incident}", "Incidents above the severity info that no receiver selects.")
	gauge := set.Gauge("pending", "{notification}", "Notifications that await delivery, by receiver.")
	m.registration, err = set.Observe(func(_ context.Context, o metric.Observer) error {
		for name, count := range pending() {
			o.ObserveInt64(gauge, count, metric.WithAttributes(receiverKey.String(name)))
		}
		return nil
	})
	return m, err
}

func (m metrics) countRequest(ctx context.Context, name string, err error) {
	result := "success"
	if err != nil {
		result = "failure"
	}
	m.requests.Add(ctx, 1, metric.WithAttributes(receiverKey.String(name), attribute.String("result", result)))
}

func (m metrics) countDropped(ctx context.Context, name, reason string, count int64) {
	m.dropped.Add(ctx, count, metric.WithAttributes(receiverKey.String(name), attribute.String("reason", reason)))
}
