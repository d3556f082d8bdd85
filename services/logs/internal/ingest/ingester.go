// Package ingest decodes log batches, mines their templates and counts them by event time.
//
// The writer takes queued batches as a group and skips those already applied. For each tenant, it
// commits records, templates, counts and sender positions atomically. A group lost in a crash is
// redelivered and mined again from the stored templates, so each record is counted exactly once.
// The reporter sends the committed counts to the metric store.
package ingest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// AnomalyClient is the part of AnomalyService that an Ingester uses.
type AnomalyClient interface {
	ReportAnomalies(ctx context.Context, in *anomalyv1.ReportAnomaliesRequest, opts ...grpc.CallOption) (*anomalyv1.ReportAnomaliesResponse, error)
	ReportProgress(ctx context.Context, in *anomalyv1.ReportProgressRequest, opts ...grpc.CallOption) (*anomalyv1.ReportProgressResponse, error)
}

// Config holds the ingestion settings. The fields are documented in logs.Config.
type Config struct {
	// Retention may be zero with shared storage, whose retention then applies.
	Retention time.Duration

	MaxBytes                             int64
	MaxTemplates, MaxServices, MaxTokens int
	QueueSize                            int
}

// Deps holds the Ingester's dependencies.
type Deps struct {
	Log     *slog.Logger
	Meter   metric.Meter
	Now     func() time.Time
	Series  increments.Client
	Anomaly AnomalyClient
	// Disk limits the records of all tenants together. It may be nil.
	Disk *diskspace.Share
}

// ErrStopped is returned by Push and Ready after shutdown.
var ErrStopped = errors.New("logs service has stopped")

// Ingester mines and stores log batches. It is safe for concurrent use.
type Ingester struct {
	cfg      Config
	deps     Deps
	stores   logstore.Provider
	shared   logstore.SharedProvider // stores, or nil if they are not shared
	entities entity.Cache
	progress progress.Tracker
	metrics  *metrics
	jobs     chan job
	stopped  chan struct{}
	failure  atomic.Pointer[error]
	// unavailable is the reason why shared storage cannot be written, or nil.
	unavailable atomic.Pointer[error]

	reportMu, anomalyMu sync.Mutex // serialize report and reportAnomalies

	openMu sync.Mutex // serializes opening and closing stores; acquired before mu
	closed bool

	mu      sync.Mutex         // guards tenants
	tenants map[string]*Tenant // bounded by the tenant limit of ingestion
}

// New opens the existing stores and resumes from their state. The caller must call Close.
func New(cfg Config, deps Deps, stores logstore.Provider) (*Ingester, error) {
	in := &Ingester{
		cfg: cfg, deps: deps, stores: stores,
		jobs: make(chan job, cfg.QueueSize), stopped: make(chan struct{}), tenants: map[string]*Tenant{},
	}
	if shared, ok := stores.(logstore.SharedProvider); ok {
		in.shared = shared
		in.unavailable.Store(&logstore.ErrUnavailable)
	}

	names, err := stores.Tenants()
	if err != nil {
		return nil, err
	}
	if in.metrics, err = newMetrics(deps.Meter, in.usage); err != nil {
		return nil, err
	}

	for _, name := range names {
		if _, err := in.open(name); err != nil {
			return nil, errors.Join(err, in.Close())
		}
	}
	if err := in.retain(context.Background()); err != nil {
		return nil, errors.Join(err, in.Close())
	}
	return in, nil
}

// Push takes ownership of b, decodes it and queues it, blocking while the queue is full. An
// undecodable payload is counted and acknowledged, because a retry would fail too. A batch accepted
// during shutdown may never be acknowledged and is redelivered after the restart.
func (in *Ingester) Push(ctx context.Context, b handoff.Batch) error {
	if b.Signal != handoffv1.Signal_SIGNAL_LOGS {
		return handoff.Permanent(fmt.Errorf("push %s/%d: signal must be logs, got %v", b.Sender, b.Position, b.Signal))
	}
	if err := in.running(); err != nil {
		return err
	}
	if b.ReceiveTime.IsZero() {
		b.ReceiveTime = in.deps.Now()
	}

	j := in.newJob(ctx, b)
	in.progress.Accept(j.progress)

	select {
	case in.jobs <- j:
		return nil
	case <-in.stopped:
		return ErrStopped
	case <-ctx.Done():
		in.progress.Release(j.progress)
		return fmt.Errorf("push %s/%d: %w", b.Sender, b.Position, ctx.Err())
	}
}

// Ready returns nil while batches are accepted and storage is available.
func (in *Ingester) Ready() error {
	if err := in.running(); err != nil {
		return err
	}
	if err := in.unavailable.Load(); err != nil {
		return *err
	}
	return nil
}

func (in *Ingester) running() error {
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

// Run commits batches, applies retention and reports counts until ctx is canceled, then drains the
// queue. A failed commit is fatal unless the disk is full or shared storage is unavailable.
func (in *Ingester) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { in.reportLoop(ctx) })
	wg.Go(func() { in.anomalyLoop(ctx) })

	err := in.prepare(ctx)
	if err == nil {
		err = in.write(ctx)
	}
	close(in.stopped)
	if err == nil {
		err = in.drain(ctx)
	}
	if err == nil || isTemporary(err) { // the batches are redelivered after a restart
		return nil
	}
	in.failure.Store(&err)
	return err
}

// Close closes all stores. Run must have returned.
func (in *Ingester) Close() error {
	in.openMu.Lock()
	defer in.openMu.Unlock()

	in.closed = true
	var errs []error
	for _, t := range in.allTenants() {
		errs = append(errs, t.store.Close())
	}
	return errors.Join(errs...)
}

// tenant returns a tenant whose store is open.
func (in *Ingester) tenant(name string) (*Tenant, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()

	t, ok := in.tenants[name]
	return t, ok
}

func (in *Ingester) allTenants() []*Tenant {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Collect(maps.Values(in.tenants))
}

// open returns a tenant, opening its store if necessary.
func (in *Ingester) open(name string) (*Tenant, error) {
	in.openMu.Lock()
	defer in.openMu.Unlock()
	if t, ok := in.tenant(name); ok {
		return t, nil
	}
	if in.closed {
		return nil, logstore.ErrClosed
	}

	store, err := in.stores.Open(name)
	if err != nil {
		return nil, err
	}

	t := &Tenant{
		name: name, cfg: in.cfg, now: in.deps.Now, store: store, metrics: in.metrics, progress: &in.progress,
		anomalies: in.deps.Anomaly, reported: map[string][]newTemplate{}, unreported: map[string][]newTemplate{},
		writeSlot: make(chan struct{}, 1),
	}
	if in.shared != nil { // other replicas may have stored records that have since expired
		t.shared = store.(logstore.SharedStore)
		_, err = store.Retain(in.deps.Now().Add(-in.retention()), in.cfg.MaxBytes)
	}
	if err := errors.Join(err, t.restore()); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	in.mu.Lock()
	defer in.mu.Unlock()

	in.tenants[name] = t
	return t, nil
}

// usage returns the gauge values.
func (in *Ingester) usage() (records, bytes, templates int64) {
	for _, t := range in.allTenants() {
		r, b := t.store.Size()
		records, bytes, templates = records+r, bytes+b, templates+t.templateCount()
	}
	return records, bytes, templates
}
