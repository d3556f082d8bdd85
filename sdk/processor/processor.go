package processor

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/triflow/triflow/sdk/ring"
)

// Processor is a batching SpanProcessor. It must be shut down, either directly or through its
// TracerProvider. It is safe for concurrent use.
type Processor struct {
	options
	exporter sdktrace.SpanExporter // used only by the worker
	ring     *ring.Ring[sdktrace.ReadOnlySpan]

	asleep atomic.Bool          // the worker is idle; the producer that fills a batch must wake it
	wake   chan struct{}        // buffered
	flush  chan chan<- error    // ForceFlush requests, each with a buffered result channel
	stop   chan context.Context // carries the context of the first Shutdown call
	cancel context.CancelFunc   // cancels current and future exports
	done   chan struct{}        // closed when the worker exits

	once         sync.Once
	err          error // result of Shutdown; written before done is closed
	registration metric.Registration

	counts counts
}

var _ sdktrace.SpanProcessor = (*Processor)(nil)

// New starts a processor. It takes ownership of the exporter, calls it sequentially and eventually
// shuts it down. The error lists all invalid options.
func New(exporter sdktrace.SpanExporter, opts ...Option) (*Processor, error) {
	o := newOptions(opts)
	err := o.validate()
	if exporter == nil {
		err = errors.Join(errors.New("exporter must not be nil"), err)
	}
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	p := &Processor{
		options:  o,
		exporter: exporter,
		ring:     ring.New[sdktrace.ReadOnlySpan](o.queueSize),
		wake:     make(chan struct{}, 1),
		flush:    make(chan chan<- error),
		stop:     make(chan context.Context, 1),
		cancel:   cancel,
		done:     make(chan struct{}),
	}
	if p.registration, err = p.registerMetrics(); err != nil {
		cancel()
		return nil, err
	}

	w := worker{Processor: p, sequencer: sequencer{stream: newStreamID(), next: 1}, batch: make([]sdktrace.ReadOnlySpan, o.batchSize)}
	go w.run(ctx)
	return p, nil
}

func newStreamID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// OnStart does nothing.
func (*Processor) OnStart(context.Context, sdktrace.ReadWriteSpan) {}

// OnEnd queues a sampled span or counts it as dropped. It never blocks.
func (p *Processor) OnEnd(s sdktrace.ReadOnlySpan) {
	if !s.SpanContext().IsSampled() {
		return
	}
	if !p.ring.Offer(s) {
		p.countDrop()
		return
	}
	// The worker sets asleep and then checks the queue. Doing the reverse here prevents lost
	// wakeups.
	if p.asleep.Load() && p.ring.Len() >= p.batchSize && p.asleep.CompareAndSwap(true, false) {
		p.signal()
	}
}

func (p *Processor) countDrop() {
	if p.ring.Closed() {
		p.counts.afterShutdown.Add(1)
		return
	}
	p.counts.queueFull.Add(1)
}

// signal wakes the worker without blocking.
func (p *Processor) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// ForceFlush exports all queued spans and returns any export errors. If ctx is done first, it
// returns the context's error and the exports continue. After Shutdown it does nothing.
func (p *Processor) ForceFlush(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	result := make(chan error, 1)
	select {
	case p.flush <- result:
	case <-p.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Shutdown exports all queued spans, shuts down the exporter and returns any errors. If ctx is done
// first, the remaining spans are dropped and it returns the context's error. Later calls wait for
// the same result; only the first call's context can cancel the work.
func (p *Processor) Shutdown(ctx context.Context) error {
	p.once.Do(func() {
		p.ring.Close()
		p.stop <- ctx
		context.AfterFunc(ctx, p.cancel)
	})

	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
