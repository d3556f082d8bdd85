package api

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/source"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

type evidenceServer struct {
	diagnosisv1.UnimplementedEvidenceServiceServer
	source *source.Source
	store  *store.Store
}

// NewEvidenceServer returns an EvidenceService.
func NewEvidenceServer(inputs *source.Source, db *store.Store) diagnosisv1.EvidenceServiceServer {
	return &evidenceServer{source: inputs, store: db}
}

func (srv *evidenceServer) ExportEvidence(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (*diagnosisv1.ExportEvidenceResponse, error) {
	if in.GetIncidentId() != "" {
		return srv.exportIncident(ctx, in)
	}
	r, err := srv.parseRange(ctx, in)
	if err != nil {
		return nil, err
	}
	out := new(diagnosisv1.ExportEvidenceResponse)
	return out, srv.source.AdHoc(ctx, r, "", func(input analysis.Input) (err error) {
		out.Bundle, err = input.Encode()
		return err
	})
}

func (srv *evidenceServer) exportIncident(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (*diagnosisv1.ExportEvidenceResponse, error) {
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

// incidentBundle returns the stored input of an incident with that incident as its subject.
func (srv *evidenceServer) incidentBundle(tenant, id string) ([]byte, error) {
	record, err := srv.store.Get(tenant, id)
	if err != nil {
		return nil, err
	}
	stored, err := srv.store.Bundle(tenant, id)
	if err != nil {
		return nil, err
	}
	in, err := analysis.Decode(stored)
	if err != nil {
		return nil, fmt.Errorf("stored bundle of incident %s is corrupt; export its time range instead: %w", id, err)
	}
	i := record.GetIncident()
	in.Subject = &analysis.Subject{ID: id, Start: report.Fault(i).Start, Cause: report.FirstCause(i).GetServiceId()}
	return in.Encode()
}

func (srv *evidenceServer) DeleteEvidence(ctx context.Context, _ *diagnosisv1.DeleteEvidenceRequest) (*diagnosisv1.DeleteEvidenceResponse, error) {
	if err := srv.store.Redact(tenant.FromContext(ctx)); err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &diagnosisv1.DeleteEvidenceResponse{}, nil
}

func (srv *evidenceServer) parseRange(ctx context.Context, in *diagnosisv1.ExportEvidenceRequest) (evidence.Range, error) {
	r, err := srv.source.Extent(ctx)
	if err != nil {
		return r, status.Convert(err).Err()
	}
	var violations rpc.Violations
	start, end := in.GetStartTime(), in.GetEndTime()
	if start != nil {
		violations.Check("start_time", start.CheckValid())
		r.Start = evidence.TimeOf(start.AsTime())
		r.End = max(r.Start, r.End)
	}
	if end != nil {
		violations.Check("end_time", end.CheckValid())
		r.End = evidence.TimeOf(end.AsTime())
		r.Start = min(r.Start, r.End)
	}
	if start != nil && end != nil && !end.AsTime().After(start.AsTime()) {
		violations.Add("end_time", "must be after start_time")
	}
	return r, violations.Err()
}

func (srv *evidenceServer) ExportTables(context.Context, *diagnosisv1.ExportTablesRequest) (*diagnosisv1.ExportTablesResponse, error) {
	tables, err := srv.store.Export()
	return &diagnosisv1.ExportTablesResponse{Tables: tables}, err
}

func (srv *evidenceServer) RestoreTables(_ context.Context, in *diagnosisv1.RestoreTablesRequest) (*diagnosisv1.RestoreTablesResponse, error) {
	return new(diagnosisv1.RestoreTablesResponse), srv.store.Restore(in.GetTables())
}
