package api

import (
	"context"
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/history"
)

func (srv *Server) ListEntities(ctx context.Context, req *assemblyv1.ListEntitiesRequest) (*assemblyv1.ListEntitiesResponse, error) {
	const unlimited = math.MaxInt64
	r, violations := parseRange(req, unlimited)
	q := history.EntityQuery{Range: r, Kind: req.GetKind(), Service: req.GetService()}
	if _, ok := assemblyv1.EntityKind_name[int32(q.Kind)]; !ok {
		violations.Add("kind", fmt.Sprintf("must be a value of EntityKind, got %d", q.Kind))
	}

	q.Limit, q.Cursor = pagination.Parse(&violations, req, 100, 1000)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	page, next, err := srv.history.Entities(ctx, q)
	if err != nil {
		return nil, historyStatus(err)
	}
	return &assemblyv1.ListEntitiesResponse{Entities: page, NextPageToken: pagination.Encode(req, next)}, nil
}

func (srv *Server) ListNames(ctx context.Context, _ *assemblyv1.ListNamesRequest) (*assemblyv1.ListNamesResponse, error) {
	resp, err := srv.history.Names(ctx)
	return resp, historyStatus(err)
}
