package ingest

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
)

type metrics struct {
	records       metric.Int64Counter
	duplicates    metric.Int64Counter
	undecodable   metric.Int64Counter
	deleted       metric.Int64Counter
	failedReports metric.Int64Counter
	group         metric.Int64Histogram
	commit        metric.Float64Histogram
}

// newMetrics creates the instruments. The observe callback supplies the gauge values.
func newMetrics(m metric.Meter, observe func() (records, bytes, templates int64)) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.logs.")
	out := &metrics{
		records:       inst.Counter("records", "{record}", "Records stored and counted."),
		duplicates:    inst.Counter("batches.duplicate", "{batch}", "Redelivered or repeated batches that were skipped."),
		undecodable:   inst.Counter("batches.undecodable", "{batch}", "Batches dropped because they are not valid OTLP logs requests."),
		deleted:       inst.Counter("records.deleted", "{record}", "Records removed from disk by time or size retention."),
		failedReports: inst.Counter("reports.failed", "{report}", "Failed attempts to send template counts and progress to the anomaly service."),
	}
	out.group = inst.Histogram("commit.batches", "{batch}", "Batches per commit.")
	out.commit = inst.FloatHistogram("commit.duration", "s", "Commit latency, including fsync.")
	stored := inst.Gauge("stored.records", "{record}", "Records on disk, including deleted records not yet reclaimed.")
	size := inst.Gauge("stored.size", "By", "Size of the records on disk.")
	templates := inst.Gauge("templates", "{template}", "Templates in memory.")
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
		r, b, t := observe()
		o.ObserveInt64(stored, r)
		o.ObserveInt64(size, b)
		o.ObserveInt64(templates, t)
		return nil
	})
	return out, err
}
