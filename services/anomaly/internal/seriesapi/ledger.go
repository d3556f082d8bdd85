package seriesapi

import (
	"context"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// GetLedger implements anomalyv1.SeriesServiceServer, except for the unevaluated counts.
func (srv *Server) GetLedger(ctx context.Context, _ *anomalyv1.GetLedgerRequest) (*anomalyv1.GetLedgerResponse, error) {
	l, err := srv.store.Ledger(ctx)
	if err != nil {
		return nil, status.Error(codeOf(err), err.Error())
	}
	out := &anomalyv1.GetLedgerResponse{
		Stored: l.Points[metricstore.Stored], Duplicates: l.Points[metricstore.Duplicate], Discarded: discarded(l.Points),
		DiscardedSpanIncrements: discarded(l.SpanIncrements), DiscardedLogIncrements: discarded(l.LogIncrements),
	}
	for _, n := range l.Points {
		out.Received += n
	}
	return out, nil
}

func discarded(counts metricstore.Counts) map[string]uint64 {
	byReason := map[string]uint64{}
	for outcome, n := range counts {
		if outcome != metricstore.Stored && outcome != metricstore.Duplicate {
			byReason[string(outcome)] = n
		}
	}
	return byReason
}
