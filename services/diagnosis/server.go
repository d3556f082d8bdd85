package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const defaultPage, maxPage = 50, 200

type server struct {
	diagnosisv1.UnimplementedDiagnosisServiceServer
	s *Service
}

// Register registers the DiagnosisService with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	diagnosisv1.RegisterDiagnosisServiceServer(r, &server{s: s})
}

func (srv *server) ListIncidents(_ context.Context, in *diagnosisv1.ListIncidentsRequest) (*diagnosisv1.ListIncidentsResponse, error) {
	var violations rpc.Violations
	size, err := pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	before, err := pagination.Decode(in, in.GetPageToken())
	violations.Check("page_token", err)
	if _, known := diagnosisv1.IncidentState_name[int32(in.GetState())]; !known {
		violations.Add("state", fmt.Sprintf("unknown IncidentState %d", in.GetState()))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}
	rows, next, err := srv.s.table.List(tenant.Default, before, size, func(i *diagnosisv1.Incident) bool {
		return (in.GetState() == 0 || i.GetState() == in.GetState()) &&
			(in.GetService() == "" || slices.Contains(i.GetServices(), in.GetService()))
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	for _, row := range rows {
		row.Anomalies = nil
		for _, c := range row.GetCauses() {
			c.Evidence = nil
		}
	}
	return &diagnosisv1.ListIncidentsResponse{Incidents: rows, NextPageToken: pagination.Encode(in, next)}, nil
}

func (srv *server) GetIncident(_ context.Context, in *diagnosisv1.GetIncidentRequest) (*diagnosisv1.GetIncidentResponse, error) {
	row, err := srv.s.table.Get(tenant.Default, in.GetId())
	if errors.Is(err, table.ErrNotFound) {
		return nil, rpc.NotFound("incident", in.GetId())
	}
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &diagnosisv1.GetIncidentResponse{Incident: row}, nil
}

func (srv *server) ListServiceStates(context.Context, *diagnosisv1.ListServiceStatesRequest) (*diagnosisv1.ListServiceStatesResponse, error) {
	return &diagnosisv1.ListServiceStatesResponse{States: srv.s.states()}, nil
}
