package shop

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
)

// registerMetrics creates the instruments that otelhttp does not provide. The semantic conventions
// define no database server duration, so db.server.operation.duration is a custom name.
func (r *replica) registerMetrics() error {
	var errs []error
	duration := func(name, description string) metric.Float64Histogram {
		h, err := r.meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription("Duration of "+description+"."),
			metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5))
		errs = append(errs, err)
		return h
	}
	r.dbClientDuration = duration("db.client.operation.duration", "database client operations")
	r.dbServerDuration = duration("db.server.operation.duration", "statements")
	r.processDuration = duration("messaging.process.duration", "processing a message")

	cpu, err := r.meter.Float64ObservableGauge("process.cpu.utilization", metric.WithUnit("1"),
		metric.WithDescription("Fraction of CPU capacity used since the last collection, from 0 to 1."))
	errs = append(errs, err)
	depth, err := r.meter.Int64ObservableGauge("messaging.queue.depth", metric.WithUnit("{message}"),
		metric.WithDescription("Number of messages waiting to be consumed."))
	if err = errors.Join(append(errs, err)...); err != nil {
		return err
	}

	_, err = r.meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveFloat64(cpu, r.pool.utilization(time.Now()))
		if r.consumes != nil {
			q := r.queues[r.consumes.queue]
			o.ObserveInt64(depth, int64(len(q.messages)), metric.WithAttributes(messagingSystem, semconv.MessagingDestinationName(q.name)))
		}
		return nil
	}, cpu, depth)
	return err
}

// record observes the time since start, in seconds.
func record(ctx context.Context, h metric.Float64Histogram, start time.Time, err error, attrs ...attribute.KeyValue) {
	if err != nil {
		attrs = append(attrs, semconv.ErrorType(err))
	}
	h.Record(ctx, time.Since(start).Seconds(), metric.WithAttributes(attrs...))
}
