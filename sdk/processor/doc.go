// Package processor provides a non-blocking span processor for the OpenTelemetry Go SDK that
// accounts for every dropped span.
//
//	exporter, err := otlptracegrpc.New(ctx)
//	...
//	p, err := processor.New(exporter)
//	...
//	provider := trace.NewTracerProvider(trace.WithSpanProcessor(p))
//	defer provider.Shutdown(ctx)
//
// It replaces the SDK's batch processor. Ended spans enter a lock-free queue, and one worker
// goroutine exports them when a batch is full or the delay has elapsed.
//
// # Guarantees
//
//   - OnEnd does not block, lock or allocate, even if the exporter fails, hangs or panics. It wakes
//     the worker once per batch with a non-blocking channel send.
//   - Every sampled span is either exported or counted as dropped, exactly once; see Stats and
//     WithMeterProvider.
//   - Connection failures are retried until the export timeout. New spans queue up meanwhile.
//   - Exports never overlap, and spans ended by one goroutine are exported in order.
//
// # Drop reasons
//
//   - queue_full: the queue was full because the exporter is slower than the application.
//   - export_failed: the exporter returned an error, panicked or timed out. Retrying error
//     responses is left to the exporter.
//   - shutdown: the span ended after Shutdown or was still queued when its context expired.
//
// Pass Shutdown a context with a deadline. Otherwise each queued batch can take the full export
// timeout, and an exporter that ignores its context can block it indefinitely.
//
// # Sequence numbers
//
// Every sampled span consumes a sequence number, starting at 1, even if it is dropped. The first
// span of each batch carries three attributes:
//
//	triflow.sequence.stream  string  16 random hex digits that identify the processor
//	triflow.sequence.first   int     sequence number of the first span in the batch
//	triflow.sequence.count   int     number of spans in the batch
//
// The gaps between batches add up to exactly the number of lost spans. The worker numbers each
// batch consecutively after skipping one number per span dropped since the previous batch. A failed
// export also consumes its numbers. A gap is visible only when a later batch arrives, so spans lost
// in the last export or during Shutdown appear only in Stats.
//
// The attributes are invisible to other processors and do not count toward the SDK's limits.
package processor
