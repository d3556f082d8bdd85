package api

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// errUnchanged ends an edit that has already been applied.
var errUnchanged = errors.New("incident is unchanged")

func (srv *server) AcknowledgeIncident(ctx context.Context, in *diagnosisv1.AcknowledgeIncidentRequest) (*diagnosisv1.AcknowledgeIncidentResponse, error) {
	i, err := srv.applyUserAction(ctx, in.GetId(), in.GetComment(), func(r *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) error {
		if !report.IsOpen(report.Public(r)) {
			return status.Errorf(codes.FailedPrecondition, "incident %q is already resolved", in.GetId())
		}
		if r.GetIncident().GetAcknowledgement() != nil {
			return errUnchanged
		}

		r.Incident.Acknowledgement = a
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.AcknowledgeIncidentResponse{Incident: i}, nil
}

func (srv *server) ResolveIncident(ctx context.Context, in *diagnosisv1.ResolveIncidentRequest) (*diagnosisv1.ResolveIncidentResponse, error) {
	i, err := srv.applyUserAction(ctx, in.GetId(), in.GetComment(), func(r *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) error {
		if !report.IsOpen(report.Public(r)) {
			return errUnchanged
		}

		r.Incident.ManualResolution, r.ManualEnd = a, int64(report.Fault(r.GetIncident()).End)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.ResolveIncidentResponse{Incident: i}, nil
}

// applyUserAction edits an incident on behalf of the caller and returns the result.
func (srv *server) applyUserAction(ctx context.Context, id, comment string, apply func(*diagnosisv1.IncidentRecord, *diagnosisv1.UserAction) error) (*diagnosisv1.Incident, error) {
	if err := checkLength(comment); err != nil {
		return nil, rpc.InvalidArgument("comment", err.Error())
	}

	action := &diagnosisv1.UserAction{Actor: auth.Actor(ctx), Time: timestamppb.New(srv.Now()), Comment: comment}
	if err := srv.edit(ctx, id, func(r *diagnosisv1.IncidentRecord) error { return apply(r, action) }); err != nil {
		return nil, err
	}

	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: id})
	return out.GetIncident(), err
}

// edit stores and logs a change to an incident, unless apply returns errUnchanged.
func (srv *server) edit(ctx context.Context, id string, apply func(*diagnosisv1.IncidentRecord) error) error {
	var before, after *diagnosisv1.Incident
	err := srv.Store.Edit(tenant.FromContext(ctx), id, func(r *diagnosisv1.IncidentRecord) error {
		before = report.Public(r)
		r.Incident.UpdateTime = timestamppb.New(srv.Now())
		err := apply(r)
		after = report.Public(r)
		return err
	})
	if err == nil {
		srv.Monitor.Announce(ctx, before, after)
	} else if !errors.Is(err, errUnchanged) {
		return incidentError(id, err)
	}
	return nil
}
