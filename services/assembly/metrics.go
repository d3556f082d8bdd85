package assembly

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// metrics holds the synchronous instruments. Ledger metrics are observed, so they match the API.
type metrics struct {
	repeated, decideFailures, lateErrors, pointsLost, expired, controlFaults, forwardDropped metric.Int64Counter
	lag                                                                                      metric.Float64Histogram
}

func newMetrics(m metric.Meter) (*metrics, error) {
	var errs []error
	counter := func(name, unit, help string) metric.Int64Counter {
		c, err := m.Int64Counter("triflow.assembly."+name, metric.WithUnit(unit), metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	out := &metrics{
		repeated:       counter("batches.duplicate", "{batch}", "Batches pushed again while pending or after being acknowledged."),
		decideFailures: counter("decide.failures", "{call}", "Failed decision calls to the sampling service."),
		lateErrors:     counter("decision.conflicts", "{trace}", "Dropped traces that later received an error span."),
		pointsLost:     counter("points.dropped", "{point}", "Points dropped because the anomaly service was unavailable."),
		expired:        counter("store.expired", "{trace}", "Traces deleted by the age or size limit."),
		forwardDropped: counter("forward.dropped", "{span}", "Kept spans not forwarded because the backlog was full or the span was too large."),

		controlFaults: counter("control.faults", "{fault}", "Control-flow faults detected, by cause."),
	}
	var err error
	out.lag, err = m.Float64Histogram("triflow.assembly.decision.lag", metric.WithUnit("s"),
		metric.WithDescription("Time from when the first trace of a flush round was due until it was committed."),
		metric.WithExplicitBucketBoundaries(0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60))
	errs = append(errs, err)
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("create instruments: %w", err)
	}
	return out, nil
}

// observeLedger exports the span and trace counts of the ledger.
func observeLedger(m metric.Meter, s *Service) error {
	spans, e1 := m.Int64ObservableGauge("triflow.assembly.ledger.spans", metric.WithUnit("{span}"),
		metric.WithDescription("Spans since the store was created: received = kept + dropped + duplicates + pending."))
	traces, e2 := m.Int64ObservableGauge("triflow.assembly.ledger.traces", metric.WithUnit("{trace}"),
		metric.WithDescription("Traces kept, dropped and open."))
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		b := s.ledger.Balance()
		put := func(gauge metric.Int64Observable, n uint64, state string, more ...attribute.KeyValue) {
			o.ObserveInt64(gauge, int64(n), metric.WithAttributes(append(more, attribute.String("state", state))...))
		}
		put(spans, b.Received, "received")
		put(spans, b.Kept, "kept")
		put(spans, b.Duplicates, "duplicate")
		put(spans, b.Pending, "pending")
		for reason, n := range b.Dropped {
			put(spans, n, "dropped", attribute.String("reason", reason))
		}
		put(traces, b.TracesKept, "kept")
		put(traces, b.TracesDropped, "dropped")
		put(traces, uint64(s.live.Len()), "open")
		return nil
	}, spans, traces)
	return err
}

// observeLimits exports memory use and the counters of discarded data.
func observeLimits(m metric.Meter, s *Service) error {
	used, e1 := m.Int64ObservableGauge("triflow.assembly.pending.size", metric.WithUnit("By"),
		metric.WithDescription("Memory held by unacknowledged batches. Pushes block at max-pending-bytes."))
	overflow, e2 := m.Int64ObservableCounter("triflow.assembly.series.overflow", metric.WithUnit("{item}"),
		metric.WithDescription("Items aggregated as other because max-services, max-operations, max-edges or max-span-series was reached."))
	outside, e3 := m.Int64ObservableCounter("triflow.assembly.series.out_of_range", metric.WithUnit("{span}"),
		metric.WithDescription("Spans excluded from span metrics because they ended over an hour ago or in the future."))
	conflicting, e4 := m.Int64ObservableCounter("triflow.assembly.copies.conflicting", metric.WithUnit("{span}"),
		metric.WithDescription("Duplicate spans that contradict another copy. The most complete copy is kept."))
	rejected, e5 := m.Int64ObservableCounter("triflow.assembly.clocks.rejected", metric.WithUnit("{call}"),
		metric.WithDescription("Calls excluded from clock skew estimation by the limit on hosts or host pairs."))
	if err := errors.Join(e1, e2, e3, e4, e5); err != nil {
		return err
	}
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		overflowed, outOfRange := s.spanMetrics.Discarded()
		o.ObserveInt64(conflicting, int64(s.flusher.ConflictingCopies()))
		o.ObserveInt64(rejected, int64(s.local.Clocks.Rejected()))
		o.ObserveInt64(used, s.live.SizeBytes())
		o.ObserveInt64(overflow, int64(overflowed))
		o.ObserveInt64(outside, int64(outOfRange))
		return nil
	}, used, overflow, outside, conflicting, rejected)
	return err
}
