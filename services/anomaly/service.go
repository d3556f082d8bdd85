package anomaly

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/spanview"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
)

// Deps holds the service's dependencies.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// OnChange, if set, is called with (tenant, "anomaly", id) when an anomaly opens, changes or ends. It
	// is called without locks held and possibly concurrently.
	OnChange func(tenant, kind, id string)
}

// ErrStopped is returned after Run has ended.
var ErrStopped = errors.New("anomaly service has stopped")

// sweepInterval is how often idle series are checked.
const sweepInterval = 5 * time.Second

// anomalyStore is the subset of table.Table that the service uses.
type anomalyStore interface {
	Put(tenant, id string, a *anomalyv1.Anomaly) error
	List(tenant, before string, limit int, keep func(*anomalyv1.Anomaly) bool) ([]*anomalyv1.Anomaly, string, error)
	Close() error
}

// Service is the anomaly service. It is safe for concurrent use.
type Service struct {
	cfg     Config
	deps    Deps
	table   anomalyStore
	journal *journal
	store   *metricstore.Store
	metrics *metrics
	stopped atomic.Bool // set with writeMu and closeMu held

	closeMu sync.RWMutex // read-locked to use table and store; locked to close them

	writeMu sync.Mutex                    // orders updates to the series, journal and table consistently
	unsaved map[string]*anomalyv1.Anomaly // pending table writes by ID; guarded by writeMu

	mu        sync.Mutex // guards the fields below; acquired after writeMu and never held during I/O
	series    map[string]*trackedSeries
	meter     *meter.Meter
	firstSeen map[string]int64 // first point per service, in Unix ns
}

// New opens the stores in deps.Dir and replays the journal. Only store maintenance starts before
// Run.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Service{
		cfg: cfg, deps: deps, unsaved: map[string]*anomalyv1.Anomaly{},
		series: map[string]*trackedSeries{}, meter: meter.New(meter.Limits{Streams: cfg.MaxSeries, Points: cfg.StreamPoints}), firstSeen: map[string]int64{},
	}
	var err error
	s.table, err = table.Open(filepath.Join(deps.Dir, "anomalies"), cfg.MaxAnomalies, func() *anomalyv1.Anomaly { return &anomalyv1.Anomaly{} })
	if err != nil {
		return nil, err
	}
	if s.journal, err = openJournal(filepath.Join(deps.Dir, "journal"), cfg, deps.Log); err != nil {
		return nil, errors.Join(err, s.table.Close())
	}
	s.store, err = metricstore.Open(metricstore.Options{
		Dir: filepath.Join(deps.Dir, "series"), Log: deps.Log,
		Retention: cfg.SeriesRetention, MaxBytes: cfg.SeriesBytes, MaxSeries: cfg.SeriesActive, View: spanview.New(),
	})
	if err != nil {
		return nil, errors.Join(err, s.journal.close(), s.table.Close())
	}
	if s.metrics, err = newMetrics(deps.Meter, s.sizes); err != nil {
		return nil, errors.Join(err, s.store.Close(), s.journal.close(), s.table.Close())
	}
	if err := s.restore(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// restore replays the journal and updates the stored anomalies to match. Those that replay does not
// reopen are resolved at their last point.
func (s *Service) restore() error {
	now := s.deps.Now()
	err := s.journal.replay(now.Add(-s.cfg.ReplayWindow), func(in input) { s.evaluate(in) })
	if err != nil {
		return err
	}
	var changed []*anomalyv1.Anomaly
	open := map[string]bool{}
	for _, t := range s.series {
		if a := t.detector.Open(); a != nil {
			changed = append(changed, t.message(*a))
			open[t.id] = true
		}
	}
	stale, _, err := s.table.List(tenant.Default, "", s.cfg.MaxAnomalies, func(a *anomalyv1.Anomaly) bool { return a.GetEndTime() == nil && !open[a.GetId()] })
	if err != nil {
		return err
	}
	for _, a := range stale {
		a.EndTime = a.GetLastTime()
	}
	_, err = s.put(append(changed, stale...))
	return err
}

// Ready returns nil until Run has ended.
func (s *Service) Ready() error {
	if s.stopped.Load() {
		return ErrStopped
	}
	return nil
}

// Run sweeps idle series until ctx is canceled, then closes the stores.
func (s *Service) Run(ctx context.Context) error {
	for range ctxtime.Ticks(ctx, sweepInterval) {
		if err := s.sweep(ctx, s.deps.Now()); err != nil {
			s.deps.Log.Error("failed to resolve anomalies of idle series", "error", err)
		}
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	s.stopped.Store(true)
	return s.close()
}

func (s *Service) close() error {
	return errors.Join(s.metrics.close(), s.store.Close(), s.journal.close(), s.table.Close())
}

// sweep resolves timed-out anomalies and removes series that exceed SeriesTTL.
func (s *Service) sweep(ctx context.Context, now time.Time) error {
	return s.update(ctx, func() (changed []*anomalyv1.Anomaly) {
		s.mu.Lock()
		defer s.mu.Unlock()
		cutoff := now.Add(-s.cfg.SeriesTTL).UnixNano()
		for key, t := range s.series {
			if s.timedOut(t, now.UnixNano()) {
				changed = t.resolve(changed)
			}
			if t.detector.LastAt() < cutoff {
				delete(s.series, key)
			}
		}
		s.meter.Expire(cutoff)
		s.pruneServices()
		return changed
	})
}

// pruneServices removes services that have no series. The caller holds mu.
func (s *Service) pruneServices() {
	kept := make(map[string]int64, len(s.firstSeen))
	for _, t := range s.series {
		if first, ok := s.firstSeen[serviceOf(t.name)]; ok {
			kept[serviceOf(t.name)] = first
		}
	}
	s.firstSeen = kept
}

// update calls do under writeMu, stores the anomalies it returns and sends change notifications.
func (s *Service) update(ctx context.Context, do func() []*anomalyv1.Anomaly) error {
	s.writeMu.Lock()
	if s.stopped.Load() {
		s.writeMu.Unlock()
		return ErrStopped
	}
	ids, err := s.put(do())
	s.writeMu.Unlock()
	s.metrics.changes.Add(ctx, int64(len(ids)))
	if s.deps.OnChange != nil {
		for _, id := range ids {
			s.deps.OnChange(tenant.Default, "anomaly", id)
		}
	}
	return err
}

// put stores changed, retries earlier failed writes and returns the stored IDs. The caller holds
// writeMu.
func (s *Service) put(changed []*anomalyv1.Anomaly) (stored []string, err error) {
	for _, a := range changed {
		s.unsaved[a.GetId()] = a
	}
	ids := slices.Sorted(maps.Keys(s.unsaved))
	var errs []error
	for i, id := range ids {
		if len(ids)-i > s.cfg.MaxAnomalies {
			delete(s.unsaved, id) // the table would evict it anyway
			continue
		}
		if err := s.table.Put(tenant.Default, id, s.unsaved[id]); err != nil {
			errs = append(errs, err)
			continue
		}
		delete(s.unsaved, id)
		stored = append(stored, id)
	}
	return stored, errors.Join(errs...)
}

// sizes returns the numbers of monitored series, open anomalies and active TSDB series.
func (s *Service) sizes() (series, open, active int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.series {
		if t.detector.Open() != nil {
			open++
		}
	}
	return int64(len(s.series)), open, s.store.NumSeries()
}
