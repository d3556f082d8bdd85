package remediation

import (
	"errors"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	plans       metric.Int64Counter
	steps       metric.Int64Counter
	failedPolls metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	plans, err1 := m.Int64Counter("triflow.remediation.plans", metric.WithUnit("{plan}"), metric.WithDescription("Plan state transitions, by new state."))
	steps, err2 := m.Int64Counter("triflow.remediation.steps", metric.WithUnit("{step}"), metric.WithDescription("Finished steps, by kind and outcome."))
	failedPolls, err3 := m.Int64Counter("triflow.remediation.polls.failed", metric.WithUnit("{poll}"), metric.WithDescription("Incident polls that failed."))
	return &metrics{plans, steps, failedPolls}, errors.Join(err1, err2, err3)
}
