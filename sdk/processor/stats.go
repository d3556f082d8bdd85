package processor

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/sdk/pressure"
)

const scope = "github.com/triflow/triflow/sdk/processor"

// counts holds cumulative span counts. OnEnd writes queueFull and afterShutdown; the worker writes
// the rest. abandoned counts spans still queued when Shutdown timed out.
type counts struct {
	queueFull, afterShutdown, exported, failed, abandoned atomic.Uint64
}

// Stats holds the span counts of a processor. When no export is in progress, Offered equals
// Exported + Dropped.Total() + Queued.
type Stats struct {
	Offered  uint64 // sampled spans that ended
	Exported uint64
	Dropped  Dropped
	Queued   int
	Capacity int // of the queue
}

// Dropped counts dropped spans by reason; see the package documentation.
type Dropped struct {
	QueueFull, ExportFailed, Shutdown uint64
}

// Total returns the sum over all reasons.
func (d Dropped) Total() uint64 { return d.QueueFull + d.ExportFailed + d.Shutdown }

// Stats returns the current counts. The snapshot is not atomic.
func (p *Processor) Stats() Stats {
	full, afterShutdown := p.counts.queueFull.Load(), p.counts.afterShutdown.Load()
	return Stats{
		Offered:  p.ring.Accepted() + full + afterShutdown,
		Exported: p.counts.exported.Load(),
		Dropped:  Dropped{QueueFull: full, ExportFailed: p.counts.failed.Load(), Shutdown: afterShutdown + p.counts.abandoned.Load()},
		Queued:   p.ring.Len(),
		Capacity: p.ring.Cap(),
	}
}

// Pressure returns the backpressure reading used by sampler.Adaptive and degrade.Exporter.
func (p *Processor) Pressure() pressure.Reading {
	s := p.Stats()
	return pressure.Reading{Utilization: float64(s.Queued) / float64(s.Capacity), Dropped: s.Dropped.Total()}
}

// registerMetrics registers observable instruments if a meter provider is configured.
func (p *Processor) registerMetrics() (metric.Registration, error) {
	if p.meters == nil {
		return nil, nil
	}

	meter := p.meters.Meter(scope)
	var errs [4]error
	counter := func(i int, name, description string) metric.Int64ObservableCounter {
		c, err := meter.Int64ObservableCounter(name, metric.WithUnit("{span}"), metric.WithDescription(description))
		errs[i] = err
		return c
	}
	offered := counter(0, "triflow.processor.spans.offered", "Sampled spans that ended.")
	exported := counter(1, "triflow.processor.spans.exported", "Spans exported successfully.")
	dropped := counter(2, "triflow.processor.spans.dropped", "Spans dropped, by reason.")
	queued, err := meter.Int64ObservableGauge("triflow.processor.queue.size", metric.WithUnit("{span}"), metric.WithDescription("Spans queued for export."))
	errs[3] = err

	for _, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("create metrics: %w", err)
		}
	}

	reason := func(r string) metric.MeasurementOption {
		return metric.WithAttributeSet(attribute.NewSet(attribute.String("reason", r)))
	}
	full, failed, shutdown := reason("queue_full"), reason("export_failed"), reason("shutdown")
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s := p.Stats()
		o.ObserveInt64(offered, int64(s.Offered))
		o.ObserveInt64(exported, int64(s.Exported))
		o.ObserveInt64(dropped, int64(s.Dropped.QueueFull), full)
		o.ObserveInt64(dropped, int64(s.Dropped.ExportFailed), failed)
		o.ObserveInt64(dropped, int64(s.Dropped.Shutdown), shutdown)
		o.ObserveInt64(queued, int64(s.Queued))
		return nil
	}, offered, exported, dropped, queued)
}
