package api

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func (srv *server) ReportChange(ctx context.Context, in *diagnosisv1.ReportChangeRequest) (*diagnosisv1.ReportChangeResponse, error) {
	if err := validateChange(in); err != nil {
		return nil, err
	}

	c := &diagnosisv1.Change{
		Time: in.GetTime(), Kind: in.GetKind(), Service: entity.ServiceName(in.GetService()), ServiceId: in.GetService(),
		Version: in.GetVersion(), PreviousVersion: in.GetPreviousVersion(), Description: in.GetDescription(), Actor: auth.Actor(ctx),
	}
	if c.GetTime() == nil {
		c.Time = timestamppb.New(srv.Now())
	}

	name := tenant.FromContext(ctx)
	if err := srv.Store.PutChange(name, c); err != nil {
		return nil, writeError(err)
	}
	srv.Follower.Invalidate(name, evidence.TimeOf(c.GetTime().AsTime()))
	return &diagnosisv1.ReportChangeResponse{Change: c}, nil
}

func validateChange(in *diagnosisv1.ReportChangeRequest) error {
	var violations rpc.Violations
	if in.GetService() == "" {
		violations.Add("service", "is required")
	}
	if kind := report.ChangeType(in.GetKind()); kind != evidence.Deploy && kind != evidence.Config && kind != evidence.Flag {
		violations.Add("kind", fmt.Sprintf("must be CHANGE_KIND_DEPLOY, CHANGE_KIND_CONFIG or CHANGE_KIND_FLAG, got %v", in.GetKind()))
	}
	violations.Check("time", checkTime(in.GetTime()))
	violations.Check("service", checkLength(in.GetService()))
	violations.Check("version", checkLength(in.GetVersion()))
	violations.Check("previous_version", checkLength(in.GetPreviousVersion()))
	violations.Check("description", checkLength(in.GetDescription()))
	return violations.Err()
}

func (srv *server) ListChanges(ctx context.Context, in *diagnosisv1.ListChangesRequest) (*diagnosisv1.ListChangesResponse, error) {
	var violations rpc.Violations
	size, before := pagination.Parse(&violations, in, defaultPage, maxPage)
	during := parseInterval(&violations, in.GetStartTime(), in.GetEndTime())
	if err := violations.Err(); err != nil {
		return nil, err
	}

	changes, next, err := srv.Store.ListChanges(tenant.FromContext(ctx), before, size, func(c *diagnosisv1.Change) bool {
		at := evidence.TimeOf(c.GetTime().AsTime())
		return at >= during.start && at < during.end &&
			(entity.MatchService(in.GetService(), c.GetServiceId()) || entity.MatchService(c.GetServiceId(), in.GetService()))
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &diagnosisv1.ListChangesResponse{Changes: changes, NextPageToken: pagination.Encode(in, next)}, nil
}
