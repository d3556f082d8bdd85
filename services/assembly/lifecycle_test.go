package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func TestConcurrentPushReadAndFlush(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.MaxPendingBytes = 1 << 20 })
	defer h.close()

	h.sampler.drop = func(t id.Trace) bool { return t[15]%2 == 0 }
	var work, flushing sync.WaitGroup
	end := make(chan struct{})
	flushing.Go(func() {
		for {
			select {
			case <-end:
				return
			default:
			}
			h.clock.advance(time.Second)
			assert.NoError(t, h.flusher.Flush(context.Background()))
			assert.NoError(t, h.spanMetrics.Commit())
			assert.NoError(t, h.spanMetrics.Publish(context.Background()))
		}
	})

	for sender := range 3 {
		work.Go(func() {
			for i := range uint64(60) {
				assert.NoError(t, h.Push(context.Background(), handoff.Batch{
					Sender: fmt.Sprint(sender), Position: i + 1, Items: 8, Signal: handoffv1.Signal_SIGNAL_TRACES, Done: func() {},
					Payload: EncodeRequest(t, append(ShopTrace(i), ShopTrace(i+1)...)...),
				}))
				h.checkLedger()
				_, _ = h.trace(i)
			}
		})
	}
	work.Wait()
	close(end)
	flushing.Wait()
	h.wait(time.Minute)
	require.Equal(t, uint64(3*60*8), h.checkLedger().GetReceived())
	require.Equal(t, uint64(30*4), h.checkLedger().GetKept(), "30 of 61 traces, each span once")
	require.Zero(t, h.checkLedger().GetPending())
}

func TestRunFlushesAndStops(t *testing.T) {
	h := newHarness(t)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- h.Run(ctx) }()

	done := make(chan struct{})
	require.NoError(t, h.Push(ctx, handoff.Batch{
		Sender: "a", Position: 1, Items: 4, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: EncodeRequest(t, ShopTrace(1)...), Done: func() { close(done) },
	}))
	h.clock.advance(3 * time.Second)
	<-done
	cancel()
	require.NoError(t, <-ended)
	require.Error(t, h.Ready())
	require.ErrorIs(t, h.Push(context.Background(), handoff.Batch{Signal: handoffv1.Signal_SIGNAL_TRACES}), ErrStopped)
	_, err := h.trace(1)
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.False(t, errors.Is(err, tracestore.ErrNotFound))
}

func TestRestartOnRealDisk(t *testing.T) {
	cfg := settings.Defaults[Config]()
	cfg.TraceIdleTimeout = 100 * time.Millisecond
	deps := Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Dir: t.TempDir(), Sampling: newFakeSampler(), Anomaly: new(fakeAnomaly), Series: new(fakeAnomaly),
	}
	for position := range uint64(2) {
		s, err := New(cfg, deps)
		require.NoError(t, err)
		s.Register(grpc.NewServer())
		require.Error(t, s.Ready())

		ctx, cancel := context.WithCancel(context.Background())
		ended, done := make(chan error), make(chan struct{})
		go func() { ended <- s.Run(ctx) }()
		require.NoError(t, s.Push(ctx, handoff.Batch{
			Sender: "a", Position: position + 1, Items: 4, Signal: handoffv1.Signal_SIGNAL_TRACES,
			Payload: EncodeRequest(t, ShopTrace(position)...), Done: func() { close(done) },
		}))
		<-done
		require.Equal(t, 4*(position+1), s.ledgerSnapshot(tenant.Default).GetKept())
		require.NoError(t, s.Ready())
		cancel()
		require.NoError(t, <-ended)
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	_, err := New(Config{}, Deps{})
	require.ErrorContains(t, err, "assembly.trace-idle-timeout")
}
