package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/security/redact/response"
	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/alerts"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/api"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/follow"
	"github.com/triflow/triflow/services/diagnosis/internal/monitor"
	"github.com/triflow/triflow/services/diagnosis/internal/ondemand"
	"github.com/triflow/triflow/services/diagnosis/internal/opinions"
	"github.com/triflow/triflow/services/diagnosis/internal/source"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Memory is the memory budget of the process. It may be nil.
	Memory *membudget.Budget
	Now    func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Shared, if set, holds the stored data instead of Dir.
	Shared *table.Shared
	// Stores provides the telemetry to analyze.
	Stores Stores
	// Anomaly provides the anomalies that incidents list.
	Anomaly anomalies.Client
	// OnChange, if set, is called with (tenant, "incident", id) when an incident is stored or deleted.
	// It must not block.
	OnChange func(tenant, kind, id string)
	// InputEnd, if set, is closed when a finite input has been ingested. The analysis waits for that, so that its
	// result does not depend on the speed of ingestion.
	InputEnd <-chan struct{}
}

// Stores holds the clients of the services that store telemetry.
type Stores struct {
	collect.Clients
	Increments anomalyv1.SeriesServiceClient
	Loops      evidencev1.AlertEvidenceServiceClient
}

// NewStores returns the clients for the given connections.
func NewStores(anomaly, assembly, logs grpc.ClientConnInterface) Stores {
	clients := collect.Clients{
		Series: evidencev1.NewSeriesEvidenceServiceClient(anomaly), Traces: evidencev1.NewTraceEvidenceServiceClient(assembly),
		Logs: evidencev1.NewLogEvidenceServiceClient(logs), Templates: logsv1.NewLogsServiceClient(logs),
	}

	return Stores{Clients: clients, Increments: anomalyv1.NewSeriesServiceClient(anomaly), Loops: evidencev1.NewAlertEvidenceServiceClient(anomaly)}
}

// incidentMonitor keeps the incidents up to date.
type incidentMonitor interface {
	api.Monitor
	Run(context.Context)
	Step(context.Context) bool
	ObserveIdleTime() (metric.Registration, error)
}

// analyzer answers the requests that need telemetry.
type analyzer interface {
	api.Analyzer
	alerts.Analyzer
}

// Service is the diagnosis service. It is safe for concurrent use.
type Service struct {
	store       *store.Store
	checkpoints *checkpoint.Store
	monitor     incidentMonitor
	server      api.Server
	diagnoser   *alerts.Diagnoser
	opinions    *opinions.Requester
	gauges      metric.Registration
	untrack     func() // removes the opened traces from the memory budget
}

// New opens the store. Call Run to start the analysis.
func New(cfg Config, deps Deps) (*Service, error) {
	var collector *collect.Collector
	s, err := newService(cfg, deps, func(base *knowledge.Base) source.Collector {
		collector = collect.New(deps.Stores.Clients, base, deps.Now, int(deps.Memory.Share(membudget.Evidence)))
		return collector
	})
	if err != nil {
		return nil, err
	}

	s.untrack = deps.Memory.Track(membudget.Evidence, func() int64 { return collector.OpenedBytes() + s.checkpoints.Bytes() })
	return s, nil
}

func newService(cfg Config, deps Deps, newCollector func(*knowledge.Base) source.Collector) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	files, base, err := cfg.readKnowledge()
	if err != nil {
		return nil, err
	}

	defaultRules, err := cfg.readRules()
	if err != nil {
		return nil, err
	}

	onChange := func(tenant, id string) {
		if deps.OnChange != nil {
			deps.OnChange(tenant, "incident", id)
		}
	}

	db, err := store.Open(deps.Shared, deps.Dir, cmp.Or(cfg.maxIncidents, maxIncidents), onChange)
	if err != nil {
		return nil, err
	}

	db.SetDefaultRules(defaultRules)

	requester, err := opinions.New(opinions.Deps{
		Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Store: db, Model: cfg.Model, DailyRequests: cfg.ModelDailyRequests, OnChange: onChange,
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	reader := facts.New(facts.Deps{
		Now: deps.Now, Series: deps.Stores.Series, Increments: deps.Stores.Increments, Logs: deps.Stores.Logs, Store: db,
		Meanings: base.Metrics, Aliases: base.Aliases,
	})
	checkpoints := checkpoint.New(deps.Log, db)
	inputs := source.New(source.Deps{
		Collector: newCollector(base), Store: db, Checkpoints: checkpoints, Facts: reader, Knowledge: base, Files: files,
	})

	var (
		m incidentMonitor
		a analyzer
	)

	if cfg.Loop {
		m, a, err = newFollower(deps, db, reader, base, files)
	} else {
		var old *monitor.Monitor

		old, err = monitor.New(monitor.Deps{
			Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Source: inputs, Facts: reader, Store: db, Checkpoints: checkpoints,
			Anomaly: deps.Anomaly, Knowledge: base, Memory: deps.Memory, InputEnd: deps.InputEnd, Explain: cfg.explainer(),
		})
		m = old
		a = source.Analyzer{Source: inputs, Now: deps.Now, IdleTime: old.IdleTime}
	}

	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	gauges, err := m.ObserveIdleTime()
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	diagnoser := &alerts.Diagnoser{Log: deps.Log, Now: deps.Now, Analyzer: a, Facts: reader, Store: db}
	server := api.NewServer(api.Deps{
		Now: deps.Now, Analyzer: a, Facts: reader, Store: db, Monitor: m, Opinions: requester,
		Anomaly: deps.Anomaly, Metrics: deps.Stores.Series, Knowledge: base,
	})

	return &Service{
		store: db, checkpoints: checkpoints, monitor: m, server: server, diagnoser: diagnoser, opinions: requester, gauges: gauges, untrack: func() {},
	}, nil
}

func newFollower(deps Deps, db *store.Store, reader *facts.Reader, base *knowledge.Base, files []knowledge.File) (*follow.Follower, *ondemand.Analyzer, error) {
	explainer := explain.New(explain.Deps{Clients: deps.Stores.Clients, Facts: reader, Store: db, Knowledge: base})

	follower, err := follow.New(follow.Deps{
		Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Loops: deps.Stores.Loops, Series: deps.Stores.Series, Anomaly: deps.Anomaly,
		Explainer: explainer, Facts: reader, Store: db, Knowledge: base, Files: files, InputEnd: deps.InputEnd,
	})

	return follower, ondemand.New(ondemand.Deps{
		Series: deps.Stores.Series, Traces: deps.Stores.Traces, Explainer: explainer, Progress: follower, Store: db, Knowledge: base,
	}), err
}

// APIs returns the gRPC services that Register registers.
func APIs() []*grpc.ServiceDesc {
	return []*grpc.ServiceDesc{&diagnosisv1.DiagnosisService_ServiceDesc, &diagnosisv1.EvidenceService_ServiceDesc, &diagnosisv1.AlertService_ServiceDesc}
}

// Register registers the services of APIs with r. EvidenceService masks its bundles itself, and must not
// mask backups.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	masked := response.Masked(r)
	diagnosisv1.RegisterDiagnosisServiceServer(masked, s.server)
	diagnosisv1.RegisterEvidenceServiceServer(r, s.server)
	diagnosisv1.RegisterAlertServiceServer(masked, s.server)
}

// Run analyzes telemetry and alerts until ctx is canceled, then closes the store.
func (s *Service) Run(ctx context.Context) error {
	defer func() { _ = s.gauges.Unregister() }() // it fails only if it is repeated

	var workers sync.WaitGroup
	workers.Go(func() { s.diagnoser.Run(ctx) })
	workers.Go(func() { s.opinions.Run(ctx) })
	s.monitor.Run(ctx)
	workers.Wait()
	s.untrack()
	return s.store.Close()
}
