package diagnosis

import (
	"errors"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	incidents   metric.Int64Counter
	failedPolls metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	incidents, err1 := m.Int64Counter("triflow.diagnosis.incidents", metric.WithUnit("{incident}"), metric.WithDescription("Incidents opened or resolved."))
	failedPolls, err2 := m.Int64Counter("triflow.diagnosis.polls.failed", metric.WithUnit("{poll}"), metric.WithDescription("Polls that failed to update incidents."))
	return &metrics{incidents, failedPolls}, errors.Join(err1, err2)
}
