package partition_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// assignment gives all 12 partitions to one address in epoch 1.
func assignment(epoch uint64, address string) *handoffv1.Assignment {
	a := &handoffv1.Assignment{Epoch: epoch}
	for range 12 {
		a.Owners = append(a.Owners, &handoffv1.Owner{Address: address, SinceEpoch: 1})
	}
	return a
}

func TestFenceEndsAndRejectsStreamsOfMovedPartitions(t *testing.T) {
	e := newCluster(t, 1, 1, 0)
	conn, closeConn, err := e.dial("p0:1")
	require.NoError(t, err)
	defer closeConn()

	heartbeat := func(a *handoffv1.Assignment) *handoffv1.Assignment {
		r, err := handoffv1.NewPartitionServiceClient(conn).Heartbeat(t.Context(), &handoffv1.HeartbeatRequest{Sender: "a", Assignment: a})
		require.NoError(t, err)
		return r.GetAssignment()
	}
	push := func(s handoffv1.HandoffService_PushClient, sender string, n uint64) error {
		payload := record(t, n)
		_ = s.Send(&handoffv1.PushRequest{Sender: sender, Sequence: n, Position: n, Signal: traces, Payload: payload, Crc32C: handoff.Checksum(payload)})
		_, err := s.Recv()
		return err
	}
	open := func(epoch string) handoffv1.HandoffService_PushClient {
		s, err := handoffv1.NewHandoffServiceClient(conn).Push(metadata.AppendToOutgoingContext(t.Context(), "triflow-partition-epoch", epoch))
		require.NoError(t, err)
		return s
	}
	heartbeat(assignment(1, "p0:1"))

	moved, unmoved := open("1"), open("1")
	require.NoError(t, push(moved, "log#3/12", 1))
	require.NoError(t, push(unmoved, "log#4/12", 1))

	next := assignment(3, "p0:1")
	next.Owners[3].SinceEpoch = 3
	require.Nil(t, heartbeat(next))

	_, err = moved.Recv()
	require.Equal(t, codes.Aborted, status.Code(err))
	require.NoError(t, push(unmoved, "log#4/12", 2))
	require.Equal(t, codes.Aborted, status.Code(push(open("1"), "log#3/12", 1)))
	require.Equal(t, codes.Aborted, status.Code(push(open("0"), "log", 1)))
	require.NoError(t, push(open("3"), "log#3/12", 1))
	require.Equal(t, uint64(3), heartbeat(assignment(1, "p0:1")).GetEpoch(), "an outdated sender learns the assignment")
}

func TestFenceWaitsForASilentSenderForALimitedTime(t *testing.T) {
	var mu sync.Mutex // guards now
	now := time.Unix(1000, 0)
	server, err := handoff.NewServer(noopConsumer{}, traces, noop.Meter{})
	require.NoError(t, err)

	fence := partition.NewFence(partition.FenceConfig{
		Server: server, Store: new(memoryStore), Revoke: func(context.Context, func(string) bool) error { return nil }, Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return locked(&mu, &now) },
	})
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	wg.Go(func() { _ = fence.Run(ctx) })
	defer wg.Wait()
	defer cancel()

	interruptedAfter := func(d time.Duration, senders ...string) bool {
		mu.Lock()
		now = now.Add(d)
		mu.Unlock()

		for _, name := range senders {
			_, err := fence.Heartbeat(ctx, &handoffv1.HeartbeatRequest{Sender: name, Assignment: assignment(1, "p0:1")})
			require.NoError(t, err)
		}
		return fence.LastInterruption().Equal(locked(&mu, &now))
	}
	require.False(t, interruptedAfter(time.Second), "there is no assignment")
	require.Eventually(t, func() bool { return !interruptedAfter(time.Second, "a", "b") }, time.Minute, time.Millisecond)
	require.True(t, interruptedAfter(time.Hour), "a pause does not make the fence forget senders")
	require.True(t, interruptedAfter(time.Second, "a", "b"))
	require.False(t, interruptedAfter(time.Second, "a", "b"))

	interrupted := 0
	for range 60 {
		if interruptedAfter(time.Second, "a") {
			interrupted++
		}
	}
	require.Equal(t, 32, interrupted)
}
