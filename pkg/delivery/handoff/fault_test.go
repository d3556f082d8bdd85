package handoff_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// tamperer is a server interceptor that interferes with the first delivery of batch 3.
type tamperer struct {
	tamper func(t *tamperedStream, r *handoffv1.PushRequest) error
	done   atomic.Bool
}

func (t *tamperer) intercept(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return next(srv, &tamperedStream{ServerStream: stream, tamperer: t})
}

type tamperedStream struct {
	grpc.ServerStream
	tamperer *tamperer
	replay   *handoffv1.PushRequest // returned by the next RecvMsg
}

func (t *tamperedStream) RecvMsg(m any) error {
	r := m.(*handoffv1.PushRequest)
	if t.replay != nil {
		proto.Merge(r, t.replay)
		t.replay = nil
		return nil
	}
	if err := t.ServerStream.RecvMsg(r); err != nil {
		return err
	}
	if r.GetPosition() == 3 && t.tamperer.done.CompareAndSwap(false, true) {
		return t.tamperer.tamper(t, r)
	}
	return nil
}

func TestStreamFaultsAreReportedAndRecovered(t *testing.T) {
	for name, c := range map[string]struct {
		tamper func(t *tamperedStream, r *handoffv1.PushRequest) error
		want   handoff.Fault
	}{
		"gap": {func(t *tamperedStream, r *handoffv1.PushRequest) error {
			proto.Reset(r)
			return t.ServerStream.RecvMsg(r)
		}, handoff.Fault{Kind: handoff.Gap, Message: "got sequence number 4, expected 3"}},
		"duplicate": {func(t *tamperedStream, r *handoffv1.PushRequest) error {
			t.replay = proto.CloneOf(r)
			return nil
		}, handoff.Fault{Kind: handoff.Duplicate, Batches: 1, Message: "1 duplicate batches on the stream"}},
		"reordered": {func(_ *tamperedStream, r *handoffv1.PushRequest) error {
			r.Position = 1
			return nil
		}, handoff.Fault{Kind: handoff.Reordered, Message: "position 1 is not greater than the previous position 2"}},
		"corrupt": {func(_ *tamperedStream, r *handoffv1.PushRequest) error {
			r.Payload[0] ^= 1
			return nil
		}, handoff.Fault{Kind: handoff.Corrupt, Batches: 1}},
		"rejected": {func(_ *tamperedStream, r *handoffv1.PushRequest) error {
			r.Signal = handoffv1.Signal_SIGNAL_LOGS
			return nil
		}, handoff.Fault{Kind: handoff.Rejected, Batches: 1, Items: 3, Message: "batch 3: got signal SIGNAL_LOGS, expected SIGNAL_TRACES"}},
		"unreachable": {func(*tamperedStream, *handoffv1.PushRequest) error {
			return fmt.Errorf("connection reset")
		}, handoff.Fault{Kind: handoff.Unreachable, Message: "connection reset"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecorder()
			w := newTestServer(t, r)
			w.kill()
			w.intercept = (&tamperer{tamper: c.tamper}).intercept
			w.start(t, r)
			client := handoff.NewClient(w.conn, handoff.ClientOptions{Signal: traces})
			found := make(chan handoff.Fault, 10)
			client.OnFault(func(f handoff.Fault) { found <- f })
			background(t, client.Run)

			for p := uint64(1); p <= 5; p++ {
				b, _ := batch(p)
				require.NoError(t, client.Push(t.Context(), b))
			}

			f := <-found
			if c.want.Message == "" {
				c.want.Message = f.Message
			}
			require.Equal(t, c.want, f)

			seen := map[uint64]bool{}
			for n := 4; len(seen) < 4; n++ {
				for _, b := range r.wait(t, n) {
					seen[b.Position] = true
				}
			}
		})
	}
}

func TestDrainIsNotAFault(t *testing.T) {
	r := newRecorder()
	w := newTestServer(t, r)
	client := handoff.NewClient(w.conn, handoff.ClientOptions{Signal: traces})
	found := make(chan handoff.Fault, 10)
	client.OnFault(func(f handoff.Fault) { found <- f })
	background(t, client.Run)

	b, done := batch(1)
	require.NoError(t, client.Push(t.Context(), b))
	<-done
	w.service.Drain()
	w.kill()

	f := <-found // caused by the failed reconnect
	require.Equal(t, handoff.Unreachable, f.Kind)
	require.NotContains(t, f.Message, "draining")
}
