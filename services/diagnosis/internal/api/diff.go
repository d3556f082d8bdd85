package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func (srv *server) Diff(ctx context.Context, in *diagnosisv1.DiffRequest) (*diagnosisv1.DiffResponse, error) {
	var violations rpc.Violations
	violations.Check("start_time", checkTime(in.GetStartTime()))
	violations.Check("end_time", checkTime(in.GetEndTime()))
	violations.Check("service", checkLength(in.GetService()))
	violations.Check("route", checkLength(in.GetRoute()))
	violations.Check("environment", checkLength(in.GetEnvironment()))

	if limit := in.GetLimit(); limit < 0 || limit > facts.MaxLimit {
		violations.Add("limit", fmt.Sprintf("must be between 1 and %d, got %d", facts.MaxLimit, limit))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	req := facts.Request{
		Start: timeOrZero(in.GetStartTime()), End: timeOrZero(in.GetEndTime()), Limit: int(in.GetLimit()),
		Scope: diff.Scope{Routes: facts.ListOf(in.GetRoute()), Environment: in.GetEnvironment()},
	}
	if in.GetService() != "" {
		req.Scope.Services = []string{in.GetService()}
	}

	difference, err := srv.Facts.Diff(ctx, req)
	if err != nil {
		return nil, err
	}

	return &diagnosisv1.DiffResponse{Difference: difference}, nil
}

func timeOrZero(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}

	return t.AsTime()
}

func (srv *server) ListIdentities(ctx context.Context, in *diagnosisv1.ListIdentitiesRequest) (*diagnosisv1.ListIdentitiesResponse, error) {
	if err := checkTime(in.GetEndTime()); err != nil {
		return nil, rpc.InvalidArgument("end_time", err.Error())
	}

	identities, err := srv.Facts.Identities(ctx, timeOrZero(in.GetEndTime()))
	if err != nil {
		return nil, err
	}

	links, err := srv.Store.Links(tenant.FromContext(ctx))
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	return &diagnosisv1.ListIdentitiesResponse{Identities: identities, Links: links}, nil
}

func (srv *server) CreateIdentityLink(ctx context.Context, in *diagnosisv1.CreateIdentityLinkRequest) (*diagnosisv1.CreateIdentityLinkResponse, error) {
	link := &diagnosisv1.IdentityLink{
		Kind: in.GetLink().GetKind(), From: strings.TrimSpace(in.GetLink().GetFrom()), To: strings.TrimSpace(in.GetLink().GetTo()),
		Evidence: "Declared by " + auth.ShortName(auth.Actor(ctx)) + ".",
	}
	if err := validateLink(link); err != nil {
		return nil, err
	}

	if err := srv.addLink(ctx, link); err != nil {
		return nil, err
	}

	return &diagnosisv1.CreateIdentityLinkResponse{Link: link}, nil
}

func (srv *server) addLink(ctx context.Context, link *diagnosisv1.IdentityLink) error {
	switch err := srv.Store.AddLink(tenant.FromContext(ctx), link); {
	case errors.Is(err, store.ErrTooManyLinks):
		return status.Error(codes.ResourceExhausted, err.Error())
	case err != nil:
		return writeError(err)
	}

	return nil
}

func validateLink(link *diagnosisv1.IdentityLink) error {
	var violations rpc.Violations
	violations.Check("link.from", checkLength(link.GetFrom()))
	violations.Check("link.to", checkLength(link.GetTo()))

	if _, known := diagnosisv1.IdentityLinkKind_name[int32(link.GetKind())]; !known || link.GetKind() == 0 {
		violations.Add("link.kind", "must be IDENTITY_LINK_KIND_ALIAS or IDENTITY_LINK_KIND_DEPENDENCY")
	}
	if link.GetFrom() == "" {
		violations.Add("link.from", "is required")
	}
	if link.GetTo() == "" || link.GetTo() == link.GetFrom() {
		violations.Add("link.to", "is required, and must differ from link.from")
	}

	return violations.Err()
}

func (srv *server) DeleteIdentityLink(ctx context.Context, in *diagnosisv1.DeleteIdentityLinkRequest) (*diagnosisv1.DeleteIdentityLinkResponse, error) {
	switch err := srv.Store.DeleteLink(tenant.FromContext(ctx), in.GetId()); {
	case errors.Is(err, store.ErrNotFound):
		return nil, status.Errorf(codes.NotFound, "identity link %q not found", in.GetId())
	case err != nil:
		return nil, writeError(err)
	}

	return &diagnosisv1.DeleteIdentityLinkResponse{}, nil
}
