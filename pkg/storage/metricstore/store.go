package metricstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore/querylimit"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// ErrClosed is returned after Close has been called.
var ErrClosed = errors.New("metric store is closed")

// Subdirectories of Options.Dir.
const pointsDir, tsdbDir, deletedDir = "points", "tsdb", "deleted"

// maxUnsynced limits the callbacks that wait for a sync. Beyond it, AfterSync blocks.
const maxUnsynced = 1024

// Options configures a Store, which uses Dir exclusively.
type Options struct {
	Dir string
	Log *slog.Logger
	// Memory provides the block cache and limits the samples of a query. It may be nil.
	Memory *membudget.Budget
	// Now defaults to time.Now.
	Now func() time.Time
	// Retention is how long data is kept after it was written, whatever its timestamps.
	Retention time.Duration
	// MaxBytes limits the size on disk. The largest users lose their oldest data first.
	MaxBytes int64
	// Disk lowers MaxBytes when the volume runs low. It may be nil.
	Disk *diskspace.Share
	// MaxSeries limits the active series of OTLP metrics, across all tenants. Derived series have
	// separate capacity, and the metrics that detection needs have a reserve. See ReservedSeries.
	MaxSeries int
	// View, if set, wraps a tenant's stored series for each query.
	View func(Source) Source
}

// Store is a multi-tenant time series database. It is safe for concurrent use.
type Store struct {
	opts     Options
	kv       *pebble.DB
	untrack  func() // removes kv from the memory budget
	engine   *querylimit.Engine
	parser   parser.Parser
	limits   *limiter
	unsynced chan func()
	late     atomic.Int64 // see LateWrites

	stop       context.CancelFunc
	background sync.WaitGroup
	calls      sync.WaitGroup // calls in progress and open queriers

	maintainMu sync.Mutex // held during maintenance, which replaces files; taken before writeMu
	writeMu    sync.Mutex // serializes writes and deletions; never taken by reads
	syncMu     sync.Mutex // serializes syncSamples

	decoder increments.Decoder // guarded by writeMu

	mu       sync.Mutex // guards the fields below
	closed   bool
	revision uint64 // of the last update; the writer reads it without mu
	tenants  map[string]*tenantStore
}

// Open opens or creates the store and starts background maintenance, which Close stops.
func Open(o Options) (*Store, error) {
	if o.Now == nil {
		o.Now = time.Now
	}

	o.Log = slog.New(warnHandler{o.Log.Handler()})
	s := &Store{
		opts: o, parser: parser.NewParser(parser.Options{}), limits: newLimiter(o.MaxSeries),
		unsynced: make(chan func(), maxUnsynced), tenants: map[string]*tenantStore{},
	}
	if err := s.openFiles(); err != nil {
		return nil, fmt.Errorf("open metric store in %s: %w", o.Dir, err)
	}

	s.engine = querylimit.NewEngine(promql.EngineOpts{
		Logger: o.Log, MaxSamples: sampleLimit(o.Memory), Timeout: MaxTimeout, LookbackDelta: lookback, Parser: s.parser,
		EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return defaultSubqueryStep.Milliseconds() },
	})
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.background.Go(func() { s.maintenanceLoop(ctx) })
	s.background.Go(s.syncLoop)
	return s, nil
}

func (s *Store) openFiles() (err error) {
	if err := os.MkdirAll(s.opts.Dir, 0o750); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.opts.Dir, deletedDir)); err != nil {
		return err
	}

	// Each flush overlaps all series of a partition, so each compaction of level 0 rewrites the base
	// level. The threshold halves their number.
	options := pebbledb.SharedOptions(s.opts.Memory)
	options.L0CompactionThreshold = 8
	s.kv, err = pebbledb.OpenOrdered(vfs.Default, filepath.Join(s.opts.Dir, pointsDir), options, s.syncSamples)
	if err != nil {
		return err
	}

	s.untrack = pebbledb.TrackShared(s.opts.Memory, s.kv)

	if err := s.loadTenants(); err != nil {
		return errors.Join(err, s.closeFiles())
	}

	// The budget limits no store until all have reported.
	if _, err := s.fairLimits(s.allTenants(), s.opts.Now()); err != nil {
		return errors.Join(err, s.closeFiles())
	}
	return nil
}

// Close waits for calls and queries in progress and closes the store.
func (s *Store) Close() error {
	s.mu.Lock()
	closed := s.closed
	s.closed = true
	s.mu.Unlock()
	if closed {
		return ErrClosed
	}
	s.stop()
	s.calls.Wait()
	close(s.unsynced)
	s.background.Wait()
	if err := errors.Join(s.engine.Close(), s.closeFiles()); err != nil {
		return fmt.Errorf("close metric store: %w", err)
	}
	return nil
}

func (s *Store) closeFiles() (err error) {
	for _, t := range s.allTenants() {
		err = errors.Join(err, t.samples.close())
	}
	s.untrack()
	return errors.Join(err, s.kv.Close())
}

// enter keeps the store open until s.calls.Done is called.
func (s *Store) enter() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	s.calls.Add(1)
	return nil
}

// AfterSync calls done from another goroutine once all preceding writes are durable. It does not
// call done if the store is already closed or the sync fails.
func (s *Store) AfterSync(done func()) {
	if s.enter() == nil {
		defer s.calls.Done()
		s.unsynced <- done
	}
}

// syncLoop serves all waiting callbacks with one sync.
func (s *Store) syncLoop() {
	for first := range s.unsynced {
		group := []func(){first}
		for range len(s.unsynced) {
			group = append(group, <-s.unsynced)
		}
		if err := s.sync(); err != nil {
			s.opts.Log.Error("failed to sync the metric store", "error", err)
			continue
		}

		for _, done := range group {
			done()
		}
	}
}

func (s *Store) sync() error { return s.kv.LogData(nil, pebble.Sync) }

// syncSamples syncs the TSDBs. It runs before Pebble writes to its WAL, so that the position of a
// batch is never durable without its samples. Otherwise a redelivery would be ignored.
func (s *Store) syncSamples() error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()

	for _, t := range s.allTenants() {
		if err := t.samples.sync(); err != nil {
			return fmt.Errorf("sync TSDB: %w", err)
		}
	}
	return nil
}
