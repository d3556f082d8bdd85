package assembly

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func (v *server) ListClockOffsets(_ context.Context, req *assemblyv1.ListClockOffsetsRequest) (*assemblyv1.ListClockOffsetsResponse, error) {
	reference, all := v.querier.ClockOffsets(req.GetReference())
	if reference != req.GetReference() && req.GetReference() != "" {
		return nil, rpc.NotFound("host", req.GetReference())
	}
	resp := &assemblyv1.ListClockOffsetsResponse{Reference: reference}
	for _, c := range all {
		m := clockOffset(c.Host, c.Offset)
		m.Calls, m.LastSeenTime = c.Calls, timestamppb.New(c.Seen)
		resp.Clocks = append(resp.Clocks, m)
	}
	return resp, nil
}
