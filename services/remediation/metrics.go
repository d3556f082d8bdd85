package remediation

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/instrument"
)

type metrics struct {
	events      metric.Int64Counter
	failedPolls metric.Int64Counter
}

func newMetrics(m metric.Meter) (metrics, error) {
	inst := instrument.NewSet(m, "triflow.remediation.")
	return metrics{
		events:      inst.Counter("events", "{event}", "Audit entries, such as state changes of plans and steps, by tenant and event."),
		failedPolls: inst.Counter("polls.failed", "{poll}", "Incident polls that failed."),
	}, inst.Err()
}
