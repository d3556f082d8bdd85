package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
)

type anomalyClient interface {
	ListAnomalies(ctx context.Context, in *anomalyv1.ListAnomaliesRequest, opts ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error)
	QuerySeries(ctx context.Context, in *anomalyv1.QuerySeriesRequest, opts ...grpc.CallOption) (*anomalyv1.QuerySeriesResponse, error)
}

type assemblyClient interface {
	GetGraph(ctx context.Context, in *assemblyv1.GetGraphRequest, opts ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error)
	SearchTraces(ctx context.Context, in *assemblyv1.SearchTracesRequest, opts ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error)
}

type logsClient interface {
	ListTemplates(ctx context.Context, in *logsv1.ListTemplatesRequest, opts ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error)
}

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Rand returns random bits for IDs.
	Rand func() uint32
	// Clients of the peer services.
	Anomaly  anomalyClient
	Assembly assemblyClient
	Logs     logsClient
	// OnChange, if set, is called with (tenant, "incident", id) when an incident opens, changes or ends. It
	// must not block.
	OnChange func(tenant, kind, id string)
}

// requestTimeout limits each request to a peer service.
const requestTimeout = 5 * time.Second

// Service is the diagnosis service. It is safe for concurrent use.
type Service struct {
	cfg     Config
	deps    Deps
	table   *table.Table[*diagnosisv1.Incident]
	graphs  *table.Table[*assemblyv1.GetGraphResponse] // pre-incident graphs by incident ID
	metrics *metrics

	// Owned by the Run goroutine.
	tracker   *group.Tracker
	incidents map[string]*incidentState
	history   history
	lookback  time.Time // anomalies that ended earlier have been processed

	mu     sync.Mutex // guards health, which is copy-on-write
	health serviceStates
}

// New opens the stores in deps.Dir and restores open incidents. Call Run to start polling.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, deps: deps, incidents: map[string]*incidentState{}}
	var err error
	if s.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, err
	}
	s.table, err = table.Open(filepath.Join(deps.Dir, "incidents"), cfg.MaxIncidents, func() *diagnosisv1.Incident { return &diagnosisv1.Incident{} })
	if err != nil {
		return nil, err
	}
	s.graphs, err = table.Open(filepath.Join(deps.Dir, "graphs"), cfg.MaxIncidents, func() *assemblyv1.GetGraphResponse { return &assemblyv1.GetGraphResponse{} })
	if err != nil {
		return nil, errors.Join(err, s.table.Close())
	}
	if err := s.restore(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// Ready always returns nil, because stored incidents can be served without peer services.
func (s *Service) Ready() error { return nil }

// Run polls for anomalies until ctx is canceled, then closes the stores.
func (s *Service) Run(ctx context.Context) error {
	last := ""
	for range ctxtime.Ticks(ctx, s.cfg.PollInterval) {
		err := s.poll(ctx)
		if ctx.Err() == nil {
			last = s.reportError(ctx, err, last)
		}
	}
	return s.close()
}

// reportError counts err, logs it unless its text equals last, and returns that text.
func (s *Service) reportError(ctx context.Context, err error, last string) string {
	if err == nil {
		return ""
	}
	s.metrics.failedPolls.Add(ctx, 1)
	if err.Error() != last {
		s.deps.Log.Warn("failed to update incidents", "error", err)
	}
	return err.Error()
}

func (s *Service) close() error { return errors.Join(s.table.Close(), s.graphs.Close()) }

// restore loads the open incidents.
func (s *Service) restore() error {
	rows, _, err := s.table.List(tenant.Default, "", s.cfg.MaxIncidents, func(i *diagnosisv1.Incident) bool {
		return i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	})
	if err != nil {
		return fmt.Errorf("load incidents: %w", err)
	}
	var open []*group.Incident
	for _, row := range rows {
		if at := row.GetUpdateTime().AsTime(); s.lookback.IsZero() || at.Before(s.lookback) {
			s.lookback = at
		}
		f := restoreIncident(row) // clears row.UpdateTime
		before, err := s.graphs.Get(tenant.Default, row.GetId())
		switch {
		case err == nil:
			f.graph = newGraph(before)
		case !errors.Is(err, table.ErrNotFound):
			return fmt.Errorf("load graph of incident %s: %w", row.GetId(), err)
		}
		s.incidents[row.GetId()] = f
		open = append([]*group.Incident{f.group}, open...) // rows are newest first
	}
	s.tracker = group.NewTracker(s.cfg.rules(), open)
	return nil
}

func (c Config) rules() group.Rules {
	return group.Rules{
		Threshold: c.Threshold, CombinedScore: c.CombinedScore, SingleScore: c.SingleAnomalyScore, SingleDuration: c.SingleAnomalyDuration, Window: c.GroupWindow, ResolveTimeout: c.ResolveTimeout,
	}
}
