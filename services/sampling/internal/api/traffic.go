package api

import (
	"context"
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const maxReportElements = 10_000

// ReportTraffic passes a node's traffic counts to the leader's adaptive controller.
func (s *Server) ReportTraffic(ctx context.Context, in *samplingv1.ReportTrafficRequest) (*samplingv1.ReportTrafficResponse, error) {
	if err := validateReport(in); err != nil {
		return nil, err
	}

	share, isLeader := s.deps.Adaptive.For(tenant.FromContext(ctx)).Report(in)
	if !isLeader {
		return forward(ctx, s, s.primary, in, (*peerClient).ReportTraffic)
	}
	return &samplingv1.ReportTrafficResponse{Epoch: s.documents(ctx).Policies().GetEpoch(), BudgetFraction: share}, nil
}

// GetShadow compares the verdicts of the shadow and active policy sets.
func (s *Server) GetShadow(ctx context.Context, in *samplingv1.GetShadowRequest) (*samplingv1.GetShadowResponse, error) {
	out, isLeader := s.deps.Adaptive.For(tenant.FromContext(ctx)).Shadow()
	if !isLeader {
		return forward(ctx, s, s.primary, in, (*peerClient).GetShadow)
	}
	if out == nil {
		return nil, rpc.NotFound("policy set", "shadow")
	}
	return out, nil
}

func validateReport(in *samplingv1.ReportTrafficRequest) error {
	var violations rpc.Violations
	if n := len(in.GetNode()); n < 1 || n > 64 {
		violations.Add("node", fmt.Sprintf("must be 1 to 64 characters, got %d", n))
	}
	if in.GetSequence() == 0 {
		violations.Add("sequence", "must be positive")
	}
	if p := in.GetPeriod(); p.CheckValid() != nil || p.AsDuration() <= 0 {
		violations.Add("period", fmt.Sprintf("must be positive, got %v", p.AsDuration()))
	}

	for _, list := range []struct {
		name string
		n    int
	}{{"keys", len(in.GetKeys())}, {"roots", len(in.GetRoots())}, {"shadow", len(in.GetShadow())}} {
		if list.n > maxReportElements {
			violations.Add(list.name, fmt.Sprintf("%d elements exceed the limit of %d", list.n, maxReportElements))
			return violations.Err() // avoid one violation per element
		}
	}

	amount := func(field string, i int, name string, n float64) {
		if !(n >= 0 && n <= math.MaxFloat32) { // the upper bound keeps sums finite
			violations.Add(fmt.Sprintf("%s[%d].%s", field, i, name), fmt.Sprintf("must be finite and non-negative, got %v", n))
		}
	}
	for i, k := range in.GetKeys() {
		amount("keys", i, "traces", k.GetTraces())
		amount("keys", i, "spans", k.GetSpans())
		amount("keys", i, "bytes", k.GetBytes())
	}

	for i, r := range in.GetRoots() {
		amount("roots", i, "adjusted", r.GetAdjusted())
	}
	return violations.Err()
}
