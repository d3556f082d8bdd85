package handoff

import (
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	received, duplicates, gaps, reordered, corrupt, rejected metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	var errs []error
	counter := func(name, help string) metric.Int64Counter {
		c, err := m.Int64Counter("triflow.handoff."+name, metric.WithUnit("{batch}"), metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	out := &metrics{
		received:   counter("received", "Batches passed to the consumer."),
		duplicates: counter("duplicates", "Batches dropped because of a duplicate sequence number."),
		gaps:       counter("gaps", "Batches received after a gap in sequence numbers."),
		reordered:  counter("reordered", "Batches received out of position order."),
		corrupt:    counter("corrupt", "Batches with a checksum mismatch."),
		rejected:   counter("rejected", "Batches rejected because of a wrong signal or invalid tenant."),
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	return out, nil
}
