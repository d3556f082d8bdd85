package assembly

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/delivery/export"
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
	"github.com/triflow/triflow/services/assembly/internal/red"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// newWithStore wires the components around an open store.
func newWithStore(cfg Config, deps Deps, store tracestore.Store) (*Service, error) {
	rec, err := store.Recover()
	if err != nil {
		return nil, fmt.Errorf("recover ledger: %w", err)
	}
	faults := tenant.NewMap(func() *control.FaultRegistry { return control.NewFaultRegistry(query.MaxFaults) })
	for name, saved := range rec.Faults {
		if err := faults.Get(name).Restore(saved); err != nil {
			return nil, err
		}
	}
	clocks := tenant.NewMap(newSkewEstimator)
	s := &Service{
		cfg: cfg, deps: deps, store: store, ledger: checkpoint.NewLedger(rec),
		flushTask:     periodic.Task{Name: "flush traces"},
		reportTask:    periodic.Task{Name: "report traffic"},
		retentionTask: periodic.Task{Name: "apply retention"},
		stepsTask:     periodic.Task{Name: "publish metric steps"},
		totalsTask:    periodic.Task{Name: "publish span metrics"},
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
	s.forwarder, err = forwarder.New(
		forwarder.Config{URLs: cfg.Forward, TokenFile: cfg.ForwardTokenFile, ConfigFile: cfg.ForwardConfigFile, MaxBytes: cfg.ForwardMaxBytes},
		export.Deps{Now: deps.Now, Rand: deps.Rand, Log: deps.Log, LookupEnv: deps.LookupEnv},
		filepath.Join(deps.Dir, "forward"), s.metrics.forwardDropped,
	)
	if err != nil {
		return nil, err
	}
	s.wireSpanMetrics()
	s.wireWritePath(faults, clocks)
	s.local = &query.Local{
		Live: s.live, Store: store, SpanMetrics: s.spanMetrics, FaultRegistry: faults, Clocks: clocks,
		Ledger: s.ledgerSnapshot, Quality: s.flusher.Quality, Forget: s.flusher.Forget, Now: deps.Now,
	}
	s.server = api.NewServer(query.New(s.local, s.peers), &history.Reader{Series: deps.Series, Now: deps.Now}, deps.Sampling, deps.Now)
	// Register the callbacks last, because a scrape can run them immediately.
	if err := errors.Join(observeLedger(deps.Meter, s), observeLimits(deps.Meter, s)); err != nil {
		return nil, fmt.Errorf("create instruments: %w", err)
	}
	return s, nil
}

func (s *Service) wireSpanMetrics() {
	cfg, deps := &s.cfg, &s.deps
	s.spanMetrics = spanmetrics.NewRecorder(red.Limits{
		Step: cfg.Step, Services: cfg.MaxServices, Operations: cfg.MaxOperations,
		Edges: cfg.MaxEdges, Series: cfg.MaxSpanSeries,
	}, deps.Now())
	s.publisher = &spanmetrics.Publisher{
		Recorder: s.spanMetrics, ReadStep: func(_ context.Context, end time.Time) (red.Step, bool, error) {
			step, ok := s.spanMetrics.Step(end)
			return step, ok, nil
		}, Grace: cfg.SeriesGrace, Instance: deps.Instance,
		Anomaly: deps.Anomaly, Series: deps.Series, Now: deps.Now, PointsLost: s.metrics.pointsLost,
	}
	if s.peers != nil {
		s.publisher.Instance = s.peers.Node() // distinguishes replicas on one host
	}
}

func (s *Service) wireWritePath(faults *tenant.Map[*control.FaultRegistry], clocks *tenant.Map[*skew.Estimator]) {
	cfg, deps, m := &s.cfg, &s.deps, s.metrics
	reportFault := func(f control.Fault, now time.Time) {
		faults.Get(f.Tenant).Add(&f, now)
		m.controlFaults.Add(context.Background(), 1, metric.WithAttributes(attribute.String("cause", string(f.Cause))))
	}
	s.live = livetraces.New(livetraces.Limits{
		TraceIdleTimeout: cfg.TraceIdleTimeout, TraceMaxWait: cfg.TraceMaxWait, ServiceMaxWait: cfg.ServiceMaxWait,
		MaxTraceSpans: cfg.MaxTraceSpans, MaxTraceBytes: cfg.MaxTraceBytes, MaxPendingBytes: cfg.MaxPendingBytes,
	}, livetraces.Deps{Ledger: s.ledger, Spans: s.spanMetrics, Now: deps.Now, Log: deps.Log, Repeated: m.repeated})
	s.decider = decision.New(decision.Config{
		Node: deps.Node, ProvisionalAfter: cfg.ProvisionalAfter, Sampling: deps.Sampling, Store: s.store,
		Now: deps.Now, ReportFault: reportFault, Failures: m.decideFailures,
	})
	s.flusher = flush.New(flush.Config{
		TraceIdleTimeout: cfg.TraceIdleTimeout, TraceMaxWait: cfg.TraceMaxWait,
		OrphanTimeout: cfg.OrphanTimeout, MaxTraceSpans: cfg.MaxTraceSpans,
		Live: s.live, Decider: s.decider, Ledger: s.ledger, Store: s.store, Forwarder: s.forwarder,
		SpanMetrics: s.spanMetrics, Clocks: clocks, Faults: faults, ReportFault: reportFault,
		Now: deps.Now, Log: deps.Log, Lag: m.lag, LateErrors: m.lateErrors,
	})
}

// newSkewEstimator returns an estimator limited to a few megabytes.
func newSkewEstimator() *skew.Estimator {
	return skew.New(skew.Limits{Hosts: 1024, Pairs: 4096, IdleTimeout: 10 * time.Minute})
}
