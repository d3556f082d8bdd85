package sdk

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/sdk/processor"
)

func TestShutdownFlushesAllSpans(t *testing.T) {
	t.Parallel()
	forEachTransport(t, func(t *testing.T, s *triflow, transport string) {
		const traces = 4000
		a := newApplication(t, "complete-"+transport, newExporter(t, s, transport), processor.WithQueueSize(4*traces))
		a.emitConcurrently(8, traces)
		require.NoError(t, a.Shutdown(t.Context()))

		require.Equal(t, processor.Stats{Offered: 2 * traces, Exported: 2 * traces, Capacity: 16384}, a.spans.Stats())
		row := s.sender(a.service)
		require.Equal(t, uint64(2*traces), row.Accepted)
		require.Contains(t, row.SDK, "go opentelemetry 1.")
		require.NotNil(t, row.Quality.Completeness)
		require.Equal(t, 1.0, *row.Quality.Completeness)
		require.Zero(t, s.missing(a.service))
	})
}

// reorderWindow is the number of batches that must follow a sequence gap before it is reported.
const reorderWindow = 64

func TestQueueOverflowIsReportedExactly(t *testing.T) {
	t.Parallel()
	forEachTransport(t, func(t *testing.T, s *triflow, transport string) {
		exporter := blockingExporter{newExporter(t, s, transport), make(chan struct{}, 1), make(chan struct{})}
		a := newApplication(t, "gap-"+transport, exporter, processor.WithQueueSize(64), processor.WithBatchSize(16))
		a.emit(8) // a batch
		<-exporter.entered
		a.emitConcurrently(4, 500) // the queue holds 64 of these 1000 spans
		close(exporter.release)

		dropped := a.spans.Stats().Dropped
		require.Equal(t, processor.Dropped{QueueFull: 1000 - 64}, dropped)
		a.flush()

		for range reorderWindow + 6 { // the margin covers queued batches that precede the gap
			a.emit(1)
			a.flush()
		}
		require.NoError(t, a.Shutdown(t.Context()))

		stats := a.spans.Stats()
		require.Equal(t, dropped, stats.Dropped)
		require.Equal(t, stats.Dropped.Total(), s.missing(a.service))
		row := s.sender(a.service)
		require.Equal(t, stats.Exported, row.Accepted)
		require.NotNil(t, row.Quality.Completeness)
		require.InDelta(t, float64(stats.Exported)/float64(stats.Offered), *row.Quality.Completeness, 1e-9)
	})
}
