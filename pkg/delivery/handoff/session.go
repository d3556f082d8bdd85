package handoff

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// session is the server-side state of a stream.
type session struct {
	server      *Server
	sender      string
	cancel      context.CancelFunc // ends the stream
	stopPushing context.CancelFunc // stops calls to the consumer, but not responses
	ended       chan struct{}      // closed once the session has stopped using the consumer
	pushing     chan struct{}      // semaphore held during a call to the consumer
	tracker     Tracker
	advanced    chan struct{} // signaled when the tracker may have advanced
	readErr     chan error    // result of run; nil if the client closed the stream

	sequence, position uint64 // of the previous batch
	duplicates         atomic.Uint64

	mu       sync.Mutex                     // guards progress
	progress map[uint64]*handoffv1.Progress // unsent reports by position
}

// run receives and pushes batches sequentially until the stream ends.
func (s *session) run(ctx context.Context, stream handoffv1.HandoffService_PushServer) {
	defer s.server.unregister(s)

	for {
		r, err := recv(stream)
		if r != nil {
			err = s.handle(ctx, r)
		}
		if r == nil || err != nil {
			s.readErr <- err
			return
		}
	}
}

func (s *session) handle(ctx context.Context, r *handoffv1.PushRequest) error {
	if s.sender == "" {
		if l := len(r.GetSender()); l < 1 || l > maxSenderBytes {
			return status.Errorf(codes.InvalidArgument, "sender must be 1 to %d bytes long, got %d", maxSenderBytes, l)
		}

		s.sender = r.GetSender()
		if err := s.server.register(ctx, s); err != nil {
			return status.FromContextError(err).Err()
		}
		if err := s.server.admit(ctx, s.sender); err != nil {
			return err
		}
	}

	fresh, err := s.check(ctx, r)
	if !fresh || err != nil {
		return err
	}

	position := r.GetPosition() // the callbacks must not keep the payload in memory
	s.tracker.Begin(position)

	b := Batch{
		Sender: r.GetSender(), Position: r.GetPosition(), TotalItems: r.GetTotalItems(), Items: int(r.GetItems()),
		Signal: r.GetSignal(), Tenant: r.GetTenant(), Payload: r.GetPayload(), Checksum: r.GetCrc32C(),
		Done:       sync.OnceFunc(func() { s.done(position) }),
		Progress:   Progress{TraceIDs: r.GetProgress().GetTraceIds(), Counted: r.GetProgress().GetCounted()},
		OnProgress: func(p Progress) { s.addProgress(position, p) },
	}
	if r.GetReceiveTime() != nil {
		b.ReceiveTime = r.GetReceiveTime().AsTime()
	}
	s.server.metrics.received.Add(ctx, 1)
	return s.push(ctx, b)
}

// push passes b to the consumer unless the session was canceled.
func (s *session) push(ctx context.Context, b Batch) error {
	s.pushing <- struct{}{}
	defer func() { <-s.pushing }()

	err := ctx.Err()
	if err == nil {
		err = s.server.consumer.Push(ctx, b)
	}
	if err != nil && ctx.Err() != nil {
		return status.Error(codes.Aborted, "stream was canceled")
	}
	if err != nil {
		return pushError(b.Position, err)
	}
	return nil
}

// check validates a request and returns false for a duplicate. A gap, reordering or checksum
// mismatch ends the stream so that the client resends; continuing would acknowledge missing
// batches.
func (s *session) check(ctx context.Context, r *handoffv1.PushRequest) (fresh bool, err error) {
	m := s.server.metrics
	switch {
	case r.GetSender() != s.sender:
		return false, status.Errorf(codes.InvalidArgument, "got sender %q on a stream opened by %q", r.GetSender(), s.sender)
	case r.GetSequence() <= s.sequence:
		m.duplicates.Add(ctx, 1)
		s.duplicates.Add(1)
		s.wake()
		return false, nil
	case r.GetSequence() > s.sequence+1:
		m.gaps.Add(ctx, 1)
		return false, reasonError(codes.DataLoss, gapReason, "got sequence number %d, expected %d", r.GetSequence(), s.sequence+1)
	case r.GetPosition() <= s.position:
		m.reordered.Add(ctx, 1)
		return false, reasonError(codes.DataLoss, reorderedReason, "position %d is not greater than the previous position %d", r.GetPosition(), s.position)
	case len(r.GetTenant()) > maxTenantBytes:
		m.rejected.Add(ctx, 1)
		return false, rejectError(r.GetPosition(), fmt.Sprintf("tenant has %d bytes, exceeding the limit of %d", len(r.GetTenant()), maxTenantBytes))
	case Checksum(r.GetPayload()) != r.GetCrc32C():
		m.corrupt.Add(ctx, 1)
		return false, reasonError(codes.DataLoss, corruptReason, "batch %d has CRC-32C %08x, expected %08x",
			r.GetPosition(), Checksum(r.GetPayload()), r.GetCrc32C())
	case r.GetSignal() != s.server.signal:
		m.rejected.Add(ctx, 1)
		return false, rejectError(r.GetPosition(), fmt.Sprintf("got signal %v, expected %v", r.GetSignal(), s.server.signal))
	}

	s.sequence, s.position = r.GetSequence(), r.GetPosition()
	return true, nil
}

// done implements Batch.Done. It may be called after the stream has ended.
func (s *session) done(position uint64) {
	s.tracker.Done(position)
	s.wake()
}

// addProgress implements Batch.OnProgress. It may be called after the stream has ended.
func (s *session) addProgress(position uint64, p Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()

	report := s.progress[position]
	if report == nil {
		report = &handoffv1.Progress{Position: position}
		s.progress[position] = report
	}

	report.TraceIds, report.Counted = append(report.TraceIds, p.TraceIDs...), report.GetCounted() || p.Counted
	s.wake()
}

// takeProgress removes the unsent reports and returns those for batches after a position.
func (s *session) takeProgress(after uint64) (reports []*handoffv1.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for position, report := range s.progress {
		if position > after {
			reports = append(reports, report)
		}
	}
	clear(s.progress)
	return reports
}

// wake signals the acknowledging goroutine.
func (s *session) wake() {
	select {
	case s.advanced <- struct{}{}:
	default:
	}
}
