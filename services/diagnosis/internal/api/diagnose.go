package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const defaultRange, maxRange = 5 * time.Minute, 24 * time.Hour

func (srv *server) Diagnose(ctx context.Context, in *diagnosisv1.DiagnoseRequest) (out *diagnosisv1.DiagnoseResponse, err error) {
	extent, err := srv.Analyzer.Extent(ctx)
	if err != nil {
		return nil, status.Convert(err).Err()
	}

	latest := extent.End
	if latest == 0 {
		latest = evidence.TimeOf(srv.Now())
	}

	r, err := DiagnosisRange(in, latest)
	if err != nil {
		return nil, err
	}

	if out, err = srv.Analyzer.Diagnose(ctx, r, in.GetService()); err != nil {
		return nil, err
	}

	for _, i := range append([]*diagnosisv1.Incident{out.GetDiagnosis()}, out.GetConcurrent()...) {
		i.View = incidentview.Build(i)
	}

	return out, nil
}

// DiagnosisRange returns the range of a request, or an INVALID_ARGUMENT error.
func DiagnosisRange(in *diagnosisv1.DiagnoseRequest, defaultEnd evidence.Time) (evidence.Range, error) {
	var violations rpc.Violations
	violations.Check("start_time", checkTime(in.GetStartTime()))
	violations.Check("end_time", checkTime(in.GetEndTime()))

	r := evidence.Range{End: defaultEnd}
	if in.GetEndTime() != nil {
		r.End = evidence.TimeOf(in.GetEndTime().AsTime())
	}

	r.Start = r.End.Add(-defaultRange)
	if in.GetStartTime() != nil {
		r.Start = evidence.TimeOf(in.GetStartTime().AsTime())
	}
	if r.Start >= r.End || r.Start < r.End.Add(-maxRange) {
		violations.Add("start_time", fmt.Sprintf("must be within the %.0f hours before end_time (%s)", maxRange.Hours(), r.End.UTC().Format(time.RFC3339)))
	}
	return r, violations.Err()
}
