package handoff

import (
	"context"
	"errors"
	"io"
	"sync"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	maxSenderBytes = 128
	maxTenantBytes = 128
)

// Server implements HandoffService by passing batches to a Consumer.
type Server struct {
	handoffv1.UnimplementedHandoffServiceServer
	consumer Consumer
	signal   handoffv1.Signal
	metrics  *metrics
	draining chan struct{}
	drain    func()
	admit    func(ctx context.Context, sender string) error

	mu       sync.Mutex          // guards sessions
	sessions map[string]*session // by sender
}

// NewServer returns a server for one signal.
func NewServer(consumer Consumer, signal handoffv1.Signal, meter metric.Meter) (*Server, error) {
	m, err := newMetrics(meter)
	if err != nil {
		return nil, err
	}

	s := &Server{
		consumer: consumer, signal: signal, metrics: m,
		draining: make(chan struct{}), sessions: make(map[string]*session),
		admit: func(context.Context, string) error { return nil },
	}
	s.drain = sync.OnceFunc(func() { close(s.draining) })
	return s, nil
}

// Drain fails current and future streams with Unavailable so that clients retry or fail over.
func (s *Server) Drain() { s.drain() }

// SetAdmission registers a check that runs before the first batch of each stream, with the stream's
// context. Its error ends the stream. SetAdmission must be called before the server is used.
func (s *Server) SetAdmission(admit func(ctx context.Context, sender string) error) { s.admit = admit }

// Disconnect ends the streams of the matching senders with Aborted. Once they have stopped using the
// consumer, it calls finish. Each stream then sends the acknowledgments and progress that were reported
// before finish returned. Streams that Disconnect misses have yet to be admitted.
func (s *Server) Disconnect(match func(sender string) bool, finish func()) {
	var matched []*session
	s.mu.Lock()
	for sender, sess := range s.sessions {
		if match(sender) {
			sess.stopPushing()
			matched = append(matched, sess)
		}
	}
	s.mu.Unlock()

	for _, sess := range matched {
		// Do not wait for the stream to end: it can be blocked in a write to a paused sender.
		sess.pushing <- struct{}{}
		<-sess.pushing
	}
	finish()

	for _, sess := range matched {
		sess.cancel()
	}
}

// Push implements handoffv1.HandoffServiceServer. It sends acknowledgments while a second goroutine
// receives batches.
func (s *Server) Push(stream handoffv1.HandoffService_PushServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()

	pushCtx, stopPushing := context.WithCancel(ctx)
	defer stopPushing()

	sess := &session{
		server: s, cancel: cancel, stopPushing: stopPushing, ended: make(chan struct{}), pushing: make(chan struct{}, 1),
		advanced: make(chan struct{}, 1), readErr: make(chan error, 1), progress: make(map[uint64]*handoffv1.Progress),
	}

	go sess.run(pushCtx, stream) // exits when this function returns
	var acked, reportedDuplicates uint64
	for closed := false; ; {
		var end error // returned after the last response
		select {
		case <-sess.advanced:
		case err := <-sess.readErr:
			if err != nil && pushCtx.Err() == nil {
				return err
			}

			closed = err == nil // the client closed its side; keep acknowledging batches in flight
		case <-s.draining:
			end = reasonError(codes.Unavailable, drainingReason, "server is draining")
		case <-ctx.Done():
			end = status.Error(codes.Aborted, "stream was disconnected or superseded by a newer stream from the same sender")
		}

		position, duplicates := sess.tracker.Position(), sess.duplicates.Load()
		if progress := sess.takeProgress(position); position > acked || duplicates > reportedDuplicates || len(progress) > 0 {
			if err := stream.Send(&handoffv1.PushResponse{DonePosition: position, Duplicates: duplicates, Progress: progress}); err != nil {
				return err
			}

			acked, reportedDuplicates = position, duplicates
		}

		if end != nil {
			return end
		}
		if closed && sess.tracker.Pending() == 0 {
			return nil
		}
	}
}

// register makes a session the only one for its sender. It cancels any previous session and waits
// for it to stop using the consumer.
func (s *Server) register(ctx context.Context, sess *session) error {
	for {
		s.mu.Lock()
		previous := s.sessions[sess.sender]
		if previous == nil {
			s.sessions[sess.sender] = sess
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		previous.cancel()

		select {
		case <-previous.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Server) unregister(sess *session) {
	s.mu.Lock()
	if s.sessions[sess.sender] == sess {
		delete(s.sessions, sess.sender)
	}
	s.mu.Unlock()
	close(sess.ended)
}

// pushError converts a consumer error to a gRPC status.
func pushError(position uint64, err error) error {
	if IsPermanent(err) {
		return rejectError(position, err.Error())
	}
	return status.Error(codes.Unavailable, err.Error())
}

// recv returns the next request, or nil at the end of the stream.
func recv(stream handoffv1.HandoffService_PushServer) (*handoffv1.PushRequest, error) {
	r, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	return r, err
}
