package router

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

const backlogInterval, backlogTimeout = 500 * time.Millisecond, 2 * time.Second

// AnomalyClient receives backlog reports.
type AnomalyClient interface {
	ReportBacklog(ctx context.Context, in *anomalyv1.ReportBacklogRequest, opts ...grpc.CallOption) (*anomalyv1.ReportBacklogResponse, error)
}

// ReportBacklogs reports the unacknowledged batches of Triflow's own services until ctx is canceled.
func (r *Router) ReportBacklogs(ctx context.Context, to AnomalyClient) error {
	started := timestamppb.New(r.opts.Now())
	for range ctxtime.TicksFromNow(ctx, backlogInterval) {
		report := &anomalyv1.ReportBacklogRequest{Source: r.streams[0].senderID(), StartTime: started}
		for _, s := range r.streams {
			if b := s.ledger.backlog(s.wal.Stats().Total); b != nil {
				b.Signal = queue.ProtoSignal(s.Signal)
				report.Backlogs = append(report.Backlogs, b)
			}
		}

		callCtx, cancel := context.WithTimeout(ctx, backlogTimeout)
		if _, err := to.ReportBacklog(callCtx, report); err != nil {
			r.opts.Log.Debug("failed to report the backlog", "error", err) // the next report replaces it
		}
		cancel()
	}
	return nil
}

// backlog describes the unacknowledged items among the first accepted ones, or returns nil.
func (l *ledger) backlog(accepted uint64) *anomalyv1.Backlog {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done >= accepted {
		return nil
	}

	b := &anomalyv1.Backlog{}
	if n := len(l.pending); n > 0 {
		b.ReceiveTime = timestamppb.New(l.pending[0].at)
		if last := l.pending[n-1]; last.total >= accepted {
			b.LastReceiveTime = timestamppb.New(last.at)
		}
	}
	return b
}
