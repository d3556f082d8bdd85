package api

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func (srv *server) GetTraceLogs(ctx context.Context, in *logsv1.GetTraceLogsRequest) (*logsv1.GetTraceLogsResponse, error) {
	var violations rpc.Violations
	trace, err := id.ParseTrace(in.GetTraceId())
	violations.Check("trace_id", err)
	if c := in.GetMinConfidence(); !(c >= 0 && c <= 1) {
		violations.Add("min_confidence", fmt.Sprintf("must be between 0 and 1, got %v", c))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	t, err := srv.lookup(ctx)
	if t == nil {
		return &logsv1.GetTraceLogsResponse{}, err
	}

	out, err := srv.traceLogs.Find(ctx, t.Records(), trace, in.GetMinConfidence())
	if err != nil {
		return nil, toStatus(err)
	}
	var records []*logsv1.LogRecord
	for _, m := range out.GetMatches() {
		records = append(records, m.GetLog())
	}
	t.SetTemplates(records...)
	parameterSet(records...)
	return out, nil
}
