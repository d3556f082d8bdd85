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

	"github.com/triflow/triflow/pkg/security/redact/response"
	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/alerts"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/api"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/follow"
	"github.com/triflow/triflow/services/diagnosis/internal/ondemand"
	"github.com/triflow/triflow/services/diagnosis/internal/opinions"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Shared, if set, holds the stored data instead of Dir.
	Shared *table.Shared
	// Stores provides the telemetry to analyze.
	Stores Stores
	// Anomaly provides the anomalies that incidents list.
	Anomaly anomalies.Client
	// OnChange, if set, is called when an incident is stored or deleted.
	// It must not block.
	OnChange func(tenant, id string)
	// InputEnd, if set, is closed when a finite input is stored with its counts. The analysis waits for that, so that
	// its result does not depend on the speed of ingestion.
	InputEnd <-chan struct{}
}

// Stores holds the clients of the services that store telemetry.
type Stores struct {
	Loops      evidencev1.AlertEvidenceServiceClient
	Series     evidencev1.SeriesEvidenceServiceClient
	Increments anomalyv1.SeriesServiceClient
	Traces     evidencev1.TraceEvidenceServiceClient
	Logs       evidencev1.LogEvidenceServiceClient
}

// NewStores returns the clients for the given connections.
func NewStores(anomaly, assembly, logs grpc.ClientConnInterface) Stores {
	return Stores{
		Loops:      evidencev1.NewAlertEvidenceServiceClient(anomaly),
		Series:     evidencev1.NewSeriesEvidenceServiceClient(anomaly),
		Increments: anomalyv1.NewSeriesServiceClient(anomaly),
		Traces:     evidencev1.NewTraceEvidenceServiceClient(assembly),
		Logs:       evidencev1.NewLogEvidenceServiceClient(logs),
	}
}

type explainer interface {
	follow.Explainer
	ondemand.Explainer
}

// Service is the diagnosis service. It is safe for concurrent use.
type Service struct {
	store     *store.Store
	facts     *facts.Reader
	follower  *follow.Follower
	server    api.Server
	diagnoser *alerts.Diagnoser
	opinions  *opinions.Requester
	gauges    metric.Registration
}

// New opens the store. Call Run to follow the alerts.
func New(cfg Config, deps Deps) (*Service, error) {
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
			deps.OnChange(tenant, id)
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

	explainer := cfg.explainer
	if explainer == nil {
		explainer = explain.New(explain.Deps{Traces: deps.Stores.Traces, Logs: deps.Stores.Logs, Facts: reader, Store: db, Knowledge: base})
	}

	follower, err := follow.New(follow.Deps{
		Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Loops: deps.Stores.Loops, Anomaly: deps.Anomaly,
		Explainer: explainer, Facts: reader, Store: db, Knowledge: base, Files: files, InputEnd: deps.InputEnd, PagesDir: cfg.PagesDir,
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	gauges, err := follower.ObserveIdleTime()
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	analyzer := ondemand.New(ondemand.Deps{
		Series: deps.Stores.Series, Traces: deps.Stores.Traces, Explainer: explainer, Progress: follower, Store: db, Knowledge: base,
	})
	diagnoser := &alerts.Diagnoser{Log: deps.Log, Now: deps.Now, Analyzer: analyzer, Facts: reader, Store: db}
	server := api.NewServer(api.Deps{
		Now: deps.Now, Analyzer: analyzer, Facts: reader, Store: db, Follower: follower, Opinions: requester,
		Anomaly: deps.Anomaly, Metrics: deps.Stores.Series, Knowledge: base,
	})

	return &Service{store: db, facts: reader, follower: follower, server: server, diagnoser: diagnoser, opinions: requester, gauges: gauges}, nil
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

// Run maintains the incidents and diagnoses received alerts until ctx is canceled, then closes the store.
func (s *Service) Run(ctx context.Context) error {
	defer func() { _ = s.gauges.Unregister() }() // it fails only if it is repeated

	var workers sync.WaitGroup
	workers.Go(func() { s.diagnoser.Run(ctx) })
	workers.Go(func() { s.opinions.Run(ctx) })
	s.follower.Run(ctx)
	workers.Wait()
	s.facts.Close()

	return s.store.Close()
}
