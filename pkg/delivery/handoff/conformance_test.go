package handoff_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

type connectFunc = func(*testing.T, handoff.Consumer) handoff.Consumer

// batch returns a batch and a channel that is signaled on each Done.
func batch(position uint64) (handoff.Batch, chan struct{}) {
	done := make(chan struct{}, 10)
	payload := fmt.Appendf(nil, "batch %d", position)
	return handoff.Batch{
		Sender: "a", Position: position, TotalItems: 3 * position, Items: 3, Signal: traces, Tenant: "shop",
		ReceiveTime: time.Unix(int64(position), 5).UTC(), Payload: payload, Checksum: handoff.Checksum(payload),
		Done: func() { done <- struct{}{} },
	}, done
}

func TestBatchRoundTrip(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		r := newRecorder()
		l := connect(t, r)
		for p := uint64(1); p <= 20; p++ {
			b, done := batch(p * 10) // positions may have gaps
			require.NoError(t, l.Push(t.Context(), b))
			<-done

			got := r.wait(t, int(p))[p-1]
			got.Done, got.OnProgress, b.Done = nil, nil, nil
			require.Equal(t, b, got)
		}
	})
}

func TestDoneOutOfOrder(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		r := newRecorder()
		r.hold = true
		l := connect(t, r)
		var dones []chan struct{}

		for p := range uint64(4) {
			b, done := batch(p + 1)
			require.NoError(t, l.Push(t.Context(), b))

			dones = append(dones, done)
		}

		got := r.wait(t, 4)
		for _, i := range []int{3, 1, 0, 2} {
			got[i].Done()
		}

		for _, done := range dones {
			<-done
			require.Empty(t, done)
		}
	})
}

func TestSlowConsumerAppliesBackpressure(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		r := newRecorder()
		r.gate = make(chan struct{})
		l := connect(t, r)
		ctx, cancel := context.WithCancel(t.Context())
		var taken atomic.Int64
		ended := make(chan error)
		go func() {
			for p := uint64(1); ; p++ {
				b, _ := batch(p)
				if err := l.Push(ctx, b); err != nil {
					ended <- err
					return
				}
				taken.Add(1)
			}
		}()

		for range 3 {
			r.gate <- struct{}{}
		}
		r.wait(t, 3)
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
		require.LessOrEqual(t, taken.Load(), int64(3+4), "the window holds 4 batches")
	})
}

func TestDispatcherSkipsUnreadableAndRejectedBatches(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		r := newRecorder()
		r.validate = func(b handoff.Batch) error {
			if b.Position == 5 {
				return handoff.Permanent(fmt.Errorf("batch %d is bad", b.Position))
			}
			return nil
		}
		l := openWAL(t, 100)
		p, reached, stop := startDispatcher(t, l, connect(t, r))
		awaitPosition(t, reached, 100)
		require.Equal(t, uint64(100), l.Released())

		seen := make(map[uint64]bool)
		for _, b := range r.wait(t, 98) {
			seen[b.Position] = true
			require.Equal(t, fmt.Sprintf("record %d", b.Position), string(b.Payload))
			require.Equal(t, b.Position, b.TotalItems)
		}
		require.Len(t, seen, 98)
		require.False(t, seen[3] || seen[5])
		stop()

		s := p.Stats()
		require.Equal(t, uint64(1), s.Undecodable)
		require.Equal(t, uint64(100), s.Done)
	})
}

func TestUnfinishedBatchesAreRedelivered(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		first := newRecorder()
		first.hold = true
		l := openWAL(t, 20)
		_, reached, stop := startDispatcher(t, l, connect(t, first))
		got := first.wait(t, 4)
		got[0].Done()
		awaitPosition(t, reached, 1)
		got[2].Done() // position 2 is pending, so 4 must be redelivered
		stop()
		require.Equal(t, uint64(1), l.Released())

		second := newRecorder()
		_, reached, _ = startDispatcher(t, l, connect(t, second))
		awaitPosition(t, reached, 20)
		require.Equal(t, uint64(2), second.wait(t, 1)[0].Position)
	})
}

func TestTransientErrorIsRetried(t *testing.T) {
	forEachTransport(t, func(t *testing.T, connect connectFunc) {
		r := newRecorder()
		var tries atomic.Int64
		r.validate = func(handoff.Batch) error {
			if tries.Add(1) < 3 {
				return context.DeadlineExceeded
			}
			return nil
		}
		_, reached, _ := startDispatcher(t, openWAL(t, 2), connect(t, r))
		awaitPosition(t, reached, 2)
	})
}

func TestInvalidConfig(t *testing.T) {
	_, err := handoff.NewDispatcher(handoff.DispatcherConfig{})
	for _, field := range []string{"sender must be 1 to 128 bytes long, got 0", "signal is required", "source and consumer are required"} {
		require.ErrorContains(t, err, field)
	}

	_, err = handoff.NewServer(newRecorder(), handoffv1.Signal_SIGNAL_LOGS, noop.Meter{})
	require.NoError(t, err)
}
