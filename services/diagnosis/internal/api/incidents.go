package api

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func (srv *server) ListIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest) (*diagnosisv1.ListIncidentsResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultPage, maxPage)
	during := parseInterval(&violations, in.GetStartTime(), in.GetEndTime())
	checkListEnums(&violations, in)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	name := tenant.FromContext(ctx)
	out := new(diagnosisv1.ListIncidentsResponse)
	if t := srv.Follower.AnalyzedTime(name); !t.IsZero() { // read first, so that the incidents are no older
		out.AnalyzedTime = timestamppb.New(t)
	}

	if t, ok := srv.Follower.AnalyzedUntil(name); ok {
		out.AnalyzedUntil = timestamppb.New(t.UTC())
	}

	incidents, err := srv.findIncidents(ctx, in, during, before, size+1)
	if err != nil {
		return nil, err
	}
	if len(incidents) > size {
		incidents = incidents[:size]
		out.NextPageToken = pagination.Encode(in, incidents[size-1].GetId())
	}

	if err := srv.setMutes(ctx, incidents...); err != nil {
		return nil, err
	}

	for _, i := range incidents {
		if in.GetView() == diagnosisv1.ListView_LIST_VIEW_BASIC {
			out.Incidents = append(out.Incidents, basicView(i))
			continue
		}

		srv.addOpinion(ctx, i)
		out.Incidents = append(out.Incidents, report.Summary(i))
	}
	return out, nil
}

func checkListEnums(violations *rpc.Violations, in *diagnosisv1.ListIncidentsRequest) {
	if _, known := diagnosisv1.IncidentState_name[int32(in.GetState())]; !known {
		violations.Add("state", fmt.Sprintf("unknown IncidentState %d", in.GetState()))
	}
	if _, known := diagnosisv1.ListView_name[int32(in.GetView())]; !known {
		violations.Add("view", fmt.Sprintf("unknown ListView %d", in.GetView()))
	}

	for _, severity := range in.GetSeverity() {
		if severity < diagnosisv1.Severity_SEVERITY_INFO || severity > diagnosisv1.Severity_SEVERITY_CRITICAL {
			violations.Add("severity", fmt.Sprintf("must be INFO, WARNING or CRITICAL, got %v", severity))
			return
		}
	}
}

// findIncidents returns up to limit matching incidents, latest first. Unless before is empty, their
// IDs are less than before.
func (srv *server) findIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest, during interval, before string, limit int) ([]*diagnosisv1.Incident, error) {
	name := tenant.FromContext(ctx)
	precedents := srv.Store.View(name).Precedents()

	var found []*diagnosisv1.Incident
	for ctx.Err() == nil {
		records, err := srv.Store.Select(name, limit, func(e store.Entry) bool {
			return (before == "" || e.ID < before) && matchesEntry(in, during, e)
		})
		if err != nil {
			return nil, status.Error(codes.Internal, err.Error())
		}

		// The index does not have the severity that users see, because an earlier false alarm can lower it.
		for _, record := range records {
			before = record.GetIncident().GetId()
			if i := summarize(record, precedents); matchesGrade(in, i) {
				found = append(found, i)
			}
			if len(found) == limit {
				return found, nil
			}
		}

		if len(records) < limit {
			return found, nil
		}
	}
	return nil, status.FromContextError(ctx.Err()).Err()
}

// matchesEntry applies the filters that need only the index.
func matchesEntry(in *diagnosisv1.ListIncidentsRequest, during interval, e store.Entry) bool {
	startedBeforeEnd := e.Fault.Start < during.end
	lastedUntilStart := isOpen(e) || e.Fault.End >= during.start
	if !startedBeforeEnd || !lastedUntilStart {
		return false
	}

	wantsOpen := in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	if in.GetState() != 0 && isOpen(e) != wantsOpen {
		return false
	}

	// A stated cause need not have had symptoms.
	if e.Stated != "" && entity.MatchService(in.GetService(), e.Stated) {
		return true
	}

	for _, id := range e.Services {
		if entity.MatchService(in.GetService(), id) {
			return true
		}
	}
	return false
}

// matchesGrade applies the filters by severity and team.
func matchesGrade(in *diagnosisv1.ListIncidentsRequest, i *diagnosisv1.Incident) bool {
	hasSeverity := len(in.GetSeverity()) == 0 || slices.Contains(in.GetSeverity(), i.GetSeverity())
	hasTeam := in.GetTeam() == "" || in.GetTeam() == i.GetTeam() || slices.Contains(i.GetOtherTeams(), in.GetTeam())
	return hasSeverity && hasTeam
}

// summarize returns an incident in the form that lists have.
func summarize(record *diagnosisv1.IncidentRecord, precedents []*history.Precedent) *diagnosisv1.Incident {
	i := report.Public(record)
	history.Apply(i, record, precedents)
	return report.Summary(i)
}

// basicView returns the fields of LIST_VIEW_BASIC.
func basicView(i *diagnosisv1.Incident) *diagnosisv1.Incident {
	return &diagnosisv1.Incident{
		Id: i.GetId(), Title: i.GetTitle(), State: i.GetState(), Live: i.GetLive(),
		StartTime: i.GetStartTime(), EndTime: i.GetEndTime(), UpdateTime: i.GetUpdateTime(), LastTime: i.GetLastTime(),
		Services: i.GetServices(), ServiceIds: i.GetServiceIds(),
		Namespace: i.GetNamespace(), Cluster: i.GetCluster(), Environment: i.GetEnvironment(),
		Verdict: i.GetVerdict(), Severity: i.GetSeverity(), Importance: i.GetImportance(), Team: i.GetTeam(),
		Acknowledgement: i.GetAcknowledgement(), Disposition: i.GetDisposition(), Mute: i.GetMute(),
	}
}
