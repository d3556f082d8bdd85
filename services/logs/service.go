package logs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Observer receives template rates.
type Observer interface {
	Observe(ctx context.Context, in *anomalyv1.ObserveRequest, opts ...grpc.CallOption) (*anomalyv1.ObserveResponse, error)
}

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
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
type Service struct {
	cfg     Config
	deps    Deps
	store   Store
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
	batch    Batch
	lines    []line // one per record
	done     func()
}

func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	st, err := openDisk(vfs.Default, deps.Dir, diskOptions{SegmentBytes: blockstore.SegmentFor(cfg.MaxBytes), Log: deps.Log})
	if err != nil {
		return nil, err
	}
	s, err := newService(cfg, deps, st)
	if err != nil {
		return nil, errors.Join(err, st.Close())
	}
	return s, nil
}

func newService(cfg Config, deps Deps, st Store) (*Service, error) {
	rec, err := st.Recover()
	if err != nil {
		return nil, err
	}
	s := &Service{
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
func (s *Service) Push(ctx context.Context, b handoff.Batch) error {
	if b.Signal != handoffv1.Signal_SIGNAL_LOGS {
		return handoff.Final(fmt.Errorf("push %s/%d: signal must be logs, got %v", b.Sender, b.Position, b.Signal))
	}
	if err := s.Ready(); err != nil {
		return err
	}
	if b.ReceiveTime.IsZero() {
		b.ReceiveTime = s.deps.Now()
	}
	records, lines, err := decode(b.Payload, b.ReceiveTime)
	if err != nil {
		s.metrics.undecodable.Add(ctx, 1)
		s.deps.Log.Error("log batch dropped", "sender", b.Sender, "position", b.Position, "error", err)
	}
	select {
	case s.jobs <- job{b.Sender, b.Position, Batch{Tenant: b.Tenant, Received: b.ReceiveTime, Logs: records}, lines, b.Done}:
		return nil
	case <-s.stopped:
		return ErrStopped
	case <-ctx.Done():
		return fmt.Errorf("push %s/%d: %w", b.Sender, b.Position, ctx.Err())
	}
}

// Ready returns nil while batches are accepted.
func (s *Service) Ready() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	select {
	case <-s.stopped:
		return ErrStopped
	default:
		return nil
	}
}

// Run commits batches, applies retention and reports rates until ctx is canceled, then drains the
// queue. A failed commit is fatal, because the miners are then ahead of the store.
func (s *Service) Run(ctx context.Context) error {
	reports := make(chan []sample, 1)
	var wg sync.WaitGroup
	wg.Go(func() { s.report(ctx, reports) })
	err := s.write(ctx, reports)
	close(s.stopped)
	close(reports)
	if err == nil {
		err = s.drain(context.WithoutCancel(ctx))
	}
	if err != nil {
		s.failure.CompareAndSwap(nil, &err)
	}
	wg.Wait()
	return errors.Join(err, s.store.Close())
}

// usage returns the gauge values.
func (s *Service) usage() (records, bytes, templates int64) {
	records, bytes = s.store.Size()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.catalog.miners {
		templates += int64(m.Len())
	}
	return records, bytes, templates
}
