package diagnosis

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/api"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/export"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
	"github.com/triflow/triflow/services/diagnosis/internal/health"
	"github.com/triflow/triflow/services/diagnosis/internal/monitor"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Clients of the peer services.
	Anomaly  peers.AnomalyClient
	Assembly peers.AssemblyClient
	Logs     peers.LogsClient
	// Stores provides the telemetry to analyze.
	Stores Stores
	// OnChange, if set, is called with (tenant, "incident", id) when an incident opens, changes or ends. It
	// must not block.
	OnChange func(tenant, kind, id string)
}

// Stores holds the clients of the services that store telemetry.
type Stores = collect.Clients

// NewStores returns the clients for the given connections.
func NewStores(anomaly, assembly, logs grpc.ClientConnInterface) Stores {
	return collect.NewClients(anomaly, assembly, logs)
}

// Service is the diagnosis service. It is safe for concurrent use.
type Service struct {
	cfg       Config
	collector *collect.Collector
	table     *table.Table[*diagnosisv1.Incident]
	monitor   *monitor.Monitor
	health    *health.Reporter
	server    diagnosisv1.DiagnosisServiceServer
}

// New opens the store in deps.Dir and restores open incidents. Call Run to start polling.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	incidents, err := table.Open(filepath.Join(deps.Dir, "incidents"), cfg.MaxIncidents, func() *diagnosisv1.Incident { return &diagnosisv1.Incident{} })
	if err != nil {
		return nil, err
	}
	client := peers.NewClient(deps.Anomaly, deps.Assembly, deps.Logs)
	m, err := monitor.New(cfg.rules(), monitor.Deps{
		Log: deps.Log, Meter: deps.Meter, Now: deps.Now, OnChange: deps.OnChange,
		Table: incidents, Peers: client, Analyzer: analysis.New(client, cfg.MaxCauses, deps.Log),
	})
	if err != nil {
		return nil, errors.Join(err, incidents.Close())
	}
	states := health.NewReporter(client, m)
	return &Service{cfg: cfg, collector: collect.New(deps.Stores, deps.Now), table: incidents, monitor: m, health: states, server: api.NewServer(incidents, m, states, client)}, nil
}

// Register registers the DiagnosisService with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	diagnosisv1.RegisterDiagnosisServiceServer(r, s.server)
	diagnosisv1.RegisterEvidenceServiceServer(r, export.NewServer(s.collector))
}

// Ready always returns nil, because stored incidents can be served without peer services.
func (s *Service) Ready() error { return nil }

// Run polls for anomalies until ctx is canceled, then closes the store.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.health.Run(ctx) })
	s.monitor.Run(ctx, s.cfg.PollInterval)
	wg.Wait()
	return s.table.Close()
}

func (c Config) rules() group.Rules {
	return group.Rules{
		Threshold: c.Threshold, CombinedScore: c.CombinedScore, SingleScore: c.SingleAnomalyScore, SingleDuration: c.SingleAnomalyDuration, Window: c.GroupWindow, ResolveTimeout: c.ResolveTimeout,
	}
}
