package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
)

// Options holds the dependencies of a Storage, which uses Dir exclusively.
type Options struct {
	Dir   string
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	Store *metricstore.Store
	// View adds the series that are computed at query time to the stored ones.
	View func(metricstore.Source) metricstore.Source
	// Frontier returns the receive time up to which all telemetry has been written to Store.
	Frontier func() time.Time
	// Retention is that of Store.
	Retention time.Duration
}

// Storage writes to and reads from a backend. It is safe for concurrent use, except that only one
// call to Run or Export may be in progress.
type Storage struct {
	opts   Options
	delay  time.Duration
	client *client
	state  *stateDB

	samples, failures metric.Int64Counter
	gauges            metric.Registration

	// exportMu is held while a tenant is exported or deleted.
	exportMu sync.Mutex

	// Used only by Export.
	checked     map[string]bool // tenants for which other writers have been looked up
	labelLimits map[string]int  // by tenant, the number of labels that the backend allows, once it has stated it
	expired     time.Time       // when totals were last expired

	mu   sync.Mutex       // guards sent
	sent map[string]int64 // by tenant, the time in Unix ms up to which no samples remain to be sent
}

// Open opens the state of the export. It does not connect to the backend. cfg must be valid and
// enabled.
func Open(cfg Config, o Options) (*Storage, error) {
	s := &Storage{opts: o, delay: writeDelay, checked: map[string]bool{}, labelLimits: map[string]int{}, sent: map[string]int64{}}
	var err error
	if s.client, err = newClient(cfg); err != nil {
		return nil, fmt.Errorf("configure remote storage: %w", err)
	}
	if err = os.MkdirAll(o.Dir, 0o750); err == nil {
		s.state, err = openState(o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open remote write state in %s: %w", o.Dir, err)
	}
	if err := errors.Join(s.restoreMarks(), s.registerMetrics()); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// restoreMarks lets the store count late data before the first export.
func (s *Storage) restoreMarks() error {
	for _, name := range s.opts.Store.Tenants() {
		c, err := s.state.checkpoint(name)
		if err != nil {
			return fmt.Errorf("read remote write checkpoint of tenant %s: %w", name, err)
		}
		s.opts.Store.MarkExported(tenant.NewContext(context.Background(), name), c.until)
		if c.until > 0 {
			s.sent[name] = c.until
		}
	}
	return nil
}

func (s *Storage) registerMetrics() (err error) {
	set := instrument.NewSet(s.opts.Meter, "triflow.anomaly.remote.")
	s.samples = set.Counter("samples", "{sample}", "Samples sent with remote write, by outcome.")
	s.failures = set.Counter("failures", "{failure}", "Exports that will be retried and queries without remote data, by operation.")
	late := set.ObservableCounter("late_points", "{point}", "Points and increments that arrived after their time range was exported.")
	lag := set.FloatGauge("lag", "s", "Age of the oldest data that remote write has not sent. It includes the write delay.")
	opened := s.opts.Now().UnixMilli()
	s.gauges, err = set.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(late, s.opts.Store.LateWrites())
		now, tenants := s.opts.Now().UnixMilli(), s.opts.Store.Tenants()
		oldest := now
		s.mu.Lock()
		defer s.mu.Unlock()

		for _, name := range tenants {
			sent := cmp.Or(s.sent[name], opened)
			oldest = min(oldest, sent)
		}

		o.ObserveFloat64(lag, float64(now-oldest)/1000)
		return nil
	})

	return err
}

func (s *Storage) countFailure(ctx context.Context, operation string) {
	s.failures.Add(ctx, 1, metric.WithAttributes(attribute.String("operation", operation)))
}

// Close releases the state and idle connections. Run must have returned.
func (s *Storage) Close() (err error) {
	s.client.close()
	if s.gauges != nil {
		err = s.gauges.Unregister()
	}
	return errors.Join(err, s.state.Close())
}
