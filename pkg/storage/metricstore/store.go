// Package metricstore keeps metrics so that PromQL can ask for them: Prometheus's own database, translation of OTLP and query
// engine, with bounds, in one folder.
//
//	Write ── names, labels ── totals of deltas ──► TSDB (write-ahead log, blocks of 2 h and more)
//	Instant, Range ── PromQL engine ──────────────► TSDB
//
// What is written survives the end of the process; of a power cut, what the system had not yet put on disk is lost. A
// sample that comes again changes nothing. A Store may be used by many goroutines.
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
	// lateness is how long after a later one a sample of a series may come.
	lateness = time.Hour
	// maxExemplars are kept in memory, of all series together.
	maxExemplars = 20_000
	// maxBlock is the longest stretch of time in one block.
	maxBlock = 31 * 24 * time.Hour
)

// Options say how much is kept. Dir is the store's own.
type Options struct {
	Dir string
	Log *slog.Logger
	// Retention is the age, and MaxBytes the size on disk, at which the oldest blocks go.
	Retention time.Duration
	MaxBytes  int64
	// MaxSeries bounds the series with samples in the last two to three hours. Samples of further ones are refused.
	MaxSeries int
}

// Store holds series.
type Store struct {
	opts   Options
	db     *tsdb.DB
	engine *promql.Engine
	parser parser.Parser
	bound  bound

	mu     sync.Mutex // guards totals: batches are written one after the other
	totals totals

	about families
}

// Open reads what is in the folder and starts the database's own upkeep, which ends with Close.
func Open(o Options) (*Store, error) {
	s := &Store{opts: o, parser: parser.NewParser(parser.Options{})}
	s.bound.max = uint64(o.MaxSeries)
	settings := tsdb.DefaultOptions()
	settings.RetentionDuration = o.Retention.Milliseconds()
	settings.MaxBytes = o.MaxBytes
	settings.MaxBlockDuration = max(settings.MinBlockDuration, min(o.Retention/10, maxBlock).Milliseconds())
	settings.WALCompression = compression.Snappy
	settings.OutOfOrderTimeWindow = lateness.Milliseconds()
	settings.EnableExemplarStorage, settings.MaxExemplars = true, maxExemplars
	settings.EnableSTAsZeroSample = true // or rate() would miss what a series begins with, such as the first errors
	settings.SeriesLifecycleCallback = &s.bound
	settings.StripeSize = 1 << 11 // for one writer at a time
	log := slog.New(quiet{o.Log.Handler()})
	db, err := tsdb.Open(o.Dir, log, nil, settings, nil)
	if err != nil {
		return nil, fmt.Errorf("open series in %s: %w", o.Dir, err)
	}
	s.db = db
	s.bound.head.Store(db.Head())
	s.totals.recall, s.totals.max = s.last, 2*o.MaxSeries
	s.engine = promql.NewEngine(promql.EngineOpts{
		Logger: log, MaxSamples: maxSamples, Timeout: MaxTimeout, LookbackDelta: lookback, Parser: s.parser,
		ActiveQueryTracker: make(slots, maxQueries), EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return time.Minute.Milliseconds() },
	})
	return s, nil
}

// Len is how many series had samples in the last two to three hours.
func (s *Store) Len() int64 { return int64(s.db.Head().NumSeries()) }

// Close ends the upkeep. No other method may be running, or be called later.
func (s *Store) Close() error {
	if err := errors.Join(s.engine.Close(), s.db.Close()); err != nil {
		return fmt.Errorf("close series: %w", err)
	}
	return nil
}

// bound keeps the database from making more series than there may be. What it reads when it opens is let in.
type bound struct {
	max  uint64
	head atomic.Pointer[tsdb.Head]
}

var errBound = errors.New("too many series")

// PreCreation implements tsdb.SeriesLifecycleCallback.
func (b *bound) PreCreation(labels.Labels) error {
	if h := b.head.Load(); h != nil && h.NumSeries() >= b.max {
		return errBound
	}
	return nil
}

// PostCreation implements tsdb.SeriesLifecycleCallback.
func (*bound) PostCreation(labels.Labels) {}

// PostDeletion implements tsdb.SeriesLifecycleCallback.
func (*bound) PostDeletion(map[chunks.HeadSeriesRef]labels.Labels) {}

// quiet passes on what a person has to know: the database tells at length what it does.
type quiet struct{ slog.Handler }

// Enabled implements slog.Handler.
func (q quiet) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && q.Handler.Enabled(ctx, l)
}

// WithAttrs implements slog.Handler.
func (q quiet) WithAttrs(a []slog.Attr) slog.Handler { return quiet{q.Handler.WithAttrs(a)} }

// WithGroup implements slog.Handler.
func (q quiet) WithGroup(name string) slog.Handler { return quiet{q.Handler.WithGroup(name)} }

// span of time in Unix ms; zero times are open.
func span(from, to time.Time) (start, end int64) {
	start, end = math.MinInt64, math.MaxInt64
	if !from.IsZero() {
		start = from.UnixMilli()
	}
	if !to.IsZero() {
		end = to.UnixMilli()
	}
	return start, end
}
