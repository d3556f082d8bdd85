// Package api implements the DiagnosisService gRPC API.
package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/health"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
)

const defaultPage, maxPage = 50, 200

// templateTimeout limits how long the logs service can delay GetIncident.
const templateTimeout = 2 * time.Second

// Tenants reports which tenants have open incidents; see monitor.Monitor.
type Tenants interface {
	Tenants() []string
	HasOpen(tenant string) bool
}

type server struct {
	diagnosisv1.UnimplementedDiagnosisServiceServer
	table   *table.Table[*diagnosisv1.Incident]
	tenants Tenants
	health  *health.Reporter
	peers   *peers.Client
}

// NewServer returns a DiagnosisService.
func NewServer(incidents *table.Table[*diagnosisv1.Incident], tenants Tenants, states *health.Reporter, client *peers.Client) diagnosisv1.DiagnosisServiceServer {
	return &server{table: incidents, tenants: tenants, health: states, peers: client}
}

func (srv *server) ListIncidents(ctx context.Context, in *diagnosisv1.ListIncidentsRequest) (*diagnosisv1.ListIncidentsResponse, error) {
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
	rows, next, err := srv.table.List(tenant.FromContext(ctx), before, size, func(i *diagnosisv1.Incident) bool {
		return (in.GetState() == 0 || i.GetState() == in.GetState()) &&
			slices.ContainsFunc(i.GetServiceIds(), func(id string) bool { return entity.MatchService(in.GetService(), id) })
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

func (srv *server) GetIncident(ctx context.Context, in *diagnosisv1.GetIncidentRequest) (*diagnosisv1.GetIncidentResponse, error) {
	row, err := srv.table.Get(tenant.FromContext(ctx), in.GetId())
	if errors.Is(err, table.ErrNotFound) {
		return nil, rpc.NotFound("incident", in.GetId())
	}
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	for _, c := range row.GetCauses() {
		srv.addTemplateText(ctx, c)
	}
	return &diagnosisv1.GetIncidentResponse{Incident: row}, nil
}

// addTemplateText completes the log evidence of a cause. Incidents do not store the text, so that it
// is deleted with the logs.
func (srv *server) addTemplateText(ctx context.Context, c *diagnosisv1.Cause) {
	ctx, cancel := context.WithTimeout(ctx, templateTimeout)
	defer cancel()
	read := sync.OnceValues(func() ([]*logsv1.LogTemplate, error) { return srv.peers.Templates(ctx, c.GetServiceId()) })
	for _, e := range c.GetEvidence() {
		fact := e.GetLogTemplate()
		if fact == nil {
			continue
		}
		templates, err := read()
		at := slices.IndexFunc(templates, func(t *logsv1.LogTemplate) bool {
			return t.GetId() == fact.GetTemplateId() || slices.Contains(t.GetMergedIds(), fact.GetTemplateId())
		})
		switch {
		case err != nil:
			e.Statement += " (the logs service is unavailable)"
		case at < 0:
			e.Statement += " (the template is no longer available)"
		default:
			fact.Template = templates[at].GetTemplate()
			e.Statement += ": " + fact.GetTemplate()
		}
	}
}

func (srv *server) ListServiceStates(ctx context.Context, _ *diagnosisv1.ListServiceStatesRequest) (*diagnosisv1.ListServiceStatesResponse, error) {
	states, err := srv.health.States(ctx)
	if err != nil {
		return nil, rpc.Unavailable(time.Second, err.Error())
	}
	return &diagnosisv1.ListServiceStatesResponse{States: states}, nil
}

func (srv *server) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest) (*diagnosisv1.ListTenantsResponse, error) {
	open := slices.DeleteFunc(srv.tenants.Tenants(), func(name string) bool { return !srv.tenants.HasOpen(name) })
	return &diagnosisv1.ListTenantsResponse{Tenants: open}, nil
}
