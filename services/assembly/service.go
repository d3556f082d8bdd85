package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/trace/skew"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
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
	seriesCheck = 500 * time.Millisecond
	retainEvery = time.Second
	drainTime   = 3 * time.Second
)

// Service is the assembly service. It is safe for concurrent use; Run must be called once.
type Service struct {
	cfg     Config
	deps    Deps
	metrics *metrics

	store       Store
	accounts    *accounts
	live        *Buffer
	decider     *Decider
	flusher     *Flusher
	spanMetrics *Recorder
	publisher   *Publisher
	forwarder   *forwarder // nil without destinations
	peers       *peers     // nil for a single replica
	local       *Local
	server      *server

	settling, reporting, retaining, observing, totalling duty

	retained time.Time             // when retention last finished
	fault    atomic.Pointer[error] // nil while commits succeed
	running  atomic.Bool
	stopped  atomic.Bool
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
	return s, nil
}

// newWithStore wires the components around an open store.
func build(cfg Config, deps Deps, store Store) (*Service, error) {
	rec, err := store.Recover()
	if err != nil {
		return nil, fmt.Errorf("recover ledger: %w", err)
	}
	registry, estimator := control.NewBoard(maxFaults), newClocks()
	if err := registry.Restore(rec.Faults); err != nil {
		return nil, err
	}
	s := &Service{
		cfg: cfg, deps: deps, store: store, accounts: newAccounts(rec),
		settling:  duty{name: "flush traces"},
		reporting: duty{name: "report traffic"},
		retaining: duty{name: "apply retention"},
		observing: duty{name: "publish metric steps"},
		totalling: duty{name: "publish span metrics"},
	}
	if s.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, err
	}
	s.peers, err = newPeers(peerDeps{
		Members: deps.Members, Dial: deps.Dial, Node: deps.Node, Dir: deps.Dir, Log: deps.Log, Now: deps.Now,
	})
	if err != nil {
		return nil, fmt.Errorf("load replica name: %w", err)
	}
	s.forwarder, err = newForwarder(
		forwardConfig{URLs: cfg.Forward, TokenFile: cfg.ForwardToken, ConfigFile: cfg.ForwardFile, MaxBytes: cfg.ForwardBytes},
		export.Deps{Now: deps.Now, Rand: deps.Rand, Log: deps.Log, LookupEnv: deps.LookupEnv},
		filepath.Join(deps.Dir, "forward"), s.metrics.notForwarded,
	)
	if err != nil {
		return nil, err
	}
	s.wireSpanMetrics()
	s.wireWritePath(registry, estimator)
	s.local = &Local{
		Live: s.live, Store: store, SpanMetrics: s.spanMetrics, FaultRegistry: registry, Clocks: estimator,
		Ledger: s.ledger, Quality: s.flusher.Quality, Now: deps.Now,
	}
	s.server = NewServer(newQuerier(s.local, s.peers), deps.Sampling, deps.Now)
	// Register the callbacks last, because a scrape can run them immediately.
	if err := errors.Join(observeLedger(deps.Meter, s), observeLoad(deps.Meter, s)); err != nil {
		return nil, fmt.Errorf("create instruments: %w", err)
	}
	return s, nil
}

func (s *Service) wireSpanMetrics() {
	cfg, deps := &s.cfg, &s.deps
	s.spanMetrics = NewRecorder(red.Limits{
		Step: cfg.Step, Services: cfg.MaxServices, Operations: cfg.MaxOperations,
		Edges: cfg.MaxEdges, Series: cfg.MaxSpanSeries,
	}, deps.Now())
	merger := &StepMerger{Recorder: s.spanMetrics, Peers: s.peers, Now: deps.Now}
	s.publisher = &Publisher{
		Recorder: s.spanMetrics, ReadStep: merger.step, Grace: cfg.SeriesGrace, Instance: deps.Instance,
		Anomaly: deps.Anomaly, Series: deps.Series, Now: deps.Now, PointsLost: s.metrics.pointsLost,
	}
	if s.peers != nil {
		s.publisher.Instance = s.peers.Node() // distinguishes replicas on one host
	}
}

func (s *Service) wireWritePath(registry *control.Board, estimator *skew.Book) {
	cfg, deps, m := &s.cfg, &s.deps, s.metrics
	reportFault := func(f *control.Fault, now time.Time) {
		registry.Add(f, now)
		m.controlFaults.Add(context.Background(), 1, metric.WithAttributes(attribute.String("cause", string(f.Cause))))
	}
	s.live = newBuffer(waits{
		quiet: cfg.Quiet, deadline: cfg.Deadline, services: cfg.Deadlines,
		maxSpans: cfg.MaxTraceSpans, maxBytes: cfg.MaxTraceBytes, MaxPendingBytes: cfg.MaxPendingBytes,
	}, bufferDeps{Ledger: s.accounts, Spans: s.spanMetrics, Now: deps.Now, Log: deps.Log, Repeated: m.repeated})
	s.decider = newDecider(deciderConfig{
		Node: deps.Node, ProvisionalAfter: cfg.ProvisionalAfter, Sampling: deps.Sampling, Store: s.store,
		Now: deps.Now, ReportFault: reportFault, Failures: m.askFailures,
	})
	s.flusher = newFlusher(flushConfig{
		TraceIdleTimeout: cfg.Quiet, TraceMaxWait: cfg.Deadline,
		OrphanTimeout: cfg.LostAfter, MaxTraceSpans: cfg.MaxTraceSpans,
		Live: s.live, Decider: s.decider, Ledger: s.accounts, Store: s.store, Forwarder: s.forwarder,
		SpanMetrics: s.spanMetrics, Clocks: estimator, Faults: registry, ReportFault: reportFault,
		Now: deps.Now, Log: deps.Log, Lag: m.lag, LateErrors: m.conflicts,
	})
}

// Push implements handoff.Consumer. It blocks while MaxPendingBytes are buffered, and retains the
// payload until it calls hb.Done, once every span has been stored or counted as dropped.
func (s *Service) Push(ctx context.Context, hb handoff.Batch) error {
	if hb.Signal != handoffv1.Signal_SIGNAL_TRACES {
		return handoff.Final(fmt.Errorf("push batch %d of %s: %v: %w", hb.Position, hb.Sender, hb.Signal, ErrSignal))
	}
	if s.stopped.Load() {
		return fmt.Errorf("push batch %d of %s: %w", hb.Position, hb.Sender, ErrStopped)
	}
	return s.live.Push(ctx, hb)
}

// Run flushes traces and publishes metrics until ctx is done, then flushes once more and closes the
// store. Traces that are still open are unacknowledged, so ingestion replays them.
func (s *Service) Run(ctx context.Context) error {
	s.running.Store(true)
	defer s.running.Store(false)
	forwarded := s.forward(context.WithoutCancel(ctx))
	g, run := errgroup.WithContext(ctx)
	g.Go(func() error { return every(run, wheelTick, s.settleOnce) })
	g.Go(func() error { return every(run, seriesCheck, s.observeOnce) })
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
func every(ctx context.Context, step time.Duration, act func(context.Context)) error {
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
	err := s.flusher.settle(ctx)
	s.settling.report(ctx, s.deps.Log, err)
	if !s.flusher.Stalled() {
		s.fault.Store(nil)
	} else if err != nil {
		s.fault.Store(&err)
	}
	now := s.deps.Now()
	if s.decider.Err() == nil {
		s.reporting.report(ctx, s.deps.Log, s.decider.ReportTraffic(ctx))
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
	s.observing.report(ctx, s.deps.Log, s.publisher.observe(ctx))
	s.totalling.report(ctx, s.deps.Log, s.publisher.passTotals(ctx))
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

func (s *Buffer) shardOf(t *id.Trace) *shard { return &s.shards[hashTrace(t)%shardCount] }
