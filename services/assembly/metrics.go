package assembly

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
)

// metrics holds the synchronous instruments. Ledger metrics are observed, so they match the API.
type metrics struct {
	repeated, decideFailures, lateErrors, expired, controlFaults, forwardDropped metric.Int64Counter
	tailDropped                                                                  metric.Int64Counter
	lag                                                                          metric.Float64Histogram
}

func newMetrics(m metric.Meter) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.assembly.")
	out := &metrics{
		repeated:       inst.Counter("batches.duplicate", "{batch}", "Batches pushed again while pending or after being acknowledged."),
		decideFailures: inst.Counter("decide.failures", "{call}", "Failed decision calls to the sampling service."),
		lateErrors:     inst.Counter("decision.conflicts", "{trace}", "Dropped traces that later received an error span."),
		expired:        inst.Counter("store.expired", "{trace}", "Traces deleted by the age or size limit."),
		forwardDropped: inst.Counter("forward.dropped", "{span}", "Kept spans not forwarded because the backlog was full or the span was too large."),
		tailDropped:    inst.Counter("tail.dropped", "{span}", "Spans omitted from a live tail because its queue was full."),

		controlFaults: inst.Counter("control.faults", "{fault}", "Control-flow faults detected, by cause."),
	}
	out.lag = inst.FloatHistogram("decision.lag", "s",
		"Time from when the first trace of a flush round was due until it was committed.",
		0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60)
	if err := inst.Err(); err != nil {
		return nil, fmt.Errorf("create instruments: %w", err)
	}
	return out, nil
}

// observeLedger exports the span and trace counts of the ledger.
func observeLedger(m metric.Meter, s *Service) error {
	inst := instrument.NewSet(m, "triflow.assembly.")
	spans := inst.Gauge("ledger.spans", "{span}",
		"Spans since the store was created: received = kept + dropped + duplicates + pending.")
	traces := inst.Gauge("ledger.traces", "{trace}",
		"Traces kept, dropped and open.")
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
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
	})
	return err
}

// observeLimits exports memory use and the counters of discarded data.
func observeLimits(m metric.Meter, s *Service) error {
	inst := instrument.NewSet(m, "triflow.assembly.")
	used := inst.Gauge("pending.size", "By",
		"Memory held by unacknowledged batches. Pushes block at max-pending-bytes.")
	overflow := inst.ObservableCounter("series.overflow", "{item}",
		"Spans and calls aggregated as other because of a cardinality limit.")
	outbox := inst.Gauge("outbox.size", "By", "Span metrics that the anomaly service has not yet stored.")
	journal := inst.Gauge("journal.age", "s",
		"Time for which span metrics can match late and repeated spans. Below 600 after startup or at max-journal-bytes.")
	conflicting := inst.ObservableCounter("copies.conflicting", "{span}",
		"Duplicate spans that contradict another copy. The most complete copy is kept.")
	rejected := inst.ObservableCounter("clocks.rejected", "{call}",
		"Calls excluded from clock skew estimation by the limit on hosts or host pairs.")
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
		stats := s.spanMetrics.Stats()
		o.ObserveInt64(conflicting, int64(s.ledger.Balance().Conflicting))
		var excluded uint64
		for _, estimator := range s.local.Clocks.All() {
			excluded += estimator.Rejected()
		}
		o.ObserveInt64(rejected, int64(excluded))
		o.ObserveInt64(used, s.live.SizeBytes())
		o.ObserveInt64(overflow, stats.Overflow)
		o.ObserveInt64(outbox, stats.OutboxBytes)
		o.ObserveInt64(journal, int64(s.deps.Now().Sub(stats.JournalStart).Seconds()))
		return nil
	})
	return err
}
