package remediation

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/instrument"
)

type metrics struct {
	plans       metric.Int64Counter
	steps       metric.Int64Counter
	failedPolls metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.remediation.")
	plans := inst.Counter("plans", "{plan}", "Plan state transitions, by new state.")
	steps := inst.Counter("steps", "{step}", "Finished steps, by kind and outcome.")
	failedPolls := inst.Counter("polls.failed", "{poll}", "Incident polls that failed.")
	return &metrics{plans, steps, failedPolls}, inst.Err()
}
