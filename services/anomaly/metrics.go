package anomaly

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/instrument"
)

type metrics struct {
	accepted       metric.Int64Counter
	ignored        metric.Int64Counter
	journalDropped metric.Int64Counter
	undecodable    metric.Int64Counter
	changes        metric.Int64Counter
	samples        metric.Int64Counter
	sizes          metric.Registration
}

// newMetrics creates the instruments. The sizes callback supplies the gauge values.
func newMetrics(m metric.Meter, sizes func() (series, open, active int64)) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.anomaly.")
	out := &metrics{
		accepted:       inst.Counter("points.accepted", "{point}", "Points accepted for anomaly detection."),
		ignored:        inst.Counter("points.ignored", "{point}", "Points ignored because they were late, not finite or over a limit."),
		journalDropped: inst.Counter("journal.dropped", "{point}", "Points that could not be journaled and will not be replayed after a restart."),
		undecodable:    inst.Counter("batches.undecodable", "{batch}", "Batches dropped because they are not valid OTLP metrics requests."),
		changes:        inst.Counter("changes", "{change}", "Anomalies opened, updated or resolved."),
		samples:        inst.Counter("samples", "{sample}", "TSDB samples by outcome: stored, late, over_limit or invalid."),
	}
	series := inst.Gauge("series", "{series}", "Series monitored for anomalies.")
	open := inst.Gauge("open", "{anomaly}", "Open anomalies.")
	active := inst.Gauge("series.active", "{series}", "TSDB series with samples in the last two hours, limited by anomaly.series-active.")
	var err error
	out.sizes, err = inst.Observe(func(_ context.Context, o metric.Observer) error {
		n, openCount, stored := sizes()
		o.ObserveInt64(series, n)
		o.ObserveInt64(open, openCount)
		o.ObserveInt64(active, stored)
		return nil
	})
	return out, err
}

func (m *metrics) close() error { return m.sizes.Unregister() }
