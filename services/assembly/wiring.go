package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/services/assembly/internal/api"
	"github.com/triflow/triflow/services/assembly/internal/checkpoint"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/flush"
	"github.com/triflow/triflow/services/assembly/internal/forwarder"
	"github.com/triflow/triflow/services/assembly/internal/history"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/periodic"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/reservoir"
	"github.com/triflow/triflow/services/assembly/internal/savedledger"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	"github.com/triflow/triflow/services/assembly/internal/tail"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
	chstore "github.com/triflow/triflow/services/assembly/internal/tracestore/clickhouse"
	"github.com/triflow/triflow/services/assembly/internal/tracestore/embedded"
)

func tracesDir(deps *Deps) string { return filepath.Join(deps.Dir, "traces") }

// openStore returns the store of traces and the embedded store. With ClickHouse, the embedded store
// holds only the checkpoint and earlier traces. Closing the first result closes both.
func openStore(cfg *Config, deps *Deps) (tracestore.Store, *embedded.Store, error) {
	local, err := embedded.Open(vfs.Default, tracesDir(deps), embedded.Options{
		SegmentBytes: blockdb.SegmentBytes(deps.Dir, cfg.MaxStoreBytes), Log: deps.Log, Memory: deps.Memory,
	})
	if err != nil {
		return nil, nil, err
	}
	if deps.ClickHouse == nil {
		return local, local, nil
	}

	random := func() uint64 { return uint64(deps.Rand() * (1 << 63)) }
	retention := clickhouse.Retention{Configured: cfg.Retention, Default: defaultRetention}

	shared, err := chstore.Open(context.Background(), deps.ClickHouse, local, deps.Now(), chstore.Options{Retention: retention, Rand: random})
	if err != nil {
		return nil, nil, errors.Join(err, local.Close())
	}
	return shared, local, nil
}

// retention returns how long traces are kept. In ClickHouse, another replica may have set it.
func (s *Service) retention() time.Duration {
	if shared, ok := s.store.(*chstore.Store); ok && s.cfg.Retention == 0 {
		return shared.Retention()
	}
	return s.cfg.retention()
}

// newWithStore wires the components around an open store.
func newWithStore(cfg Config, deps Deps, fs vfs.FS, store tracestore.Store) (*Service, error) {
	rec, err := store.Recover()
	if err != nil {
		return nil, fmt.Errorf("recover ledger: %w", err)
	}

	if cfg.tuning == nil {
		cfg.tuning = defaultTuning(deps.Memory)
	}

	cfg.MaxPendingBytes = cmp.Or(cfg.MaxPendingBytes, deps.Memory.Share(membudget.PendingSpans))
	deps.Memory.Override(membudget.PendingSpans, cfg.MaxPendingBytes)

	faults := tenant.NewMap(func() *control.FaultRegistry { return control.NewFaultRegistry(query.MaxFaults) })
	for name, saved := range rec.Faults {
		if err := faults.Get(name).Restore(saved); err != nil {
			return nil, err
		}
	}

	clocks := tenant.NewMap(newSkewEstimator)
	s := &Service{
		cfg: cfg, deps: deps, store: store, ledger: checkpoint.NewLedger(rec),
		flushing:      make(chan struct{}, 1),
		flushTask:     periodic.Task{Name: "flush traces"},
		reportTask:    periodic.Task{Name: "report traffic"},
		retentionTask: periodic.Task{Name: "apply retention"},
		eraseTask:     periodic.Task{Name: "erase deleted traces"},
		countTask:     periodic.Task{Name: "count spans"},
		publishTask:   periodic.Task{Name: "publish span metrics"},
	}

	if deps.ClickHouse != nil {
		s.connectErr.Store(new(errors.New("not yet connected to ClickHouse")))
	}
	if s.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, err
	}

	s.peers, err = fanout.New(fanout.Deps{
		Members: deps.Members, Dial: deps.Dial, Node: deps.Node, Dir: deps.Dir, Log: deps.Log, Now: deps.Now,
	})
	if err != nil {
		return nil, fmt.Errorf("load replica name: %w", err)
	}

	savedLedgers, err := savedledger.Open(fs, deps.Dir, deps.Log)
	if err != nil {
		return nil, err
	}

	s.forwarder, err = forwarder.New(
		forwarder.Config{URLs: cfg.Forward, ConfigFile: cfg.ForwardConfigFile, MaxBytes: maxForwardBytes, DiscardBacklog: cfg.ForwardDiscardBacklog},
		export.Deps{Now: deps.Now, Rand: deps.Rand, Log: deps.Log, LookupEnv: deps.LookupEnv},
		filepath.Join(deps.Dir, "forward"), s.metrics.forwardDropped,
	)
	if err != nil {
		return nil, err
	}
	if s.spanMetrics, err = openSpanMetrics(&cfg, &deps, fs); err != nil {
		return nil, err
	}

	s.tails = tail.NewHub(deps.Now, s.metrics.tailDropped)
	s.wireWritePath(faults, clocks)
	s.local = &query.Local{
		Live: s.live, Store: store, Reservoir: s.reservoir, FaultRegistry: faults, Clocks: clocks,
		Ledger: s.ledgerSnapshot, SavedLedgers: savedLedgers, Quality: s.flusher.Quality, Forget: s.forget, Now: deps.Now,
	}
	stats := &history.Reader{Series: deps.Series, Now: deps.Now}
	s.server = api.NewServer(query.New(s.local, s.peers), stats, deps.Sampling, s.spanMetrics, s.tails, s.peers)

	// Register the callbacks last, because a scrape can run them immediately.
	if err := errors.Join(observeLedger(deps.Meter, s), observeLimits(deps.Meter, s)); err != nil {
		return nil, errors.Join(fmt.Errorf("create instruments: %w", err), s.spanMetrics.Close())
	}

	if deps.ClickHouse == nil {
		s.disk = deps.Disk.Track(diskspace.Store{Name: diskspace.Traces, Dir: tracesDir(&deps), Retention: cfg.retention(), MaxBytes: cfg.MaxStoreBytes})
	}

	deps.Memory.Track(membudget.PendingSpans, s.live.SizeBytes)
	deps.Memory.Track(membudget.DroppedTraces, s.reservoir.SizeBytes)
	deps.Memory.Track(membudget.JournalIndex, s.spanMetrics.JournalIndexBytes)
	return s, nil
}

func openSpanMetrics(cfg *Config, deps *Deps, fs vfs.FS) (*spanmetrics.Recorder, error) {
	journalBytes := cfg.MaxJournalBytes
	if volume := diskspace.Stat(deps.Dir).TotalBytes; volume > 0 {
		journalBytes = min(journalBytes, volume/20)
	}
	return spanmetrics.Open(spanmetrics.Config{
		Limits:          cfg.tuning.spanMetrics,
		MaxJournalBytes: journalBytes, MaxOutboxBytes: journalBytes / 4,
		FS: fs, Dir: filepath.Join(deps.Dir, "spanmetrics"),
		Series: deps.Series, Anomaly: deps.Anomaly, Now: deps.Now, Log: deps.Log, Memory: deps.Memory,
	})
}

// pendingPerReservoirByte gives the reservoir 32 MiB by default, and less under a low memory limit.
const pendingPerReservoirByte = 8

func (s *Service) wireWritePath(faults *tenant.Map[*control.FaultRegistry], clocks *tenant.Map[*skew.Estimator]) {
	cfg, deps, m := &s.cfg, &s.deps, s.metrics
	reportFault := func(f control.Fault, now time.Time) {
		faults.Get(f.Tenant).Add(&f, now)
		m.controlFaults.Add(context.Background(), 1, metric.WithAttributes(attribute.String("cause", string(f.Cause))))
	}
	s.live = livetraces.New(livetraces.Limits{
		TraceIdleTimeout: cfg.TraceIdleTimeout, TraceMaxWait: cfg.TraceMaxWait,
		MaxTraceSpans: cfg.tuning.maxTraceSpans, MaxTraceBytes: cfg.tuning.maxTraceBytes,
		Trace: cfg.tuning.traceLimit, MaxPendingBytes: cfg.MaxPendingBytes,
	}, livetraces.Deps{
		Ledger: s.ledger, Spans: s.spanMetrics, Tails: s.tails,
		Now: deps.Now, Log: deps.Log, Repeated: m.repeated, LastInterruption: s.lastInterruption,
	})
	s.decider = decision.New(decision.Config{
		Node: deps.Node, ProvisionalAfter: cfg.tuning.provisionalAfter, Sampling: deps.Sampling, Store: s.store,
		Now: deps.Now, ReportFault: reportFault, Failures: m.decideFailures, KeepOpenedBefore: s.keepOpenedBefore,
	})
	limits := flush.LocalLimits()
	if deps.ClickHouse != nil {
		limits = flush.RemoteLimits()
	}

	s.reservoir = reservoir.New(cfg.MaxPendingBytes / pendingPerReservoirByte)
	s.flusher = flush.New(flush.Config{
		TraceIdleTimeout: cfg.TraceIdleTimeout, TraceMaxWait: cfg.TraceMaxWait,
		OrphanTimeout: cfg.tuning.orphanTimeout, TraceLimit: cfg.tuning.traceLimit, Limits: limits,
		Live: s.live, Decider: s.decider, Ledger: s.ledger, Store: s.store, Reservoir: s.reservoir, Forwarder: s.forwarder,
		SpanMetrics: s.spanMetrics, Clocks: clocks, Faults: faults, ReportFault: reportFault,
		Now: deps.Now, Log: deps.Log, Lag: m.lag, LateErrors: m.lateErrors,
	})
}

// newSkewEstimator returns an estimator limited to a few megabytes.
func newSkewEstimator() *skew.Estimator {
	return skew.New(skew.Limits{Hosts: 1024, Pairs: 4096, IdleTimeout: 10 * time.Minute})
}
