// Package ingest decodes log batches, mines their templates and reports template rates.
//
// A single writer goroutine takes queued batches as a group, skips those already applied, and
// commits records, templates and sender positions atomically. A group lost in a crash is
// redelivered and mined again from the stored templates, so each record is counted exactly once.
package ingest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Observer receives template rates.
type Observer interface {
	Observe(ctx context.Context, in *anomalyv1.ObserveRequest, opts ...grpc.CallOption) (*anomalyv1.ObserveResponse, error)
}

// Config holds the ingestion settings. The fields are documented in logs.Config.
type Config struct {
	Retention, Step                      time.Duration
	MaxBytes                             int64
	MaxTemplates, MaxServices, MaxTokens int
	QueueSize                            int
}

// Deps holds the Ingester's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Anomaly receives template rates.
	Anomaly Observer
}

// ErrStopped is returned by Push and Ready after shutdown.
var ErrStopped = errors.New("logs service has stopped")

const (
	// maxGroup limits the batches per commit.
	maxGroup = 64
	// retentionInterval is how often retention runs.
	retentionInterval = 5 * time.Second
)

// Ingester mines and stores log batches. It is safe for concurrent use.
type Ingester struct {
	cfg     Config
	deps    Deps
	store   logstore.Store
	metrics *metrics
	jobs    chan job
	stopped chan struct{}
	failure atomic.Pointer[error]

	positions map[string]uint64 // last applied position per sender; owned by the writer goroutine

	mu      sync.Mutex // guards catalog
	catalog *catalog
}

// job is a decoded batch queued for the writer.
type job struct {
	sender   string
	position uint64
	batch    logstore.Batch
	lines    []line // one per record
	done     func()
}

// New returns an Ingester that resumes from the state in st. The caller closes st after Run returns.
func New(cfg Config, deps Deps, st logstore.Store) (*Ingester, error) {
	rec, err := st.Recover()
	if err != nil {
		return nil, err
	}
	s := &Ingester{
		cfg:       cfg,
		deps:      deps,
		store:     st,
		jobs:      make(chan job, cfg.QueueSize),
		stopped:   make(chan struct{}),
		positions: rec.Positions,
		catalog:   newCatalog(cfg, rec),
	}
	s.metrics, err = newMetrics(deps.Meter, s.usage)
	return s, err
}

// Push takes ownership of b, decodes it and queues it, blocking while the queue is full. An
// undecodable payload is counted and acknowledged, because a retry would fail too. A batch accepted
// during shutdown may never be acknowledged and is redelivered after the restart.
func (in *Ingester) Push(ctx context.Context, b handoff.Batch) error {
	if b.Signal != handoffv1.Signal_SIGNAL_LOGS {
		return handoff.Permanent(fmt.Errorf("push %s/%d: signal must be logs, got %v", b.Sender, b.Position, b.Signal))
	}
	if err := in.Ready(); err != nil {
		return err
	}
	if b.ReceiveTime.IsZero() {
		b.ReceiveTime = in.deps.Now()
	}
	records, lines, err := decode(b.Payload, b.ReceiveTime)
	if err != nil {
		in.metrics.undecodable.Add(ctx, 1)
		in.deps.Log.Error("log batch dropped", "sender", b.Sender, "position", b.Position, "error", err)
	}
	select {
	case in.jobs <- job{b.Sender, b.Position, logstore.Batch{Tenant: b.Tenant, Received: b.ReceiveTime, Logs: records}, lines, b.Done}:
		return nil
	case <-in.stopped:
		return ErrStopped
	case <-ctx.Done():
		return fmt.Errorf("push %s/%d: %w", b.Sender, b.Position, ctx.Err())
	}
}

// Ready returns nil while batches are accepted.
func (in *Ingester) Ready() error {
	if err := in.failure.Load(); err != nil {
		return *err
	}
	select {
	case <-in.stopped:
		return ErrStopped
	default:
		return nil
	}
}

// Run commits batches, applies retention and reports rates until ctx is canceled, then drains the
// queue. A failed commit is fatal, because the miners are then ahead of the store.
func (in *Ingester) Run(ctx context.Context) error {
	reports := make(chan []sample, 1)
	var wg sync.WaitGroup
	wg.Go(func() { in.report(ctx, reports) })
	err := in.write(ctx, reports)
	close(in.stopped)
	close(reports)
	if err == nil {
		err = in.drain(context.WithoutCancel(ctx))
	}
	if err != nil {
		in.failure.CompareAndSwap(nil, &err)
	}
	wg.Wait()
	return err
}

// usage returns the gauge values.
func (in *Ingester) usage() (records, bytes, templates int64) {
	records, bytes = in.store.Size()
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, m := range in.catalog.miners {
		templates += int64(m.Len())
	}
	return records, bytes, templates
}

// ResolveTemplate returns all IDs under which records of template t may be stored. An empty service
// searches all services.
func (in *Ingester) ResolveTemplate(service string, t drain.ID) []drain.ID {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.catalog.resolve(service, t)
}

// ListTemplates returns the templates that keep accepts, by descending count and then by ID.
// keep runs under a lock and must not block.
func (in *Ingester) ListTemplates(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.catalog.list(keep)
}
