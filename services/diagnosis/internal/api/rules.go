package api

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rules"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func (srv *server) GetRules(ctx context.Context, _ *diagnosisv1.GetRulesRequest) (*diagnosisv1.GetRulesResponse, error) {
	list := srv.Store.View(tenant.FromContext(ctx)).Rules
	return &diagnosisv1.GetRulesResponse{Rules: list, Etag: list.ETag(), Warnings: list.Warnings()}, nil
}

func (srv *server) UpdateRules(ctx context.Context, in *diagnosisv1.UpdateRulesRequest) (*diagnosisv1.UpdateRulesResponse, error) {
	list := rules.List(in.GetRules())

	var violations rpc.Violations
	violations.Check("rules", list.Validate(srv.Store.View(tenant.FromContext(ctx)).Rules))
	if in.GetEtag() == "" {
		violations.Add("etag", "is required; GET /api/v1/rules returns it")
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	err := srv.Store.UpdateRules(tenant.FromContext(ctx), list, in.GetEtag(), srv.Now())
	if errors.Is(err, store.ErrStaleRules) {
		return nil, rpc.Error(codes.Aborted, rpc.ReasonEtagMismatch, err.Error())
	}
	if err != nil {
		return nil, writeError(err)
	}
	return &diagnosisv1.UpdateRulesResponse{Etag: list.ETag(), Warnings: list.Warnings()}, nil
}

func (srv *server) PreviewRules(ctx context.Context, in *diagnosisv1.PreviewRulesRequest) (*diagnosisv1.PreviewRulesResponse, error) {
	name := tenant.FromContext(ctx)
	view := srv.Store.View(name)

	proposed := rules.List(in.GetRules())
	if err := proposed.Validate(view.Rules); err != nil {
		return nil, rpc.InvalidArgument("rules", err.Error())
	}

	precedents := view.Precedents()
	preview := grade.NewPreview(view.Rules, proposed, func(r *diagnosisv1.IncidentRecord) *diagnosisv1.Incident { return summarize(r, precedents) })

	for _, e := range slices.Backward(view.Entries) {
		if err := ctx.Err(); err != nil {
			return nil, status.FromContextError(err).Err()
		}

		switch record, err := srv.Store.Get(name, e.ID); {
		case err == nil:
			preview.Add(record)
		case !errors.Is(err, store.ErrNotFound):
			return nil, writeError(err)
		}
	}
	return preview.Result(), nil
}
