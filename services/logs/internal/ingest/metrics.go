package ingest

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	records       metric.Int64Counter
	duplicates    metric.Int64Counter
	undecodable   metric.Int64Counter
	deleted       metric.Int64Counter
	pointsDropped metric.Int64Counter
	group         metric.Int64Histogram
	commit        metric.Float64Histogram
}

// newMetrics creates the instruments. The observe callback supplies the gauge values.
func newMetrics(m metric.Meter, observe func() (records, bytes, templates int64)) (*metrics, error) {
	var errs []error
	count := func(name, unit, help string) metric.Int64Counter {
		c, err := m.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	gauge := func(name, unit, help string) metric.Int64ObservableGauge {
		g, err := m.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(help))
		errs = append(errs, err)
		return g
	}
	out := &metrics{
		records:       count("triflow.logs.records", "{record}", "Records stored and counted."),
		duplicates:    count("triflow.logs.batches.duplicate", "{batch}", "Redelivered batches that were skipped."),
		undecodable:   count("triflow.logs.batches.undecodable", "{batch}", "Batches dropped because they are not valid OTLP logs requests."),
		deleted:       count("triflow.logs.records.deleted", "{record}", "Records removed from disk by time or size retention."),
		pointsDropped: count("triflow.logs.points.dropped", "{point}", "Template rate points that could not be delivered to the anomaly service."),
	}
	var err error
	out.group, err = m.Int64Histogram("triflow.logs.commit.batches", metric.WithUnit("{batch}"), metric.WithDescription("Batches per commit."))
	errs = append(errs, err)
	out.commit, err = m.Float64Histogram("triflow.logs.commit.duration", metric.WithUnit("s"), metric.WithDescription("Commit latency, including fsync."))
	errs = append(errs, err)
	stored := gauge("triflow.logs.stored.records", "{record}", "Records on disk, including deleted records not yet reclaimed.")
	size := gauge("triflow.logs.stored.size", "By", "Size of the records on disk.")
	templates := gauge("triflow.logs.templates", "{template}", "Templates in memory.")
	_, err = m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		r, b, t := observe()
		o.ObserveInt64(stored, r)
		o.ObserveInt64(size, b)
		o.ObserveInt64(templates, t)
		return nil
	}, stored, size, templates)
	return out, errors.Join(append(errs, err)...)
}
