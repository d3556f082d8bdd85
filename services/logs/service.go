package logs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/api"
	"github.com/triflow/triflow/services/logs/internal/ingest"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Anomaly receives template rates.
	Anomaly ingest.Observer
}

// Service is the logs service. It is safe for concurrent use.
type Service struct {
	store    logstore.Store
	ingester *ingest.Ingester
	server   logsv1.LogsServiceServer
}

// New opens the store in deps.Dir. Call Run to start processing.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	store, err := embedded.Open(vfs.Default, deps.Dir, embedded.Options{SegmentBytes: blockstore.SegmentBytesFor(cfg.MaxBytes), Log: deps.Log})
	if err != nil {
		return nil, err
	}
	ingester, err := ingest.New(ingest.Config{
		Retention: cfg.Retention, Step: cfg.Step, MaxBytes: cfg.MaxBytes, QueueSize: cfg.QueueSize,
		MaxTemplates: cfg.MaxTemplates, MaxServices: cfg.MaxServices, MaxTokens: cfg.MaxTokens,
	}, ingest.Deps{Log: deps.Log, Meter: deps.Meter, Now: deps.Now, Anomaly: deps.Anomaly}, store)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return &Service{store: store, ingester: ingester, server: api.NewServer(store, ingester, cfg.ScanLimit)}, nil
}

// Register registers the LogsService with r.
func (s *Service) Register(r grpc.ServiceRegistrar) { logsv1.RegisterLogsServiceServer(r, s.server) }

// Push implements handoff.Consumer. It blocks while the write queue is full.
func (s *Service) Push(ctx context.Context, b handoff.Batch) error { return s.ingester.Push(ctx, b) }

// Ready returns nil while the service accepts batches.
func (s *Service) Ready() error { return s.ingester.Ready() }

// Run processes batches until ctx is canceled or a write fails, then closes the store.
func (s *Service) Run(ctx context.Context) error {
	return errors.Join(s.ingester.Run(ctx), s.store.Close())
}
