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

func TestABackendThatAnswersMuchLaterThanItUsedToIsAFault(t *testing.T) {
	var ahead, takes atomic.Int64 // of the clock, and how much more with each answer; so long that nobody minds a slow machine
	takes.Store(int64(time.Second))
	b := newBackend(t, "http", func(int) reply {
		ahead.Add(takes.Load())
		return reply{}
	})
	cfg := quick(export.RoundRobin, b)
	cfg.Concurrency = 1
	d := deps(slog.DiscardHandler)
	d.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	r := runWith(t, cfg, d)
	for range 160 {
		<-r.push(request(t, "a", 1), 1)
	}
	require.Empty(t, r.faults)
	takes.Store(int64(100 * time.Second))
	for range 32 {
		<-r.push(request(t, "a", 1), 1)
	}
	f := r.fault("slow")
	require.Equal(t, ingestionv1.FaultClass_FAULT_CLASS_TIMING, f.Class)
	require.Regexp(t, "half of the last 16 answers took 1m4.* or longer, which was about 1.* before", f.Text)
	require.InEpsilon(t, 100, r.Stats().Endpoints[0].Latency.Seconds(), 0.1)
	require.Less(t, r.Stats().Endpoints[0].Usual, 3*time.Second)
}
