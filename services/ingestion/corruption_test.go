package ingestion

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestWALCorruptionLosesOnlyAffectedRecords(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		hit        []int
		lost, torn int64
	}{
		{[]int{0}, 2, 0},
		{[]int{1}, 2, 0},
		{[]int{2}, 2, 1},
		{[]int{0, 1, 2}, 6, 1},
	} {
		dir := t.TempDir()
		r := start(t, smallConfig(), dir, ingesttest.NewSink())
		for n := range 3 {
			_, err := r.Export(t, ingesttest.Request(t, recordSpan(n), recordSpan(n)))
			require.NoError(t, err)
		}
		r.stop()

		files, err := filepath.Glob(filepath.Join(dir, "traces", "*.wal"))
		require.NoError(t, err)

		for _, name := range files {
			b, err := os.ReadFile(name)
			require.NoError(t, err)

			for _, n := range c.hit {
				b = bytes.ReplaceAll(b, []byte(recordSpan(n).GetName()), []byte("damaged"))
			}
			require.NoError(t, os.WriteFile(name, b, 0o600))
		}

		to := ingesttest.NewSink()
		close(to.Open)

		reader := sdkmetric.NewManualReader()
		r = startWith(t, smallConfig(), dir, to, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))

		for range 3 - len(c.hit) {
			<-to.Got
		}

		_, err = r.Export(t, ingesttest.Request(t, ingesttest.Span(1), ingesttest.Span(2)))
		require.NoError(t, err)
		<-to.Got
		require.Eventually(t, func() bool { return traceLedger(t, r.Service).GetDone() == 8 }, 10*time.Second, time.Millisecond)
		require.EqualValues(t, 8, traceLedger(t, r.Service).GetAccepted())
		require.Zero(t, traceLedger(t, r.Service).GetBacklog(), "lost items are not backlog")
		require.Equal(t, c.lost, traceMetric(t, reader, "wal.lost"))
		require.Equal(t, c.torn, traceMetric(t, reader, "wal.torn"))
		r.stop()
	}
}

func recordSpan(n int) *tracev1.Span {
	s := ingesttest.Span(1)
	s.Name = "record" + strconv.Itoa(n)
	return s
}
