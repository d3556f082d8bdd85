package logs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/api"
	"github.com/triflow/triflow/services/logs/internal/evidenceapi"
	"github.com/triflow/triflow/services/logs/internal/ingest"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	clickhousestore "github.com/triflow/triflow/services/logs/internal/logstore/clickhouse"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
	"github.com/triflow/triflow/services/logs/internal/tracelogs"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Memory is the memory budget of the process. It may be nil.
	Memory *membudget.Budget
	// Disk is the disk budget of the process. It may be nil.
	Disk *diskspace.Budget
	Now  func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// ClickHouse, if not nil, stores the records and templates of all replicas.
	ClickHouse *clickhouse.DB
	// Traces and SpanMetrics are read for trace-log correlation.
	Traces      tracelogs.TraceClient
	SpanMetrics tracelogs.MetricClient
	// Series receives template counts, and Anomaly the progress in event time.
	Series  increments.Client
	Anomaly ingest.AnomalyClient
}

// Service is the logs service. It is safe for concurrent use.
type Service struct {
	ingester *ingest.Ingester
	server   logsv1.LogsServiceServer
	stores   logstore.Provider
	deps     Deps
}

// New opens the stores in deps.Dir. Call Run to start processing.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	stores, err := newProvider(cfg, deps)
	if err != nil {
		return nil, err
	}

	var disk *diskspace.Share
	if deps.ClickHouse == nil {
		cfg.Retention = cfg.retention()
		disk = deps.Disk.Track(diskspace.Store{Name: diskspace.Logs, Dir: deps.Dir, Retention: cfg.Retention, MaxBytes: cfg.MaxBytes})
	}

	queueCapacity := cmp.Or(cfg.queueSize, queueSize)
	ingester, err := ingest.New(ingest.Config{
		Retention: cfg.Retention, MaxBytes: cfg.MaxBytes, QueueSize: queueCapacity,
		MaxTemplates: MaxTemplates, MaxServices: maxServices, MaxTokens: MaxTokens,
	}, ingest.Deps{Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Series: deps.Series, Anomaly: deps.Anomaly, Disk: disk}, stores)
	if err != nil {
		return nil, err
	}

	deps.Memory.Track(membudget.LogFingerprints, ingester.FingerprintBytes)

	traceLogs := tracelogs.Finder{Traces: deps.Traces, Metrics: deps.SpanMetrics, ScanLimit: scanLimit}
	lookup := func(ctx context.Context, name string) (api.Tenant, error) {
		t, err := ingester.Lookup(ctx, name)
		if t == nil || err != nil {
			return nil, err
		}
		return t, nil
	}
	return &Service{ingester: ingester, server: api.NewServer(lookup, scanLimit, traceLogs), stores: stores, deps: deps}, nil
}

func newProvider(cfg Config, deps Deps) (logstore.Provider, error) {
	if deps.ClickHouse == nil {
		return embedded.NewProvider(vfs.Default, deps.Dir, embedded.Options{SegmentBytes: blockdb.SegmentBytes(deps.Dir, cfg.MaxBytes), Log: deps.Log, Memory: deps.Memory})
	}

	local, err := embedded.NewProvider(vfs.Default, filepath.Join(deps.Dir, "clickhouse"), embedded.Options{Log: deps.Log, Memory: deps.Memory})
	if err != nil {
		return nil, err
	}

	retention := clickhouse.Retention{Configured: cfg.Retention, Default: defaultRetention}
	return clickhousestore.NewProvider(deps.ClickHouse, local, retention), nil
}

// Register registers the gRPC services with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	logsv1.RegisterLogsServiceServer(r, s.server)
	evidencev1.RegisterLogEvidenceServiceServer(r, evidenceapi.New(s.records))
}

// records returns the records of a tenant, or nil if it has sent none.
func (s *Service) records(ctx context.Context, name string) (logstore.Reader, error) {
	t, err := s.ingester.Lookup(ctx, name)
	if t == nil || err != nil {
		return nil, err
	}
	return t.Records(), nil
}

// Push implements handoff.Consumer. It blocks while the write queue is full.
func (s *Service) Push(ctx context.Context, b handoff.Batch) error { return s.ingester.Push(ctx, b) }

// Flush sends the counts and the anomalies of all acknowledged batches to the anomaly service.
func (s *Service) Flush(ctx context.Context) error { return s.ingester.Flush(ctx) }

// Ready returns nil while the service accepts batches and its storage is available.
func (s *Service) Ready() error { return s.ingester.Ready() }

// Run processes batches until ctx is canceled or a write fails permanently, then closes the stores.
func (s *Service) Run(ctx context.Context) error {
	var migration sync.WaitGroup
	defer migration.Wait()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	migration.Go(func() { s.migrateTables(ctx) })
	return errors.Join(s.ingester.Run(ctx), s.ingester.Close())
}
