package handoff

import (
	"fmt"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
)

type metrics struct {
	received, duplicates, gaps, reordered, corrupt, rejected metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.handoff.")
	out := &metrics{
		received:   inst.Counter("received", "{batch}", "Batches passed to the consumer."),
		duplicates: inst.Counter("duplicates", "{batch}", "Batches dropped because of a duplicate sequence number."),
		gaps:       inst.Counter("gaps", "{batch}", "Batches received after a gap in sequence numbers."),
		reordered:  inst.Counter("reordered", "{batch}", "Batches received out of position order."),
		corrupt:    inst.Counter("corrupt", "{batch}", "Batches with a checksum mismatch."),
		rejected:   inst.Counter("rejected", "{batch}", "Batches rejected because of a wrong signal or invalid tenant."),
	}
	if err := inst.Err(); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	return out, nil
}
