package export_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/export"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func TestLatencyRegressionIsReported(t *testing.T) {
	var clockOffset, latency atomic.Int64 // simulated latencies are large enough to dominate scheduling noise
	latency.Store(int64(time.Second))

	b := newBackend(t, "http", func(int) reply {
		clockOffset.Add(latency.Load())
		return reply{}
	})
	cfg := fastConfig(export.RoundRobin, b)
	cfg.Concurrency = 1
	d := deps(slog.DiscardHandler)
	d.Now = func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }
	r := runWith(t, cfg, d)

	for range 160 {
		<-r.push(request(t, "a", 1), 1)
	}
	require.Empty(t, r.faults)
	latency.Store(int64(100 * time.Second))

	for range 32 {
		<-r.push(request(t, "a", 1), 1)
	}

	f := r.waitFault("slow")
	require.Equal(t, ingestionv1.FaultClass_FAULT_CLASS_TIMING, f.Class)
	require.Regexp(t, "median latency of the last 16 requests is 1m4.*, up from 1", f.Message)
	require.InEpsilon(t, 100, r.Stats().Endpoints[0].Latency.AsDuration().Seconds(), 0.1)
	require.Less(t, r.Stats().Endpoints[0].BaselineLatency.AsDuration(), 3*time.Second)
}
