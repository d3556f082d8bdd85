package replication

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Push implements handoff.Consumer for metrics. The streams of its senders must end with the term, so
// that they resend the batches that are not done.
func (l *Leader) Push(ctx context.Context, b handoff.Batch) error {
	return l.enqueue(ctx, kindMetrics, b.Tenant, &handoffv1.PushRequest{
		Sender: b.Sender, Position: b.Position, Items: uint32(b.Items), ReceiveTime: timestamppb.New(b.ReceiveTime), Payload: b.Payload,
	}, b.Done)
}

// accepting fails while the log or the store cannot be written, so that callers do not wait for it.
func (l *Leader) accepting() error {
	if err := l.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// AddIncrements returns when a request has been written to the log and applied.
func (l *Leader) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) error {
	if err := l.accepting(); err != nil {
		return err
	}

	applied := make(chan struct{})
	if err := l.enqueue(ctx, kindIncrements, tenant.FromContext(ctx), in, func() { close(applied) }); err != nil {
		return err
	}

	select {
	case <-applied:
		return nil
	case <-l.stopped:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}
