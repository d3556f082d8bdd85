package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/trace/skew"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// Deps holds the dependencies of the service. LookupEnv, Members and Dial are optional.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Now is the clock for timeouts and metric steps. Span timestamps come from the senders.
	Now func() time.Time
	// Dir is an existing directory owned by the service.
	Dir string
	// Rand returns retry jitter in [0, 1). It must be safe for concurrent use.
	Rand func() float64
	// LookupEnv resolves environment variables in the forwarding configuration.
	LookupEnv func(name string) (value string, ok bool)
	// Node uniquely identifies this run of the process to the sampling service.
	Node string
	// Instance labels the exported series and is stable across restarts.
	Instance string
	Sampling decider
	Anomaly  observer
	Series   recorder
	// Members and Dial discover and connect to replicas, and require Node. Both are nil for a
	// single replica.
	Members Members
	Dial    func(address string) (conn grpc.ClientConnInterface, hangUp func() error, err error)
}

// SamplingClient is the part of the sampling API that assembly uses.
type decider interface {
	Decide(ctx context.Context, in *samplingv1.DecideRequest, opts ...grpc.CallOption) (*samplingv1.DecideResponse, error)
	BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest, opts ...grpc.CallOption) (*samplingv1.BatchGetDecisionsResponse, error)
	GetPolicySet(ctx context.Context, in *samplingv1.GetPolicySetRequest, opts ...grpc.CallOption) (*samplingv1.GetPolicySetResponse, error)
	ReportTraffic(ctx context.Context, in *samplingv1.ReportTrafficRequest, opts ...grpc.CallOption) (*samplingv1.ReportTrafficResponse, error)
}

// AnomalyClient receives points for anomaly detection.
type observer interface {
	Observe(ctx context.Context, in *anomalyv1.ObserveRequest, opts ...grpc.CallOption) (*anomalyv1.ObserveResponse, error)
}

// SeriesClient stores metrics for PromQL queries.
type recorder interface {
	WriteMetrics(ctx context.Context, in *anomalyv1.WriteMetricsRequest, opts ...grpc.CallOption) (*anomalyv1.WriteMetricsResponse, error)
}

const (
	shardCount  = 16
	retainEvery = time.Second
	drainTime   = 3 * time.Second
)

// Service puts traces together. Its methods may be called by many goroutines; Run once.
type Service struct {
	cfg     Config
	deps    Deps
	store   Store
	metrics *metrics

	admission *admission
	accounts  *accounts
	waits     waits
	shards    [shardCount]shard
	intakes   sync.Pool // of *intake
	names     names

	waitingMu sync.Mutex // guards waiting
	waiting   []*trace   // closed, not yet decided or committed; oldest first

	bookMu      sync.Mutex // guards book, and what settler.calls holds
	book        *red.Book
	outOfRange  atomic.Uint64 // spans that are in no series, for their time
	conflicting atomic.Uint64 // copies of spans that contradict others
	disorder    atomic.Uint64 // rounds with a trace whose control flow was out of order; always 0

	settler  settler
	watch    watch
	clocks   *skew.Book
	quality  qualities
	retained time.Time // when room was last made
	feed     feed
	// nextTotals is when PromQL gets new figures since the start. One goroutine uses it.
	nextTotals time.Time
	// forwarder is nil if nobody else gets what is kept.
	forwarder *forwarder
	// began is when it was made: before, it counted nothing.
	began time.Time
	// peers are the other processes of the service; nil if there are none.
	peers *peers

	settling, reporting, retaining, observing, totalling duty

	fault   atomic.Pointer[error] // why the store does not take commits; nil when it does
	running atomic.Bool
	stopped atomic.Bool
}

// New opens the store in deps.Dir and restores the ledger. It starts no goroutines.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	store, err := openDisk(vfs.Default, filepath.Join(deps.Dir, "traces"), diskOptions{SegmentBytes: blockstore.SegmentFor(cfg.MaxStoreBytes), Log: deps.Log})
	if err != nil {
		return nil, err
	}
	s, err := build(cfg, deps, store)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	if s.forwarder, err = newForwarder(&s.cfg, &s.deps, forwardDir(deps.Dir), s.metrics); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return s, nil
}

// newWithStore wires the components around an open store.
func build(cfg Config, deps Deps, store Store) (*Service, error) {
	rec, err := store.Recover()
	if err != nil {
		return nil, fmt.Errorf("recover accounts: %w", err)
	}
	s := &Service{
		cfg: cfg, deps: deps, store: store, began: deps.Now(),
		admission: newAdmission(cfg.MaxPendingBytes),
		accounts:  newAccounts(rec),
		waits:     waits{quiet: cfg.Quiet, deadline: cfg.Deadline, services: cfg.Deadlines, maxSpans: cfg.MaxTraceSpans, maxBytes: cfg.MaxTraceBytes},
		book: red.New(red.Limits{
			Step: cfg.Step, Services: cfg.MaxServices, Operations: cfg.MaxOperations, Edges: cfg.MaxEdges, Series: cfg.MaxSpanSeries,
		}),
	}
	s.settling.name, s.reporting.name, s.retaining.name, s.observing.name = "decide and store traces", "report traffic to sampling", "delete old traces", "pass series on"
	s.totalling.name = "pass totals on"
	s.book.Read(deps.Now())
	s.intakes.New = func() any { return new(intake) }
	s.names.all = make(map[string]string)
	if s.peers, err = newPeers(&s.deps); err != nil {
		return nil, fmt.Errorf("name this process: %w", err)
	}
	if s.peers != nil {
		s.deps.Instance = s.peers.node // two on one machine are two
	}
	s.settler.proposer = proposer{
		sampling: deps.Sampling, decisions: make(map[finding]uint32), led: make(map[id.Trace]*samplingv1.Decision),
		report: report{since: deps.Now(), roots: make(map[string]*samplingv1.RootTraffic)},
	}
	s.settler.unagreed = true
	s.settler.calls = calls{book: s.book, peers: make(map[string]string)}
	s.watch, s.clocks = newWatch(&cfg), newClocks()
	if err := s.watch.board.Restore(rec.Faults); err != nil {
		return nil, err
	}
	if s.metrics, err = newMetrics(deps.Meter, s); err != nil {
		return nil, err
	}
	return s, nil
}

// Run flushes traces and publishes metrics until ctx is done, then flushes once more and closes the
// store. Traces that are still open are unacknowledged, so ingestion replays them.
func (s *Service) Run(ctx context.Context) error {
	s.running.Store(true)
	defer s.running.Store(false)
	forwarded := s.forward(context.WithoutCancel(ctx))
	g, run := errgroup.WithContext(ctx)
	g.Go(func() error { return s.every(run, wheelTick, s.settleOnce) })
	g.Go(func() error { return s.every(run, seriesCheck, s.observeOnce) })
	err := g.Wait()
	s.stopped.Store(true)
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer cancel()
	s.settleOnce(drain)
	return errors.Join(err, forwarded(), s.peers.close(), s.store.Close())
}

// startForwarder runs the forwarder, if any, and returns a function that stops it.
func (s *Service) forward(ctx context.Context) (end func() error) {
	if s.forwarder == nil {
		return func() error { return nil }
	}
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- s.forwarder.run(ctx) }()
	return func() error {
		stop()
		return <-ended
	}
}

// every calls fn immediately and then at each interval until ctx is done.
func (s *Service) every(ctx context.Context, step time.Duration, act func(context.Context)) error {
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	for {
		act(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// flushOnce flushes due traces and periodically applies retention. Both write to the store, so they
// share a goroutine.
func (s *Service) settleOnce(ctx context.Context) {
	err := s.settle(ctx)
	s.settling.report(ctx, s.deps.Log, err)
	if s.settler.stuck == nil {
		s.fault.Store(nil)
	} else if err != nil {
		s.fault.Store(&err)
	}
	now := s.deps.Now()
	if s.settler.refused == nil {
		s.reporting.report(ctx, s.deps.Log, s.settler.proposer.report.send(ctx, now, s.deps.Node, &s.settler.proposer))
	}
	if now.Before(s.retained.Add(retainEvery)) {
		return
	}
	n, err := s.store.Retain(now.Add(-s.cfg.Retention), s.cfg.MaxStoreBytes)
	if errors.Is(err, errMore) {
		err = nil // continue on the next tick
	} else {
		s.retained = now
	}
	s.retaining.report(ctx, s.deps.Log, err)
	s.metrics.expired.Add(ctx, int64(n))
}

func (s *Service) observeOnce(ctx context.Context) {
	s.observing.report(ctx, s.deps.Log, s.observe(ctx))
	s.totalling.report(ctx, s.deps.Log, s.passTotals(ctx))
}

// Task logs when a repeated operation starts failing and when it recovers. It is not safe for
// concurrent use.
type duty struct {
	name    string
	failing bool
}

// Report records the result of one attempt. Errors after ctx is done are ignored.
func (d *duty) report(ctx context.Context, log *slog.Logger, err error) {
	switch {
	case err != nil && !d.failing && ctx.Err() == nil:
		d.failing = true
		log.Warn("task failed, retrying", "task", d.name, "error", err)
	case err == nil && d.failing:
		d.failing = false
		log.Info("task recovered", "task", d.name)
	}
}

// Ready returns nil if the service is running and the store accepts commits.
func (s *Service) Ready() error {
	if !s.running.Load() {
		return errors.New("assembly is not running")
	}
	if fault := s.fault.Load(); fault != nil {
		return fmt.Errorf("assembly cannot commit traces: %w", *fault)
	}
	return nil
}

func (s *Service) shardOf(t *id.Trace) *shard { return &s.shards[hashTrace(t)%shardCount] }
