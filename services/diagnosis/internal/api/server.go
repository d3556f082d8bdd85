// Package api implements the DiagnosisService, EvidenceService and AlertService gRPC APIs.
package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/redact/response"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/opinions"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	defaultPage, maxPage = 50, 200
	// maxTextBytes limits each string that a user submits.
	maxTextBytes = 1024
	// recentlyResolved is how long a resolved live incident keeps its tenant in ListTenants.
	recentlyResolved = 24 * time.Hour
)

// Follower is the component that keeps the incidents up to date. It is implemented by follow.Follower.
type Follower interface {
	AnalyzedTime(tenant string) time.Time
	AnalyzedUntil(tenant string) (evidence.Time, bool)
	Delay() time.Duration
	ShortestIdleTime() time.Duration
	Invalidate(tenant string, t evidence.Time)
	Announce(ctx context.Context, before, after *diagnosisv1.Incident)
	// ServiceStates returns the states of the services of the context's tenant. open has its open incidents, latest first.
	ServiceStates(ctx context.Context, open []*diagnosisv1.IncidentRecord) ([]*diagnosisv1.ServiceState, error)
}

// Analyzer answers the requests that need telemetry. It is implemented by ondemand.Analyzer.
type Analyzer interface {
	Extent(context.Context) (evidence.Range, error)
	Diagnose(ctx context.Context, r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error)
	CheckRecovery(context.Context, *diagnosisv1.IncidentRecord, *diagnosisv1.CheckRecoveryRequest) (*diagnosisv1.CheckRecoveryResponse, error)
	ExportRange(context.Context, evidence.Range) ([]byte, error)
	ExportIncident(record *diagnosisv1.IncidentRecord, stored []byte) ([]byte, error)
}

// Deps holds the server's dependencies.
type Deps struct {
	Now       func() time.Time
	Analyzer  Analyzer
	Facts     *facts.Reader
	Store     *store.Store
	Follower  Follower
	Opinions  *opinions.Requester
	Anomaly   anomalies.Client
	Metrics   MetricClient
	Knowledge *knowledge.Base
}

type server struct {
	diagnosisv1.UnimplementedDiagnosisServiceServer
	diagnosisv1.UnimplementedEvidenceServiceServer
	diagnosisv1.UnimplementedAlertServiceServer
	Deps
}

// Server implements the three APIs.
type Server interface {
	diagnosisv1.DiagnosisServiceServer
	diagnosisv1.EvidenceServiceServer
	diagnosisv1.AlertServiceServer
}

// NewServer returns a Server.
func NewServer(deps Deps) Server { return &server{Deps: deps} }

// interval is the time range [start, end) of a list request.
type interval struct{ start, end evidence.Time }

// parseInterval validates an optional start_time and end_time.
func parseInterval(violations *rpc.Violations, start, end *timestamppb.Timestamp) interval {
	out := interval{math.MinInt64, math.MaxInt64}
	if start != nil {
		violations.Check("start_time", start.CheckValid())
		out.start = evidence.TimeOf(start.AsTime())
	}
	if end != nil {
		violations.Check("end_time", end.CheckValid())
		out.end = evidence.TimeOf(end.AsTime())
	}
	if out.end <= out.start {
		violations.Add("end_time", "must be after start_time, got "+end.AsTime().Format(time.RFC3339Nano))
	}
	return out
}

func (srv *server) GetIncident(ctx context.Context, in *diagnosisv1.GetIncidentRequest) (*diagnosisv1.GetIncidentResponse, error) {
	i, err := srv.Store.Public(tenant.FromContext(ctx), in.GetId())
	if err != nil {
		return nil, incidentError(in.GetId(), err)
	}

	srv.addOpinion(ctx, i)

	if err := anomalies.Refresh(ctx, srv.Anomaly, srv.Knowledge, i); err != nil {
		report.Warn(i, "Related anomalies may be missing, because the anomaly service is unreachable.")
	}
	anomalies.Link(i)
	srv.addAlerts(tenant.FromContext(ctx), i)
	i.View = incidentview.Build(i)

	return &diagnosisv1.GetIncidentResponse{Incident: i}, srv.setMutes(ctx, i)
}

func (srv *server) GetIncidentReport(ctx context.Context, in *diagnosisv1.GetIncidentReportRequest) (*diagnosisv1.GetIncidentReportResponse, error) {
	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: in.GetId()})
	if err != nil {
		return nil, err
	}

	// Markdown escapes the characters by which credentials are recognized.
	masked := response.Mask(out.GetIncident())
	return &diagnosisv1.GetIncidentReportResponse{Markdown: incidentreport.Markdown(masked)}, nil
}

// incidentError converts an error of the store to a gRPC status, unless it is one.
func incidentError(id string, err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return rpc.NotFound("incident", id)
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return writeError(err)
}

// writeError converts an unexpected error of the store to a gRPC status.
func writeError(err error) error {
	if errors.Is(err, store.ErrTooManyTenants) || errors.Is(err, store.ErrTooManyMutes) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	if errors.Is(err, table.ErrUnavailable) {
		return rpc.Unavailable(time.Second, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

func (srv *server) ListServiceStates(ctx context.Context, _ *diagnosisv1.ListServiceStatesRequest) (*diagnosisv1.ListServiceStatesResponse, error) {
	records, err := srv.Store.Select(tenant.FromContext(ctx), maxPage, isOpen)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	states, err := srv.Follower.ServiceStates(ctx, records)
	if err != nil {
		return nil, rpc.Unavailable(time.Second, err.Error())
	}

	return &diagnosisv1.ListServiceStatesResponse{States: states}, nil
}

func (srv *server) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest) (*diagnosisv1.ListTenantsResponse, error) {
	var tenants []string

	revisions := map[string]uint64{}

	for _, name := range srv.Store.Tenants() {
		revisions[name] = srv.Store.View(name).Revision

		if srv.hasRecentIncident(name) {
			tenants = append(tenants, name)
		}
	}
	return &diagnosisv1.ListTenantsResponse{
		Tenants: tenants, Revisions: revisions, AlertTenants: srv.Store.AlertTenants(),
		AnalysisDelay: durationpb.New(srv.Follower.Delay()), IdleTime: durationpb.New(srv.Follower.ShortestIdleTime()),
	}, nil
}

// hasRecentIncident reports whether a tenant has an incident that is open or was recently resolved.
func (srv *server) hasRecentIncident(name string) bool {
	for _, e := range srv.Store.View(name).Entries {
		if isOpen(e) {
			return true
		}
		if e.Live && srv.Now().Sub(e.Updated) < recentlyResolved {
			return true
		}
	}
	return false
}

func isOpen(e store.Entry) bool { return e.Ongoing && e.Dismissed == 0 }

func checkLength(s string) error {
	if len(s) > maxTextBytes {
		return fmt.Errorf("must be at most %d bytes, got %d", maxTextBytes, len(s))
	}
	return nil
}

// checkTime accepts an unset time and those that OTLP can represent.
func checkTime(t *timestamppb.Timestamp) error {
	if t == nil {
		return nil
	}
	if !t.IsValid() || t.GetSeconds() < 0 || t.AsTime().After(time.Unix(0, math.MaxInt64)) {
		return errors.New("must be between the years 1970 and 2262")
	}
	return nil
}
