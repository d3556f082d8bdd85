// Package metricstore stores OTLP metrics in an embedded Prometheus TSDB and queries them with
// PromQL. Metrics are translated with Prometheus's OTLP converter, and deltas are accumulated into
// cumulative series.
//
// Writes are idempotent and survive a process crash. A power loss discards data that the operating
// system has not flushed.
package metricstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/compression"
)

const (
	outOfOrderWindow = time.Hour
	// maxExemplars limits the in-memory exemplars across all series.
	maxExemplars     = 20_000
	maxBlockDuration = 31 * 24 * time.Hour
)

// Options configures a Store, which uses Dir exclusively.
type Options struct {
	Dir string
	Log *slog.Logger
	// The oldest blocks are deleted when they exceed Retention or the store exceeds MaxBytes.
	Retention time.Duration
	MaxBytes  int64
	// MaxSeries limits the active series. Samples that would create more are rejected.
	MaxSeries int
}

// Store is a time series database. It is safe for concurrent use.
type Store struct {
	opts    Options
	db      *tsdb.DB
	engine  *promql.Engine
	parser  parser.Parser
	limiter seriesLimiter

	mu     sync.Mutex // guards totals and serializes writes
	totals deltaAccumulator

	metadata metadataCache
}

// Open opens or creates the store and starts background compaction, which Close stops.
func Open(o Options) (*Store, error) {
	s := &Store{opts: o, parser: parser.NewParser(parser.Options{})}
	s.limiter.max = uint64(o.MaxSeries)
	settings := tsdb.DefaultOptions()
	settings.RetentionDuration = o.Retention.Milliseconds()
	settings.MaxBytes = o.MaxBytes
	settings.MaxBlockDuration = max(settings.MinBlockDuration, min(o.Retention/10, maxBlockDuration).Milliseconds())
	settings.WALCompression = compression.Snappy
	settings.OutOfOrderTimeWindow = outOfOrderWindow.Milliseconds()
	settings.EnableExemplarStorage, settings.MaxExemplars = true, maxExemplars
	settings.EnableSTAsZeroSample = true // otherwise rate() misses the initial value, such as the first errors
	settings.SeriesLifecycleCallback = &s.limiter
	settings.StripeSize = 1 << 11 // there is only one writer
	log := slog.New(warnHandler{o.Log.Handler()})
	db, err := tsdb.Open(o.Dir, log, nil, settings, nil)
	if err != nil {
		return nil, fmt.Errorf("open metric store in %s: %w", o.Dir, err)
	}
	s.db = db
	s.limiter.head.Store(db.Head())
	s.totals.load, s.totals.max = s.lastSample, 2*o.MaxSeries
	s.engine = promql.NewEngine(promql.EngineOpts{
		Logger: log, MaxSamples: maxSamples, Timeout: MaxTimeout, LookbackDelta: lookback, Parser: s.parser,
		ActiveQueryTracker: make(querySemaphore, maxQueries), EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return time.Minute.Milliseconds() },
	})
	return s, nil
}

// NumSeries returns the number of active series: those with samples in the last two to three hours.
func (s *Store) NumSeries() int64 { return int64(s.db.Head().NumSeries()) }

// Close closes the store. No other method may be called concurrently or afterward.
func (s *Store) Close() error {
	if err := errors.Join(s.engine.Close(), s.db.Close()); err != nil {
		return fmt.Errorf("close metric store: %w", err)
	}
	return nil
}

// seriesLimiter enforces MaxSeries. Series replayed during Open are exempt.
type seriesLimiter struct {
	max  uint64
	head atomic.Pointer[tsdb.Head]
}

var errSeriesLimit = errors.New("too many series")

// PreCreation implements tsdb.SeriesLifecycleCallback.
func (l *seriesLimiter) PreCreation(labels.Labels) error {
	if h := l.head.Load(); h != nil && h.NumSeries() >= l.max {
		return errSeriesLimit
	}
	return nil
}

// PostCreation implements tsdb.SeriesLifecycleCallback.
func (*seriesLimiter) PostCreation(labels.Labels) {}

// PostDeletion implements tsdb.SeriesLifecycleCallback.
func (*seriesLimiter) PostDeletion(map[chunks.HeadSeriesRef]labels.Labels) {}

// warnHandler drops the TSDB's verbose log records below warning level.
type warnHandler struct{ slog.Handler }

// Enabled implements slog.Handler.
func (h warnHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && h.Handler.Enabled(ctx, l)
}

// WithAttrs implements slog.Handler.
func (h warnHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return warnHandler{h.Handler.WithAttrs(a)}
}

// WithGroup implements slog.Handler.
func (h warnHandler) WithGroup(name string) slog.Handler {
	return warnHandler{h.Handler.WithGroup(name)}
}

// millisRange converts a time range to Unix milliseconds. A zero time is unbounded.
func millisRange(from, to time.Time) (start, end int64) {
	start, end = math.MinInt64, math.MaxInt64
	if !from.IsZero() {
		start = from.UnixMilli()
	}
	if !to.IsZero() {
		end = to.UnixMilli()
	}
	return start, end
}
