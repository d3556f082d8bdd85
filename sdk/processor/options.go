package processor

import (
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// The defaults match the batch processor in the OpenTelemetry specification.
const (
	DefaultQueueSize     = 2048 // spans
	DefaultBatchSize     = 512  // spans
	DefaultDelay         = 5 * time.Second
	DefaultExportTimeout = 30 * time.Second
)

const (
	minDuration  = time.Millisecond
	maxQueueSize = 1 << 24 // spans; 1 GiB of slots
)

// Option configures a Processor.
type Option func(*options)

type options struct {
	queueSize, batchSize int
	delay, exportTimeout time.Duration
	meters               metric.MeterProvider // nil: no metrics
}

// WithQueueSize sets the queue capacity, which is rounded up to a power of two.
func WithQueueSize(spans int) Option { return func(o *options) { o.queueSize = spans } }

// WithBatchSize sets the maximum number of spans per export. It must not exceed the queue size.
func WithBatchSize(spans int) Option { return func(o *options) { o.batchSize = spans } }

// WithDelay sets the maximum time to wait for a batch to fill.
func WithDelay(d time.Duration) Option { return func(o *options) { o.delay = d } }

// WithExportTimeout sets the timeout for exporting one batch, including retries.
func WithExportTimeout(d time.Duration) Option { return func(o *options) { o.exportTimeout = d } }

// WithMeterProvider enables the metrics triflow.processor.spans.{offered,exported,dropped} and
// triflow.processor.queue.size. They are reported until Shutdown.
func WithMeterProvider(p metric.MeterProvider) Option { return func(o *options) { o.meters = p } }

func newOptions(opts []Option) options {
	o := options{queueSize: DefaultQueueSize, batchSize: DefaultBatchSize, delay: DefaultDelay, exportTimeout: DefaultExportTimeout}
	for _, set := range opts {
		set(&o)
	}
	return o
}

func (o options) validate() error {
	var errs []error
	if o.queueSize < 1 || o.queueSize > maxQueueSize {
		errs = append(errs, fmt.Errorf("queue size must be between 1 and %d, got %d", maxQueueSize, o.queueSize))
	}
	if o.batchSize < 1 || o.batchSize > o.queueSize {
		errs = append(errs, fmt.Errorf("batch size must be between 1 and the queue size (%d), got %d", o.queueSize, o.batchSize))
	}
	if o.delay < minDuration {
		errs = append(errs, fmt.Errorf("delay must be at least %s, got %s", minDuration, o.delay))
	}
	if o.exportTimeout < minDuration {
		errs = append(errs, fmt.Errorf("export timeout must be at least %s, got %s", minDuration, o.exportTimeout))
	}
	return errors.Join(errs...)
}
