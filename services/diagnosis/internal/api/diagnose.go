package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const defaultRange, maxRange = 5 * time.Minute, 24 * time.Hour

func (srv *server) Diagnose(ctx context.Context, in *diagnosisv1.DiagnoseRequest) (out *diagnosisv1.DiagnoseResponse, err error) {
	extent, err := srv.Source.Extent(ctx)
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

	if out, err := srv.diagnoseFromIncidents(ctx, r, in.GetService()); out != nil || err != nil {
		return out, err
	}

	err = srv.Source.AdHoc(ctx, r, in.GetService(), func(input analysis.Input) (err error) {
		out, err = input.Diagnose(r, in.GetService())
		return err
	})
	if errors.Is(err, analysis.ErrUnknownService) {
		return nil, status.Error(codes.NotFound, err.Error())
	}
	return out, err
}

// diagnoseFromIncidents returns the diagnosis of the most severe open incident that covers a service
// and a range, with the other incidents of the range as concurrent faults. It returns nil if there is
// no such incident.
func (srv *server) diagnoseFromIncidents(ctx context.Context, r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error) {
	if service == "" {
		return nil, nil
	}

	records, err := srv.Store.Select(tenant.FromContext(ctx), maxPage, func(e store.Entry) bool {
		return e.Cause != "" && e.Window.Fault.Overlaps(r)
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	var incidents []*diagnosisv1.Incident
	var answer *diagnosisv1.Incident
	precedents := srv.Store.View(tenant.FromContext(ctx)).Precedents()

	for _, record := range records {
		i := report.Public(record)
		history.Apply(i, record, precedents) // an earlier correction lowers the verdict
		incidents = append(incidents, i)

		isMostSevere := answer == nil || i.GetSeverity() > answer.GetSeverity()
		if isMostSevere && covers(i, r, service) {
			answer = i
		}
	}
	if answer == nil {
		return nil, nil
	}

	out := &diagnosisv1.DiagnoseResponse{Diagnosis: diagnosisOf(answer)}
	for _, i := range incidents {
		if i != answer {
			out.Concurrent = append(out.Concurrent, diagnosisOf(i))
		}
	}
	return out, nil
}

// covers reports whether an incident that overlaps r is open and affects a service. A range that starts
// before the incident must include its latest symptom, because it may concern an earlier problem.
func covers(i *diagnosisv1.Incident, r evidence.Range, service string) bool {
	fault := report.Fault(i)
	isEarlier := r.Start < fault.Start && r.End < fault.End
	if isEarlier || !report.IsOpen(i) {
		return false
	}
	return slices.ContainsFunc(i.GetServiceIds(), func(id string) bool { return entity.MatchService(service, id) })
}

// diagnosisOf returns the fields of an incident that an on-demand diagnosis has, and its feedback.
func diagnosisOf(i *diagnosisv1.Incident) *diagnosisv1.Incident {
	return &diagnosisv1.Incident{
		Title: i.GetTitle(), StartTime: i.GetStartTime(), EndTime: i.GetLastTime(), Warnings: i.GetWarnings(),
		Verdict: i.GetVerdict(), Causes: i.GetCauses(), RejectedCauses: i.GetRejectedCauses(), Changes: i.GetChanges(),
		Services: i.GetServices(), ServiceIds: i.GetServiceIds(), Feedback: i.GetFeedback(),
		Namespace: i.GetNamespace(), Cluster: i.GetCluster(), Environment: i.GetEnvironment(),
	}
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
