package anomaly

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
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
	var errs []error
	count := func(name, unit, help string) metric.Int64Counter {
		c, err := m.Int64Counter("triflow.anomaly."+name, metric.WithUnit(unit), metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	gauge := func(name, unit, help string) metric.Int64ObservableGauge {
		g, err := m.Int64ObservableGauge("triflow.anomaly."+name, metric.WithUnit(unit), metric.WithDescription(help))
		errs = append(errs, err)
		return g
	}
	out := &metrics{
		accepted:       count("points.accepted", "{point}", "Points accepted for anomaly detection."),
		ignored:        count("points.ignored", "{point}", "Points ignored because they were late, not finite or over a limit."),
		journalDropped: count("journal.dropped", "{point}", "Points that could not be journaled and will not be replayed after a restart."),
		undecodable:    count("batches.undecodable", "{batch}", "Batches dropped because they are not valid OTLP metrics requests."),
		changes:        count("changes", "{change}", "Anomalies opened, updated or resolved."),
		samples:        count("samples", "{sample}", "TSDB samples by outcome: stored, late, over_limit or invalid."),
	}
	series := gauge("series", "{series}", "Series monitored for anomalies.")
	open := gauge("open", "{anomaly}", "Open anomalies.")
	active := gauge("series.active", "{series}", "TSDB series with samples in the last two hours, limited by anomaly.series-active.")
	var err error
	out.sizes, err = m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		n, openCount, stored := sizes()
		o.ObserveInt64(series, n)
		o.ObserveInt64(open, openCount)
		o.ObserveInt64(active, stored)
		return nil
	}, series, open, active)
	return out, errors.Join(append(errs, err)...)
}

func (m *metrics) close() error { return m.sizes.Unregister() }
