package processor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// worker is the single goroutine that drains the queue and calls the exporter.
type worker struct {
	*Processor
	sequencer sequencer
	batch     []sdktrace.ReadOnlySpan // reused for each export
}

// run exports until Shutdown. ctx is canceled when Shutdown's context is done.
func (w *worker) run(ctx context.Context) {
	defer close(w.done)
	defer w.cancel()

	timer := time.NewTimer(w.delay)
	defer timer.Stop()

	for {
		w.asleep.Store(true)
		if w.ring.Len() >= w.batchSize {
			w.signal()
		}

		select {
		case <-w.wake:
			w.asleep.Store(false)
			if w.ring.Len() < w.batchSize {
				continue // stale signal
			}
			handleError(w.export(ctx, w.batchSize))
		case <-timer.C:
			w.asleep.Store(false)
			handleError(w.export(ctx, w.ring.Len()))
		case result := <-w.flush:
			w.asleep.Store(false)
			result <- w.export(ctx, w.ring.Len())
		case shutdown := <-w.stop:
			w.asleep.Store(false)
			w.err = w.drainAndShutdown(ctx, shutdown)
			return
		}
		timer.Reset(w.delay)
	}
}

// handleError passes background errors to the global OpenTelemetry error handler.
func handleError(err error) {
	if err != nil {
		otel.Handle(err)
	}
}

// export exports the given number of queued spans in batches. It stops early if ctx is done.
func (w *worker) export(ctx context.Context, spans int) (err error) {
	for spans > 0 && ctx.Err() == nil {
		n := min(spans, w.batchSize)
		w.take(w.batch[:n])
		err = errors.Join(err, w.exportBatch(ctx, w.batch[:n]))
		spans -= n
	}
	return err
}

// take fills batch from the queue, yielding while a producer has claimed but not published a slot.
func (w *worker) take(batch []sdktrace.ReadOnlySpan) {
	for n := 0; n < len(batch); {
		taken := w.ring.TakeBatch(batch[n:])
		if taken == 0 {
			runtime.Gosched()
		}

		n += taken
	}
}

// exportBatch numbers, exports and counts the batch, and then clears it.
func (w *worker) exportBatch(ctx context.Context, batch []sdktrace.ReadOnlySpan) error {
	defer clear(batch)
	w.sequencer.skip(w.counts.queueFull.Load())
	first := w.sequencer.take(len(batch))
	batch[0] = withSequence(batch[0], w.sequencer.stream, first, len(batch))
	ctx, cancel := context.WithTimeout(ctx, w.exportTimeout)
	defer cancel()

	err := retryConnectionErrors(ctx, func() error {
		return w.safeCall(func() error { return w.exporter.ExportSpans(ctx, batch) })
	})
	if err != nil {
		w.counts.failed.Add(uint64(len(batch)))
		return fmt.Errorf("export %d spans: %w", len(batch), err)
	}
	w.counts.exported.Add(uint64(len(batch)))
	return nil
}

// drainAndShutdown implements Shutdown. The queue is already closed.
func (w *worker) drainAndShutdown(ctx, shutdown context.Context) error {
	err := w.export(ctx, w.ring.Len())
	if abandoned := w.ring.Len(); abandoned > 0 {
		w.take(make([]sdktrace.ReadOnlySpan, abandoned))
		w.counts.abandoned.Add(uint64(abandoned))
		err = errors.Join(err, fmt.Errorf("drop %d spans: %w", abandoned, context.Cause(shutdown)))
	}
	if e := w.safeCall(func() error { return w.exporter.Shutdown(shutdown) }); e != nil {
		err = errors.Join(err, fmt.Errorf("shut down exporter: %w", e))
	}
	if w.registration != nil {
		err = errors.Join(err, w.registration.Unregister())
	}
	return err
}

// safeCall converts a panic in the exporter to an error.
func (w *worker) safeCall(method func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("exporter panicked: %v", r)
		}
	}()
	return method()
}
