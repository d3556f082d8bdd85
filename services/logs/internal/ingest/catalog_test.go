package ingest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
)

func TestTemplateRateUsesEventTime(t *testing.T) {
	in := inMemory(t, testConfig(), newSink())
	var records []*otlplogsv1.LogRecord

	for i := range 601 {
		records = append(records, record(received.Add(-time.Hour+time.Duration(i)*time.Second/2), "tick"))
	}
	deliver(t, in, batch(1, received, request(t, "cart", records...)))

	for idle, want := range map[time.Duration]float64{0: 2, 30 * time.Second: 1, time.Minute: 0} {
		defaultTenant(t, in).now = func() time.Time { return received.Add(idle) }
		require.InDelta(t, want, templates(t, in)[0].GetRate(), 1e-9)
	}
}

func TestExcessServicesShareOverflowMiner(t *testing.T) {
	cfg := testConfig()
	cfg.MaxServices = 2
	in := inMemory(t, cfg, newSink())

	for i := range uint64(10) {
		deliver(t, in, batch(i+1, received, payload(t, fmt.Sprint("s", i), "x")))
	}

	rows := templates(t, in)
	require.Len(t, rows, 3)
	require.Equal(t, overflowService, rows[0].GetService())
	require.EqualValues(t, 8, rows[0].GetCount())
}
