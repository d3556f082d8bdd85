package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/assembly/internal/api"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/flush"
	"github.com/triflow/triflow/services/assembly/internal/forwarder"
	"github.com/triflow/triflow/services/assembly/internal/history"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/periodic"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/reservoir"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	"github.com/triflow/triflow/services/assembly/internal/tail"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

// ErrSignal is returned for a batch that does not contain spans. It is permanent.
var ErrSignal = errors.New("signal is not traces")

// ErrStopped is returned after shutdown. The batch can be retried on another replica.
var ErrStopped = errors.New("assembly has stopped")

// Members discovers the replicas of the service.
type Members interface{ fanout.Members }

// Deps holds the dependencies of the service. ClickHouse, LookupEnv, Members and Dial are
// optional.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Memory is the memory budget of the process. It may be nil.
	Memory *membudget.Budget
	// Disk is the disk budget of the process. It may be nil.
	Disk *diskspace.Budget
	// Now is the clock for timeouts. Span timestamps come from the senders.
	Now func() time.Time
	// Dir is an existing directory owned by the service.
	Dir string
	// ClickHouse stores the traces instead of Dir. Several replicas require it.
	ClickHouse *clickhouse.DB
	// Rand returns a random number in [0, 1). It must be safe for concurrent use.
	Rand func() float64
	// LookupEnv resolves environment variables in the forwarding configuration.
	LookupEnv func(name string) (value string, ok bool)
	// Node uniquely identifies this run of the process to the sampling service.
	Node     string
	Sampling decision.SamplingClient
	Anomaly  spanmetrics.AnomalyClient
	Series   interface {
		increments.Client
		history.SeriesClient
	}
	// Members and Dial discover and connect to replicas, and require Node. Both are nil for a
	// single replica.
	Members Members
	Dial    func(address string) (conn grpc.ClientConnInterface, closeConn func() error, err error)
}

const (
	countInterval     = time.Second
	retentionInterval = time.Second
	eraseInterval     = 5 * time.Second
	drainTimeout      = 3 * time.Second
	// publishInterval applies to reports and retries. Increments are sent when their round is committed.
	publishInterval = time.Second
	// maxFlushInterval spreads the fixed cost of a flush, mainly its syncs, over many traces.
	maxFlushInterval = 250 * time.Millisecond
	// clickHouseFlushInterval limits the rate of inserts, each of which creates a data part.
	clickHouseFlushInterval = time.Second
)

// Service is the assembly service. It is safe for concurrent use; Run must be called once.
type Service struct {
	cfg     Config
	deps    Deps
	metrics *metrics

	store       tracestore.Store
	embedded    *embedded.Store  // store or a part of it; nil in some tests
	disk        *diskspace.Share // nil with ClickHouse
	ledger      *checkpoint.Ledger
	live        *livetraces.Buffer
	tails       *tail.Hub
	decider     *decision.Decider
	flusher     *flush.Flusher
	spanMetrics *spanmetrics.Recorder
	forwarder   *forwarder.Forwarder // nil without destinations
	peers       *fanout.Peers        // nil for a single replica
	reservoir   *reservoir.Reservoir
	local       *query.Local
	server      *api.Server

	flushTask, reportTask, retentionTask, countTask, publishTask, eraseTask periodic.Task

	flushing chan struct{}  // semaphore that serializes the use of flusher
	delivery DeliveryStatus // may be nil

	lastCount     time.Time             // when countOnce last finished
	lastRetention time.Time             // when retention last finished
	commitErr     atomic.Pointer[error] // nil while commits succeed
	// connectErr is set until retention first succeeds, which creates the ClickHouse tables.
	connectErr atomic.Pointer[error]
	running    atomic.Bool
	stopped    atomic.Bool
}

// New opens the store in deps.Dir and restores the ledger. It starts no goroutines.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	store, local, err := openStore(&cfg, &deps)
	if err != nil {
		return nil, err
	}

	s, err := newWithStore(cfg, deps, vfs.Default, store)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}

	s.embedded = local
	return s, nil
}

// Push implements handoff.Consumer. It blocks while MaxPendingBytes are buffered, and retains the
// payload until it calls hb.Done, once every span has been stored or counted as dropped.
func (s *Service) Push(ctx context.Context, hb handoff.Batch) error {
	if hb.Signal != handoffv1.Signal_SIGNAL_TRACES {
		return handoff.Permanent(fmt.Errorf("push batch %d of %s: %v: %w", hb.Position, hb.Sender, hb.Signal, ErrSignal))
	}
	if s.stopped.Load() {
		return fmt.Errorf("push batch %d of %s: %w", hb.Position, hb.Sender, ErrStopped)
	}
	return s.live.Push(ctx, hb)
}

// EndInput stores all open traces without waiting for their timeouts, and publishes their metrics. Push must
// have returned for the last batch of a finite input. Traces that cannot be stored yet remain pending in the ledger.
func (s *Service) EndInput(ctx context.Context) error {
	s.live.EndInput()
	s.flushOnce(ctx)

	return s.spanMetrics.Flush(ctx)
}

// Run flushes traces and publishes metrics until ctx is done, then flushes once more and closes the
// store. Traces that are still open are unacknowledged, so ingestion replays them.
func (s *Service) Run(ctx context.Context) error {
	s.running.Store(true)
	defer s.running.Store(false)

	stopForwarder := s.startForwarder(context.WithoutCancel(ctx))
	g, run := errgroup.WithContext(ctx)
	g.Go(func() error { s.migrateTables(run); return nil })
	g.Go(func() error { return s.flushLoop(run) })
	g.Go(func() error { return every(run, countInterval, s.countOnce) })
	g.Go(func() error { return s.publishLoop(run) })
	g.Go(func() error { return every(run, eraseInterval, s.eraseOnce) })
	err := g.Wait()
	s.stopped.Store(true)
	s.tails.Close()

	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	s.flushOnce(drain)
	s.publishOnce(drain)
	s.handOverLedgers(context.WithoutCancel(ctx))

	return errors.Join(err, stopForwarder(), s.peers.Close(), s.spanMetrics.Close(), s.store.Close())
}

// startForwarder runs the forwarder, if any, and returns a function that stops it.
func (s *Service) startForwarder(ctx context.Context) (end func() error) {
	if s.forwarder == nil {
		return func() error { return nil }
	}

	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- s.forwarder.Run(ctx) }()
	return func() error {
		stop()
		return <-ended
	}
}

// every calls fn immediately and then at each interval until ctx is done.
func every(ctx context.Context, step time.Duration, fn func(context.Context)) error {
	for range ctxtime.TicksFromNow(ctx, step) {
		fn(ctx)
	}
	return nil
}

// flushLoop flushes until ctx is done or the tables turn out to be unusable.
func (s *Service) flushLoop(ctx context.Context) error {
	shortest := livetraces.Tick
	if s.deps.ClickHouse != nil {
		shortest = clickHouseFlushInterval
	}

	// A longer interval commits larger rounds, and adds little to the wait of a trace.
	usual := max(min(s.cfg.TraceIdleTimeout/24, maxFlushInterval), shortest)

	timer := time.NewTimer(usual)
	defer timer.Stop()

	for ctx.Err() == nil {
		start := time.Now()
		timer.Reset(usual)

		s.flushOnce(ctx)
		if err := s.connectErr.Load(); err != nil && errors.Is(*err, clickhouse.ErrLayout) {
			return *err
		}

		select {
		case <-timer.C:
		case <-ctx.Done():
		case <-s.live.Pressure():
			_ = ctxtime.Sleep(ctx, shortest-time.Since(start)) // the loop handles cancellation
		}
	}
	return nil
}

// flushOnce flushes due traces and periodically applies retention. Both write to the store, so they
// share a goroutine.
func (s *Service) flushOnce(ctx context.Context) {
	s.flushing <- struct{}{}
	defer func() { <-s.flushing }()

	err := s.flusher.Flush(ctx)
	s.flushTask.Report(ctx, s.deps.Log, err)
	if !s.flusher.Stalled() {
		s.commitErr.Store(nil)
	} else if err != nil {
		s.commitErr.Store(new(err))
	}

	now := s.deps.Now()
	if s.decider.Err() == nil {
		s.reportTask.Report(ctx, s.deps.Log, s.decider.ReportTraffic(ctx))
	}
	if now.Before(s.lastRetention.Add(retentionInterval)) {
		return
	}

	maxBytes := min(s.cfg.MaxStoreBytes, s.disk.Report(s.store.Contents(now)))

	n, err := s.store.Retain(ctx, now.Add(-s.retention()), maxBytes)
	if errors.Is(err, tracestore.ErrMoreWork) {
		err = nil // continue on the next tick
	} else {
		s.lastRetention = now
	}
	if err == nil {
		s.connectErr.Store(nil)
	} else if s.connectErr.Load() != nil {
		s.connectErr.Store(new(err))
	}
	s.retentionTask.Report(ctx, s.deps.Log, err)
	s.metrics.expired.Add(ctx, int64(n))
}

// forget discards the data that this replica has derived or copied from the traces of a tenant.
func (s *Service) forget(ctx context.Context, tenant string) error {
	s.flusher.Forget(tenant)

	return errors.Join(s.spanMetrics.Erase(ctx, tenant), s.forwarder.Purge(ctx))
}

// eraseOnce removes deleted traces from the files of the embedded store.
func (s *Service) eraseOnce(ctx context.Context) {
	if s.embedded == nil {
		return
	}

	tenants, err := s.embedded.Erase(ctx, s.deps.Now())
	s.eraseTask.Report(ctx, s.deps.Log, err)

	for _, tenant := range tenants {
		s.deps.Log.Info("erased deleted traces from disk", "tenant", tenant)
	}
}

func (s *Service) countOnce(ctx context.Context) {
	// After a pause, first learn whether another replica has taken over the recorded batches.
	if s.lastInterruption().IsZero() || s.deps.Now().Sub(s.lastCount) < 3*countInterval {
		s.countTask.Report(ctx, s.deps.Log, s.spanMetrics.CommitDue())
	}

	s.lastCount = s.deps.Now()
}

func (s *Service) publishLoop(ctx context.Context) error {
	ticker := time.NewTicker(publishInterval)
	defer ticker.Stop()

	for {
		s.publishOnce(ctx)

		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-s.spanMetrics.Commits():
		}
	}
}

func (s *Service) publishOnce(ctx context.Context) {
	s.publishTask.Report(ctx, s.deps.Log, s.spanMetrics.Publish(ctx))
}

// Ready returns nil if the service is running and the store accepts commits.
func (s *Service) Ready() error {
	if !s.running.Load() {
		return errors.New("assembly is not running")
	}
	if err := s.connectErr.Load(); err != nil {
		return fmt.Errorf("assembly cannot store traces: %w", *err)
	}
	if commitErr := s.commitErr.Load(); commitErr != nil {
		return fmt.Errorf("assembly cannot commit traces: %w", *commitErr)
	}
	return nil
}

// Register registers AssemblyService, StoreService and, if there are peers, PeerService.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	if s.peers != nil {
		assemblyv1.RegisterPeerServiceServer(r, api.NewPeerServer(s.peers.Node(), s.local, s.tails))
		r = fanout.PartialRegistrar{ServiceRegistrar: r}
	}
	assemblyv1.RegisterAssemblyServiceServer(r, s.server)
	assemblyv1.RegisterStoreServiceServer(r, s.server)
	evidencev1.RegisterTraceEvidenceServiceServer(r, s.server)
}

// ledgerSnapshot returns the span and trace counts of a tenant on this replica.
func (s *Service) ledgerSnapshot(tenant string) *assemblyv1.GetLedgerResponse {
	b := s.ledger.TenantBalance(tenant)
	resp := &assemblyv1.GetLedgerResponse{
		Received: b.Received, Kept: b.Kept, Duplicates: b.Duplicates, Pending: b.Pending,
		TracesKept: b.TracesKept, TracesDropped: b.TracesDropped, TracesOpen: uint64(s.live.TenantLen(tenant)),
		ConflictingCopies: b.Conflicting, Forwarded: b.Forwarded, Uncounted: s.spanMetrics.Uncounted(tenant),
	}
	resp.Dropped = query.DroppedCounts(b.Dropped)
	return resp
}
