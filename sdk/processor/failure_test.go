package processor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// fakeExporter delegates to its functions. A nil function succeeds.
type fakeExporter struct {
	export   func(ctx context.Context, spans []sdktrace.ReadOnlySpan) error
	shutdown func(ctx context.Context) error
}

func (e fakeExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if e.export == nil {
		return nil
	}
	return e.export(ctx, spans)
}

func (e fakeExporter) Shutdown(ctx context.Context) error {
	if e.shutdown == nil {
		return nil
	}
	return e.shutdown(ctx)
}

// blockingExporter returns an exporter that ignores its context and blocks until unblock is called.
func blockingExporter() (e fakeExporter, unblock func()) {
	gate := make(chan struct{})
	return fakeExporter{export: func(context.Context, []sdktrace.ReadOnlySpan) error { <-gate; return nil }}, func() { close(gate) }
}

func untilCancelled(ctx context.Context, _ []sdktrace.ReadOnlySpan) error {
	<-ctx.Done()
	return ctx.Err()
}

func start(t *testing.T, e sdktrace.SpanExporter, opts ...Option) *Processor {
	t.Helper()

	p, err := New(e, opts...)
	require.NoError(t, err)
	return p
}

func endSpans(p *Processor, spans int) {
	s := testSpan()
	for range spans {
		p.OnEnd(s)
	}
}

func timeoutContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()

	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestExporterPanicIsRecovered(t *testing.T) {
	calls := 0
	p := start(t, fakeExporter{
		export: func(context.Context, []sdktrace.ReadOnlySpan) error {
			if calls++; calls == 1 {
				panic("out of cheese")
			}
			return nil
		},
		shutdown: func(context.Context) error { panic("again") },
	})
	endSpans(p, 3)
	require.ErrorContains(t, p.ForceFlush(t.Context()), "export 3 spans: exporter panicked: out of cheese")
	endSpans(p, 2)
	require.NoError(t, p.ForceFlush(t.Context()))
	require.ErrorContains(t, p.Shutdown(t.Context()), "shut down exporter: exporter panicked: again")
	require.Equal(t, Stats{Offered: 5, Exported: 2, Dropped: Dropped{ExportFailed: 3}, Capacity: 2048}, p.Stats())
}

func TestOnEndDoesNotBlockWhileExporterHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, unblock := blockingExporter()
		p := start(t, e, WithQueueSize(16), WithBatchSize(4))
		began := time.Now()
		endSpans(p, 4)
		synctest.Wait() // the worker is now blocked in the export
		endSpans(p, 100)
		require.Equal(t, began, time.Now(), "blocking would have advanced the fake clock")

		stats := p.Stats()
		require.Equal(t, uint64(84), stats.Dropped.QueueFull)
		require.Equal(t, 16, stats.Queued)
		unblock()
		require.NoError(t, p.Shutdown(t.Context()))
		require.Equal(t, Stats{Offered: 104, Exported: 20, Dropped: Dropped{QueueFull: 84}, Capacity: 16}, p.Stats())
	})
}

func TestForceFlushTimeoutDoesNotCancelExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, unblock := blockingExporter()
		p := start(t, e)
		endSpans(p, 1)

		began := time.Now()
		require.ErrorIs(t, p.ForceFlush(timeoutContext(t, time.Second)), context.DeadlineExceeded, "during the export")
		require.ErrorIs(t, p.ForceFlush(timeoutContext(t, time.Second)), context.DeadlineExceeded, "while the worker is busy")
		require.Equal(t, 2*time.Second, time.Since(began))
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, p.ForceFlush(ended), context.Canceled)
		unblock()
		require.NoError(t, p.ForceFlush(t.Context()))
		require.Equal(t, uint64(1), p.Stats().Exported)
		require.NoError(t, p.Shutdown(t.Context()))
		require.NoError(t, p.ForceFlush(t.Context()), "nothing is left to flush")
	})
}

func TestShutdownTimeoutDropsQueuedSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shutdowns := 0
		p := start(t, fakeExporter{export: untilCancelled, shutdown: func(context.Context) error { shutdowns++; return nil }},
			WithQueueSize(8), WithBatchSize(2))
		endSpans(p, 8)

		began := time.Now()
		require.ErrorIs(t, p.Shutdown(timeoutContext(t, time.Second)), context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))

		again := p.Shutdown(t.Context())
		require.ErrorContains(t, again, "drop 6 spans")
		require.Equal(t, again, p.Shutdown(t.Context()))
		require.Equal(t, 1, shutdowns)
		require.Equal(t, Stats{Offered: 8, Dropped: Dropped{ExportFailed: 2, Shutdown: 6}, Capacity: 8}, p.Stats())
	})
}

func TestShutdownDoesNotWaitForHungExporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, unblock := blockingExporter()
		p := start(t, e, WithQueueSize(4), WithBatchSize(2))
		endSpans(p, 2)
		synctest.Wait()
		require.ErrorIs(t, p.Shutdown(timeoutContext(t, time.Second)), context.DeadlineExceeded)
		endSpans(p, 3)
		require.Equal(t, uint64(3), p.Stats().Dropped.Shutdown, "spans are dropped even while the worker is blocked")
		unblock()
		require.NoError(t, p.Shutdown(t.Context()))
	})
}

func TestConcurrentShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken pipe")
		calls := 0
		p := start(t, fakeExporter{shutdown: func(context.Context) error { calls++; return broken }})
		endSpans(p, 3)

		results := make(chan error, 8)
		for range cap(results) {
			go func() { results <- p.Shutdown(t.Context()) }()
		}

		for range cap(results) {
			require.ErrorIs(t, <-results, broken)
		}
		require.Equal(t, 1, calls)
		endSpans(p, 2)
		require.Equal(t, Stats{Offered: 5, Exported: 3, Dropped: Dropped{Shutdown: 2}, Capacity: 2048}, p.Stats())
	})
}

func TestConnectionErrorsAreRetried(t *testing.T) {
	for name, connErr := range map[string]error{
		"refused":   &url.Error{Op: "Post", URL: "http://localhost:4318/v1/traces", Err: &net.OpError{Op: "dial", Err: errors.New("refused")}},
		"reset":     &net.OpError{Op: "read", Err: errors.New("connection reset by peer")},
		"truncated": fmt.Errorf("traces export: %w", io.ErrUnexpectedEOF),
		"closed":    &url.Error{Op: "Post", Err: io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var firsts []int64
				p := start(t, fakeExporter{export: func(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
					for _, a := range spans[0].Attributes() {
						if a.Key == FirstKey {
							firsts = append(firsts, a.Value.AsInt64())
						}
					}
					if len(firsts) < 4 {
						return connErr
					}
					return nil
				}})
				endSpans(p, 3)

				began := time.Now()
				require.NoError(t, p.ForceFlush(t.Context()))
				require.Greater(t, time.Since(began), 3*initialBackoff/10)
				require.Less(t, time.Since(began), 8*initialBackoff)
				require.Equal(t, []int64{1, 1, 1, 1}, firsts, "retries must reuse the sequence numbers")
				require.NoError(t, p.Shutdown(t.Context()))
				require.Equal(t, Stats{Offered: 3, Exported: 3, Capacity: 2048}, p.Stats())
			})
		})
	}
}

func TestErrorResponseIsNotRetried(t *testing.T) {
	calls := 0
	p := start(t, fakeExporter{export: func(context.Context, []sdktrace.ReadOnlySpan) error {
		calls++
		return errors.New("failed to send: 400 Bad Request")
	}})
	endSpans(p, 1)
	require.ErrorContains(t, p.ForceFlush(t.Context()), "400")
	require.Equal(t, 1, calls)
	require.NoError(t, p.Shutdown(t.Context()))
}

func TestRetriesStopAtDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connErr := &net.OpError{Op: "dial", Err: errors.New("refused")}
		p := start(t, fakeExporter{export: func(context.Context, []sdktrace.ReadOnlySpan) error { return connErr }}, WithExportTimeout(20*time.Second))
		endSpans(p, 1)

		began := time.Now()
		require.ErrorIs(t, p.ForceFlush(t.Context()), connErr)
		require.Equal(t, 20*time.Second, time.Since(began))
		endSpans(p, 2)

		began = time.Now()
		require.ErrorIs(t, p.Shutdown(timeoutContext(t, time.Second)), context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
		require.ErrorIs(t, p.Shutdown(t.Context()), connErr)
		require.Equal(t, Stats{Offered: 3, Dropped: Dropped{ExportFailed: 3}, Capacity: 2048}, p.Stats())
	})
}

func TestBatchDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type export struct {
			after time.Duration
			spans int
		}
		began := time.Now()
		exports := make(chan export, 8)
		p := start(t, fakeExporter{export: func(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
			exports <- export{time.Since(began), len(spans)}
			return nil
		}}, WithDelay(5*time.Second), WithBatchSize(3))
		advance := func(d time.Duration) { <-time.After(d); synctest.Wait() }

		advance(time.Second)
		endSpans(p, 2)
		synctest.Wait()
		require.Empty(t, exports, "the batch is not full yet")
		endSpans(p, 1)
		synctest.Wait()
		require.Equal(t, export{time.Second, 3}, <-exports, "a full batch is exported immediately")
		endSpans(p, 1)
		advance(4 * time.Second)
		require.Empty(t, exports)
		advance(time.Second)
		require.Equal(t, export{6 * time.Second, 1}, <-exports)
		advance(time.Hour)
		require.Empty(t, exports, "empty batches are not exported")
		require.NoError(t, p.Shutdown(t.Context()))
	})
}

func TestExportTimeout(t *testing.T) {
	var handled []error
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { handled = append(handled, err) }))
	synctest.Test(t, func(t *testing.T) {
		var durations []time.Duration
		p := start(t, fakeExporter{export: func(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
			began := time.Now()
			defer func() { durations = append(durations, time.Since(began)) }()
			return untilCancelled(ctx, spans)
		}}, WithDelay(time.Second), WithExportTimeout(2*time.Second))
		endSpans(p, 1)
		<-time.After(9500 * time.Millisecond) // between two timer ticks
		endSpans(p, 2)
		require.ErrorIs(t, p.ForceFlush(t.Context()), context.DeadlineExceeded)
		require.Equal(t, []time.Duration{2 * time.Second, 2 * time.Second}, durations)
		require.NoError(t, p.Shutdown(t.Context()))
		require.Equal(t, Stats{Offered: 3, Dropped: Dropped{ExportFailed: 3}, Capacity: 2048}, p.Stats())
	})
	require.Len(t, handled, 1, "the second error is returned by ForceFlush")
	require.ErrorIs(t, handled[0], context.DeadlineExceeded)
}
