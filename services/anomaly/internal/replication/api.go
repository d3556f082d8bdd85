package replication

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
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

type seriesServer struct {
	anomalyv1.SeriesServiceServer
	leader *Leader
}

// Series returns a SeriesService that reads from next and writes to the log.
func (l *Leader) Series(next anomalyv1.SeriesServiceServer) anomalyv1.SeriesServiceServer {
	return seriesServer{next, l}
}

func (s seriesServer) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) (*anomalyv1.AddIncrementsResponse, error) {
	if in.GetSource() == "" {
		return nil, rpc.InvalidArgument("source", "must not be empty")
	}
	applied := make(chan struct{})
	err := s.leader.accepting()
	if err == nil {
		err = s.leader.enqueue(ctx, kindIncrements, tenant.FromContext(ctx), in, func() { close(applied) })
	}
	if err == nil {
		select {
		case <-applied:
			return &anomalyv1.AddIncrementsResponse{}, nil
		case <-s.leader.stopped:
			err = errStopped
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return nil, status.Error(codes.Unavailable, err.Error())
}

type evidenceServer struct {
	evidencev1.SeriesEvidenceServiceServer
	leader *Leader
}

// Evidence returns a SeriesEvidenceService that reads from next and writes to the log.
func (l *Leader) Evidence(next evidencev1.SeriesEvidenceServiceServer) evidencev1.SeriesEvidenceServiceServer {
	return evidenceServer{next, l}
}

// ReportStoredTraces does not wait for the log, just as a single instance does not wait for its disk.
func (s evidenceServer) ReportStoredTraces(ctx context.Context, in *evidencev1.ReportStoredTracesRequest) (*evidencev1.ReportStoredTracesResponse, error) {
	err := s.leader.accepting()
	if err == nil {
		err = s.leader.enqueue(ctx, kindStoredTraces, tenant.FromContext(ctx), in, func() {})
	}
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &evidencev1.ReportStoredTracesResponse{}, nil
}
