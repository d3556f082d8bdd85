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

// tamperer is between a client and a server, and does harm to batch 3 when it comes for the first time.
type tamperer struct {
	harm func(t *tampered, r *handoffv1.PushRequest) error
	done atomic.Bool
}

func (t *tamperer) between(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return next(srv, &tampered{ServerStream: stream, by: t})
}

type tampered struct {
	grpc.ServerStream
	by    *tamperer
	again *handoffv1.PushRequest // comes next
}

func (t *tampered) RecvMsg(m any) error {
	r := m.(*handoffv1.PushRequest)
	if t.again != nil {
		proto.Merge(r, t.again)
		t.again = nil
		return nil
	}
	if err := t.ServerStream.RecvMsg(r); err != nil {
		return err
	}
	if r.GetPosition() == 3 && t.by.done.CompareAndSwap(false, true) {
		return t.by.harm(t, r)
	}
	return nil
}

func TestAClientHearsWhatGoesWrongOnTheWayAndNothingIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(t *tampered, r *handoffv1.PushRequest) error
		want handoff.Fault
	}{
		"gap": {func(t *tampered, r *handoffv1.PushRequest) error {
			proto.Reset(r)
			return t.ServerStream.RecvMsg(r)
		}, handoff.Fault{Kind: handoff.Gap, Text: "sequence: 4, want 3"}},
		"duplicate": {func(t *tampered, r *handoffv1.PushRequest) error {
			t.again = proto.CloneOf(r)
			return nil
		}, handoff.Fault{Kind: handoff.Duplicate, Batches: 1, Text: "1 batches came twice on a stream"}},
		"reordered": {func(_ *tampered, r *handoffv1.PushRequest) error {
			r.Position = 1
			return nil
		}, handoff.Fault{Kind: handoff.Reordered, Text: "position: 1, want above 2"}},
		"corrupt": {func(_ *tampered, r *handoffv1.PushRequest) error {
			r.Payload[0] ^= 1
			return nil
		}, handoff.Fault{Kind: handoff.Corrupt, Batches: 1}},
		"refused": {func(_ *tampered, r *handoffv1.PushRequest) error {
			r.Signal = handoffv1.Signal_SIGNAL_LOGS
			return nil
		}, handoff.Fault{Kind: handoff.Refused, Batches: 1, Items: 3, Text: "batch 3: signal: SIGNAL_LOGS, want SIGNAL_TRACES"}},
		"unreachable": {func(*tampered, *handoffv1.PushRequest) error {
			return fmt.Errorf("connection reset")
		}, handoff.Fault{Kind: handoff.Unreachable, Text: "connection reset"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecorder()
			w := newWire(t, r)
			w.kill()
			w.between = (&tamperer{harm: c.harm}).between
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
			if c.want.Text == "" {
				c.want.Text = f.Text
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

func TestAServerThatGoesDownInOrderIsNoFault(t *testing.T) {
	r := newRecorder()
	w := newWire(t, r)
	client := handoff.NewClient(w.conn, handoff.ClientOptions{Signal: traces})
	found := make(chan handoff.Fault, 10)
	client.OnFault(func(f handoff.Fault) { found <- f })
	background(t, client.Run)
	b, done := batch(1)
	require.NoError(t, client.Push(t.Context(), b))
	<-done
	w.service.Drain()
	w.kill()
	f := <-found // it did not come back
	require.Equal(t, handoff.Unreachable, f.Kind)
	require.NotContains(t, f.Text, "draining")
}
