package anomaly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/remote"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/api"
	"github.com/triflow/triflow/services/anomaly/internal/evidenceapi"
	"github.com/triflow/triflow/services/anomaly/internal/ingest"
	"github.com/triflow/triflow/services/anomaly/internal/loop"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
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
	// Logs provides the text of log templates.
	Logs api.LogsClient
	// Events provides Kubernetes events and the reports of the watcher. It may be nil.
	Events loop.EventsClient
	// OnChange, if set, is called after an anomaly is stored or deleted. It
	// may be called concurrently and must not block.
	OnChange func(tenant, id string)
}

// ErrStopped is returned after Run has ended.
var ErrStopped = errors.New("anomaly service has stopped")

const (
	evaluationInterval = time.Second
	progressInterval   = time.Second
	// maxExportHold is how long remote write waits for the data queued for a service that is down.
	maxExportHold = time.Hour
)

// ingester applies all writes: directly in a single instance, and through the log in a replica.
type ingester interface {
	handoff.Consumer
	AddIncrements(context.Context, *anomalyv1.AddIncrementsRequest) error
}

// Service is the anomaly service. It is safe for concurrent use.
type Service struct {
	deps      Deps
	metrics   *metrics
	store     *metricstore.Store
	anomalies *anomalystore.Store
	monitor   *monitor.Monitor
	loops     *loop.Server
	ingester  ingester
	spanView  func(metricstore.Source) metricstore.Source
	remote    *remote.Storage // nil if not configured
	closers   []func() error  // in opening order
	stopped   atomic.Bool

	evaluateMu sync.Mutex // serializes evaluate and the deletion of baselines
}

// New opens the stores in deps.Dir and restores the baselines. Only store maintenance starts before
// Run.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	s := &Service{deps: deps, metrics: newMetrics(deps.Meter), spanView: cfg.spanView()}
	if err := s.open(cfg); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *Service) open(cfg Config) (err error) {
	if s.store, err = metricstore.Open(storeOptions(cfg, s.deps, s.view)); err != nil {
		return err
	}

	s.closers = append(s.closers, s.store.Close)
	if err := s.openDetection(context.Background(), cfg, nil); err != nil {
		return err
	}

	writer := &ingest.Writer{Store: s.store, Metrics: s.metrics.ingest, Log: s.deps.Log}
	s.ingester = &ingest.Ingester{Writer: writer, Monitor: s.monitor, Anomalies: s.anomalies}
	s.closers = append(s.closers, s.monitor.SaveBaselines, s.monitor.Save)
	return s.openExport(cfg)
}

// storeOptions adds the metric store to the disk budget, so it must be called once.
func storeOptions(cfg Config, deps Deps, view func(metricstore.Source) metricstore.Source) metricstore.Options {
	dir := filepath.Join(deps.Dir, "series")
	disk := deps.Disk.Track(diskspace.Store{Name: diskspace.Metrics, Dir: dir, Retention: cfg.SeriesRetention, MaxBytes: cfg.SeriesBytes})

	return metricstore.Options{
		Dir: dir, Log: deps.Log, Now: deps.Now, Memory: deps.Memory, Disk: disk,
		Retention: cfg.SeriesRetention, MaxBytes: cfg.SeriesBytes, MaxSeries: cfg.activeSeries(deps.Memory), View: view,
	}
}

// localView adds the series that are computed at query time.
func (s *Service) localView(stored metricstore.Source) metricstore.Source {
	return api.NewPromView(s.spanView(stored), s.monitor)
}

// view returns all series that PromQL reads.
func (s *Service) view(stored metricstore.Source) metricstore.Source {
	if s.remote != nil {
		return s.remote.View(s.localView(stored))
	}
	return s.localView(stored)
}

func anomaliesDir(deps Deps) string { return filepath.Join(deps.Dir, "anomalies") }

// openDetection opens the anomalies and restores the baselines. shared may be nil.
func (s *Service) openDetection(ctx context.Context, cfg Config, shared *table.Shared) (err error) {
	if s.anomalies, err = anomalystore.Open(anomaliesDir(s.deps), shared, maxAnomalies, s.notify); err != nil {
		return err
	}

	s.closers = append(s.closers, s.anomalies.Close)
	s.monitor, err = monitor.New(monitor.Options{
		Detector: cfg.options(), Multivariate: cfg.MultivariateMethod, ResolveTimeout: resolveTimeout, SeriesTTL: seriesTTL,
		MaxSeries: cfg.detectedSeries(s.deps.Memory), HistoryPoints: cmp.Or(cfg.historyPoints, historyPoints),
		Store: s.store, Anomalies: s.anomalies, Now: s.deps.Now, Memory: s.deps.Memory,
	})
	if err != nil {
		return err
	}

	s.loops = loop.NewServer(loop.Deps{
		Log: s.deps.Log, Meter: s.deps.Meter, Now: s.deps.Now, Store: s.store, Checkpoints: s.anomalies, Watermarks: s.monitor.CurrentWatermarks,
		Events: s.deps.Events,
	})
	s.closers = append(s.closers, s.loops.Close)

	if err := s.monitor.LoadBaselines(); err != nil {
		s.deps.Log.Error("failed to restore baselines; rebuilding them from recent data", "error", err)
	}
	return s.monitor.CatchUp(ctx)
}

// openExport opens remote storage and registers the gauges.
func (s *Service) openExport(cfg Config) (err error) {
	if cfg.Remote.Enabled() {
		s.remote, err = remote.Open(cfg.Remote, remote.Options{
			Dir: filepath.Join(s.deps.Dir, "remote"), Log: s.deps.Log, Meter: s.deps.Meter, Now: s.deps.Now,
			Store: s.store, View: s.localView, Retention: cfg.SeriesRetention,
			Frontier: func() time.Time { return s.monitor.Frontier(maxExportHold) },
		})
		if err != nil {
			return err
		}

		s.closers = append(s.closers, s.remote.Close)
	}

	gauges, err := s.metrics.observe(s.monitor, s.store)
	if err != nil {
		return err
	}

	s.closers = append(s.closers, gauges.Unregister, s.trackMemory())
	return nil
}

func (s *Service) notify(tenant, id string) {
	s.metrics.changes.Add(context.Background(), 1)
	if s.deps.OnChange != nil {
		s.deps.OnChange(tenant, id)
	}
}

// Register registers the gRPC services with r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	anomalyv1.RegisterAnomalyServiceServer(r, api.New(s.store, s.monitor, s.anomalies, s.deps.Logs, s.deleteMetrics))
	anomalyv1.RegisterSeriesServiceServer(r, api.NewSeries(s.store, s.monitor, s.addIncrements, s.deps.Now))
	evidencev1.RegisterSeriesEvidenceServiceServer(r, evidenceapi.New(s.store, s.anomalies))
	evidencev1.RegisterAlertEvidenceServiceServer(r, s.loops)
}

func (s *Service) addIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest) error {
	if err := s.ingester.AddIncrements(ctx, in); err != nil {
		return err
	}

	if in.GetDeleteSummaries() {
		return s.deleteQuotes(ctx)
	}

	s.loops.NoteStored(tenant.FromContext(ctx), in)

	return nil
}

// Push implements handoff.Consumer for metrics. After Run returns, it returns ErrStopped.
func (s *Service) Push(ctx context.Context, b handoff.Batch) error {
	if err := s.Ready(); err != nil {
		return err
	}
	if b.Signal != handoffv1.Signal_SIGNAL_METRICS {
		return handoff.Permanent(fmt.Errorf("push %s/%d: signal must be metrics, got %v", b.Sender, b.Position, b.Signal))
	}
	if b.Tenant == "" {
		b.Tenant = tenant.Default
	}
	if b.ReceiveTime.IsZero() {
		b.ReceiveTime = s.deps.Now()
	}
	return s.ingester.Push(ctx, b)
}

// Ready returns nil until Run has ended.
func (s *Service) Ready() error {
	if s.stopped.Load() {
		return ErrStopped
	}
	return nil
}

// Run evaluates and exports series until ctx is canceled, then closes the stores.
func (s *Service) Run(ctx context.Context) error {
	s.run(ctx)
	return s.close()
}

func (s *Service) run(ctx context.Context) {
	var tasks sync.WaitGroup
	if s.remote != nil {
		tasks.Go(func() { s.remote.Run(ctx) })
	}

	// The alert loop depends on this progress, so a long evaluation must not delay it.
	tasks.Go(func() { s.reportProgress(ctx) })

	for range ctxtime.Ticks(ctx, evaluationInterval) {
		if err := s.evaluate(ctx); err != nil && ctx.Err() == nil {
			s.deps.Log.Error("failed to evaluate series", "error", err)
		}
	}
	tasks.Wait()
}

// reportProgress reports the progress of OTLP metrics periodically and after each completed window,
// until ctx is done.
func (s *Service) reportProgress(ctx context.Context) {
	timer := time.NewTimer(progressInterval)
	defer timer.Stop()

	for {
		select {
		case <-timer.C:
		case <-s.monitor.WindowCompleted():
		case <-ctx.Done():
			return
		}

		timer.Reset(progressInterval)
		s.monitor.ReportMetricProgress()
	}
}

// EndInput evaluates all series up to the end of a finite input, all of which must be stored.
func (s *Service) EndInput(ctx context.Context) error {
	s.monitor.EndInput()
	return s.evaluate(ctx)
}

func (s *Service) evaluate(ctx context.Context) (err error) {
	s.evaluateMu.Lock()
	defer s.evaluateMu.Unlock()

	for more := true; more && err == nil && ctx.Err() == nil; {
		more, err = s.monitor.Evaluate(ctx)
	}
	return err
}

func (s *Service) close() (err error) {
	s.stopped.Store(true)

	for _, closer := range slices.Backward(s.closers) {
		err = errors.Join(err, closer())
	}
	return err
}
