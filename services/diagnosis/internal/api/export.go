package api

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func (srv *server) ExportEvidence(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (*diagnosisv1.ExportEvidenceResponse, error) {
	if in.GetIncidentId() != "" {
		return srv.exportIncident(ctx, in)
	}

	r, err := srv.parseRange(ctx, in)
	if err != nil {
		return nil, err
	}

	bundle, err := srv.Analyzer.ExportRange(ctx, r)

	return &diagnosisv1.ExportEvidenceResponse{Bundle: bundle}, err
}

func (srv *server) exportIncident(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (*diagnosisv1.ExportEvidenceResponse, error) {
	if in.GetStartTime() != nil || in.GetEndTime() != nil {
		return nil, rpc.InvalidArgument("incident_id", "cannot be combined with start_time or end_time")
	}

	switch bundle, err := srv.incidentBundle(tenant.FromContext(ctx), in.GetIncidentId()); {
	case errors.Is(err, store.ErrNotFound):
		return nil, rpc.NotFound("bundle of incident", in.GetIncidentId())
	case err != nil:
		return nil, status.Error(codes.Internal, err.Error())
	default:
		return &diagnosisv1.ExportEvidenceResponse{Bundle: bundle}, nil
	}
}

// incidentBundle returns the bundle of an incident, or store.ErrNotFound.
func (srv *server) incidentBundle(tenant, id string) ([]byte, error) {
	record, err := srv.Store.Get(tenant, id)
	if err != nil {
		return nil, err
	}

	stored, err := srv.Store.Bundle(tenant, id)
	if err != nil {
		return nil, err
	}

	return srv.Analyzer.ExportIncident(record, stored)
}

func (srv *server) DeleteEvidence(ctx context.Context, _ *diagnosisv1.DeleteEvidenceRequest) (*diagnosisv1.DeleteEvidenceResponse, error) {
	if err := srv.Facts.DeleteSummaries(ctx); err != nil {
		return nil, err
	}
	if err := srv.Store.Redact(tenant.FromContext(ctx)); err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	if err := srv.Store.Purge(ctx); err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &diagnosisv1.DeleteEvidenceResponse{}, nil
}

func (srv *server) parseRange(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (evidence.Range, error) {
	r, err := srv.Analyzer.Extent(ctx)
	if err != nil {
		return r, status.Convert(err).Err()
	}
	var violations rpc.Violations
	given := parseInterval(&violations, in.GetStartTime(), in.GetEndTime())
	if in.GetStartTime() != nil {
		r.Start = given.start
		r.End = max(r.Start, r.End)
	}
	if in.GetEndTime() != nil {
		r.End = given.end
		r.Start = min(r.Start, r.End)
	}
	return r, violations.Err()
}

func (srv *server) ExportTables(context.Context, *diagnosisv1.ExportTablesRequest) (*diagnosisv1.ExportTablesResponse, error) {
	tables, err := srv.Store.Export()
	return &diagnosisv1.ExportTablesResponse{Tables: tables}, err
}

func (srv *server) RestoreTables(_ context.Context, in *diagnosisv1.RestoreTablesRequest) (*diagnosisv1.RestoreTablesResponse, error) {
	return new(diagnosisv1.RestoreTablesResponse), srv.Store.Restore(in.GetTables())
}
