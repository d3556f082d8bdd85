package ingestion

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

const (
	archiveDestination = "destinations: [{name: archive, endpoints: [{url: 'grpc://%s'}]}]\n"
	archivePipeline    = "pipelines: [{name: p, signal: traces, stages: [{route: {to: [service, archive]}}]}]\n"
	unreachableArchive = "127.0.0.1:1"

	wantBacklogError = "destination archive would no longer receive traces, but has a backlog of 2 items"
	wantBacklogHint  = `"discard_backlog: [archive]"`
)

// startWithBacklog returns a service whose destination "archive" has a backlog of two spans.
func startWithBacklog(t *testing.T, dir string) (*testService, Config, *ingesttest.Sink) {
	sink := ingesttest.NewSink()
	close(sink.Open)

	cfg := mountedRoutes(t, fmt.Sprintf(archiveDestination+archivePipeline, unreachableArchive))
	r := start(t, cfg, dir, sink)

	_, err := r.Export(t, ingesttest.Request(t, namedSpan("first", 1), namedSpan("second", 2)))
	require.NoError(t, err)
	require.Equal(t, 2, (<-sink.Got).Items)

	return r, cfg, sink
}

func TestReloadThatDiscardsBacklogNeedsConfirmation(t *testing.T) {
	t.Parallel()

	for name, text := range map[string]string{
		"the destination is removed":                 "",
		"the last pipeline of the signal is removed": fmt.Sprintf(archiveDestination, unreachableArchive),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			r, cfg, _ := startWithBacklog(t, t.TempDir())

			mount(t, cfg.Routes, text)
			setting := r.waitForSetting(t, "ingestion.routes", func(s *ingestionv1.RuntimeConfig) bool { return s.GetError() != "" })
			require.Contains(t, setting.GetError(), wantBacklogError)
			require.Contains(t, setting.GetError(), wantBacklogHint)
			require.EqualValues(t, 2, r.destinations(t)[3].GetBacklogItems())

			confirmed := text + "discard_backlog: [archive]"
			mount(t, cfg.Routes, confirmed)
			r.waitForActive(t, "ingestion.routes", confirmed)
			require.Len(t, r.queues[0].WAL().Checkpoints(), 1)
		})
	}
}

func TestRestartWithoutDestinationKeepsItsBacklog(t *testing.T) {
	t.Parallel()

	dir := t.TempDir()
	r, cfg, sink := startWithBacklog(t, dir)
	r.stop()

	withoutRoutes := cfg
	withoutRoutes.Routes = ""

	_, err := New(withoutRoutes, Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Rand: rand.Float64, Dir: dir, Traces: sink, Logs: sink, Metrics: sink,
	})
	require.ErrorContains(t, err, wantBacklogError)
	require.ErrorContains(t, err, wantBacklogHint)

	archive, address := serveMirror(t)
	mount(t, cfg.Routes, fmt.Sprintf(archiveDestination+archivePipeline, address))
	start(t, cfg, dir, sink)

	require.Equal(t, "first", (<-archive.got).GetName())
	require.Equal(t, "second", (<-archive.got).GetName())
}
