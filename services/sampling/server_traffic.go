package sampling

import (
	"context"
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/rpc"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const maxReported = 10_000

func (v *server) ReportTraffic(ctx context.Context, in *samplingv1.ReportTrafficRequest) (*samplingv1.ReportTrafficResponse, error) {
	if err := checkReport(in); err != nil {
		return nil, err
	}
	part, leads := v.s.traffic.add(in)
	if !leads {
		return forward(ctx, v.s, v.s.replicas[0], in, (*remote).ReportTraffic)
	}
	return &samplingv1.ReportTrafficResponse{Epoch: v.s.policies().GetEpoch(), BudgetPart: part}, nil
}

func (v *server) GetTrial(ctx context.Context, in *samplingv1.GetTrialRequest) (*samplingv1.GetTrialResponse, error) {
	out, leads := v.s.traffic.trialNow()
	if !leads {
		return forward(ctx, v.s, v.s.replicas[0], in, (*remote).GetTrial)
	}
	if out == nil {
		return nil, rpc.NotFound("policy set", "trial")
	}
	return out, nil
}

func checkReport(in *samplingv1.ReportTrafficRequest) error {
	var faults rpc.Violations
	if n := len(in.GetNode()); n < 1 || n > 64 {
		faults.Add("node", fmt.Sprintf("must be 1 to 64 characters, got %d", n))
	}
	if in.GetSequence() == 0 {
		faults.Add("sequence", "must be positive")
	}
	if p := in.GetPeriod(); p.CheckValid() != nil || p.AsDuration() <= 0 {
		faults.Add("period", fmt.Sprintf("must be positive, got %v", p.AsDuration()))
	}
	for _, list := range []struct {
		name string
		n    int
	}{{"keys", len(in.GetKeys())}, {"roots", len(in.GetRoots())}, {"trial", len(in.GetTrial())}} {
		if list.n > maxReported {
			faults.Add(list.name, fmt.Sprintf("%d elements exceed the limit of %d", list.n, maxReported))
			return faults.Err() // avoid one violation per element
		}
	}
	amount := func(field string, i int, name string, n float64) {
		if !(n >= 0 && n <= math.MaxFloat32) { // the upper bound keeps sums finite
			faults.Add(fmt.Sprintf("%s[%d].%s", field, i, name), fmt.Sprintf("must be finite and non-negative, got %v", n))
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
	return faults.Err()
}
