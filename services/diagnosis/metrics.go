package diagnosis

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/instrument"
)

type metrics struct {
	incidents   metric.Int64Counter
	failedPolls metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.diagnosis.")
	incidents := inst.Counter("incidents", "{incident}", "Incidents opened or resolved.")
	failedPolls := inst.Counter("polls.failed", "{poll}", "Polls that failed to update incidents.")
	return &metrics{incidents, failedPolls}, inst.Err()
}
