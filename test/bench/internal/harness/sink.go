package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/test/harness/export"
)

// MaxMessageBytes matches the message size limit between services.
const MaxMessageBytes = 64 << 20

// Sink fakes the services downstream of ingestion. It acknowledges batches immediately.
type Sink struct {
	Peers   map[string]string // address by service name
	servers []*grpc.Server
	serving sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	items   map[handoffv1.Signal]uint64
	changed chan struct{} // closed with the next batch
}

var _ handoff.Consumer = (*Sink)(nil)

// NewSink starts one handoff server per signal. The caller must call Close.
func NewSink(ctx context.Context) (_ *Sink, err error) {
	s := &Sink{Peers: map[string]string{}, items: map[handoffv1.Signal]uint64{}, changed: make(chan struct{})}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()

	for service, signal := range map[string]handoffv1.Signal{
		"assembly": handoffv1.Signal_SIGNAL_TRACES, "logs": handoffv1.Signal_SIGNAL_LOGS, "anomaly": handoffv1.Signal_SIGNAL_METRICS,
	} {
		streams, err := handoff.NewServer(s, signal, noop.Meter{})
		if err != nil {
			return nil, err
		}

		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("listen for %s: %w", service, err)
		}

		server := grpc.NewServer(grpc.MaxRecvMsgSize(MaxMessageBytes),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{PermitWithoutStream: true}))
		handoffv1.RegisterHandoffServiceServer(server, streams)
		s.serving.Go(func() { _ = server.Serve(listener) }) // a failure shows up in AwaitSpans
		s.servers, s.Peers[service] = append(s.servers, server), listener.Addr().String()
	}
	return s, nil
}

// Close stops the servers.
func (s *Sink) Close() {
	for _, server := range s.servers {
		server.Stop()
	}
	s.serving.Wait()
}

// Push counts and acknowledges a batch.
func (s *Sink) Push(_ context.Context, b handoff.Batch) error {
	s.mu.Lock()
	s.items[b.Signal] += uint64(b.Items)
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	b.Done()
	return nil
}

// AwaitSpans waits until at least n spans have arrived.
func (s *Sink) AwaitSpans(ctx context.Context, n uint64) error {
	for {
		s.mu.Lock()
		spans, changed := s.items[handoffv1.Signal_SIGNAL_TRACES], s.changed
		s.mu.Unlock()
		if spans >= n {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("%d of %d spans were forwarded", spans, n), context.Cause(ctx))
		}
	}
}

// Spans returns the number of spans received.
func (s *Sink) Spans() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.items[handoffv1.Signal_SIGNAL_TRACES]
}

// NewDiscardServer returns a gRPC server that replies to any unary call with an empty message.
func NewDiscardServer() *grpc.Server {
	return grpc.NewServer(grpc.MaxRecvMsgSize(MaxMessageBytes), grpc.ForceServerCodecV2(export.Codec{}),
		grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			var body []byte
			if err := s.RecvMsg(&body); err != nil {
				return err
			}
			return s.SendMsg([]byte{})
		}))
}
