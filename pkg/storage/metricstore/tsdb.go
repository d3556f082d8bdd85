package metricstore

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/wlog"
	"github.com/prometheus/prometheus/util/compression"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

const (
	maxBlockDuration = 31 * 24 * time.Hour
	walDir           = "wal" // subdirectory of a TSDB
	// stripeSize is the number of maps that index the series of a TSDB. The default of 16,384 suits
	// concurrent writers, and its many small maps take 4 MiB when they are empty.
	stripeSize = 256
)

var (
	errBusy    = errors.New("TSDB cannot be closed during a query or compaction")
	errDamaged = errors.New("TSDB could not be reopened after a failed write")
)

// sampleDB is the Prometheus TSDB of one tenant. It is opened and closed under Store.writeMu.
type sampleDB struct {
	dir  string
	opts Options

	inUse sync.RWMutex            // read-locked by queriers and compaction
	db    atomic.Pointer[tsdb.DB] // nil until the first sample
	// damaged is set after a failed commit, which may leave a partial record in the WAL. Replay
	// would discard everything appended after it, so the TSDB must be reopened first.
	damaged       atomic.Bool
	maxBlockBytes atomic.Int64
	lastAppend    atomic.Int64 // wall time in Unix ms
	replayed      int64        // newest timestamp when the TSDB was opened; guarded by Store.writeMu

	unsynced    atomic.Bool  // the WAL may have unsynced records
	nextSegment atomic.Int64 // the first WAL segment that sync has not seen
}

func newSampleDB(dir string, o Options) *sampleDB {
	d := &sampleDB{dir: dir, opts: o}
	d.maxBlockBytes.Store(o.MaxBytes)
	d.lastAppend.Store(o.Now().UnixMilli())
	return d
}

func (d *sampleDB) open() error {
	volume := diskspace.Stat(d.opts.Dir)
	o := tsdb.DefaultOptions()
	o.BlocksToDelete = d.expiredBlocks
	o.MaxBlockDuration = max(o.MinBlockDuration, min(d.opts.Retention/10, maxBlockDuration).Milliseconds())
	o.WALCompression = compression.Snappy
	o.WALSegmentSize = int(volume.LimitFileBytes(32 << 20))
	o.MaxBlockChunkSegmentSize = volume.LimitFileBytes(8 << 20) // preallocated
	o.HeadChunksWriteBufferSize = chunks.MinWriteBufferSize
	o.StripeSize = stripeSize
	o.NoLockfile = true // Pebble locks the store
	// The TSDB's own maintenance panics on a full disk, so the store runs it after checking.
	o.BlockReloadInterval = math.MaxInt64
	db, err := tsdb.Open(d.dir, d.opts.Log, nil, o, nil)
	if err != nil {
		return err
	}
	db.DisableCompactions()
	d.replayed = db.Head().MaxTime()
	d.db.Store(db)
	d.damaged.Store(false)
	d.nextSegment.Store(0)
	d.unsynced.Store(true) // a crashed process may have left records in the page cache
	return nil
}

// sync makes the committed samples durable. The TSDB (Prometheus v0.313.7) does not expose its WAL,
// and syncs only full segments, in the background. Calls must not overlap.
func (d *sampleDB) sync() error {
	if !d.unsynced.Swap(false) {
		return nil
	}

	dir := filepath.Join(d.dir, walDir)
	first, last, err := wlog.Segments(dir)
	if err != nil {
		return ignoreNotExist(err)
	}

	next := int(d.nextSegment.Swap(int64(last + 1)))
	var paths []string
	for i := max(first, min(next-1, last)); i <= last; i++ {
		paths = append(paths, wlog.SegmentName(dir, i))
	}
	if next != last+1 { // the segment is new, and its directories may be
		paths = append(paths, dir, d.dir, filepath.Dir(d.dir), d.opts.Dir)
	}

	for _, path := range paths {
		f, openErr := os.Open(path)
		if openErr == nil {
			err = errors.Join(err, f.Sync(), f.Close())
		}

		err = errors.Join(err, ignoreNotExist(openErr))
	}
	return err
}

// ignoreNotExist accepts that a compaction or retention has removed a file.
func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// close fails with errBusy instead of waiting, which would block the writes of all tenants.
func (d *sampleDB) close() error {
	if !d.inUse.TryLock() {
		return errBusy
	}
	defer d.inUse.Unlock()
	if db := d.db.Swap(nil); db != nil {
		return db.Close()
	}
	return nil
}

// reopen repairs the WAL and deletes expired blocks. Like close, it may fail with errBusy.
func (d *sampleDB) reopen() error {
	if !d.inUse.TryLock() {
		return errBusy
	}
	defer d.inUse.Unlock()
	d.damaged.Store(true)
	if db := d.db.Swap(nil); db != nil {
		if err := db.Close(); err != nil {
			d.opts.Log.Warn("failed to close the TSDB before reopening it", "error", err)
		}
	}
	return d.open()
}

// Querier implements storage.Queryable.
func (d *sampleDB) Querier(mint, maxt int64) (q storage.Querier, err error) {
	d.inUse.RLock()

	switch db := d.db.Load(); {
	case db != nil:
		q, err = db.Querier(mint, maxt)
	case d.damaged.Load():
		err = errDamaged
	default:
		q = storage.NoopQuerier()
	}
	if err != nil {
		d.inUse.RUnlock()
		return nil, err
	}
	return releasingQuerier{q, d.inUse.RUnlock}, nil
}

// compact writes full chunks and completed blocks to disk, and deletes expired blocks if it does.
func (d *sampleDB) compact(ctx context.Context) error {
	d.inUse.RLock()
	defer d.inUse.RUnlock()

	db := d.db.Load()
	if db == nil || d.damaged.Load() {
		return nil
	}
	db.ForceHeadMMap()
	if err := compactBackfill(db); err != nil {
		return err
	}
	return db.Compact(ctx)
}

// compactBackfill writes the completed part of a head that covers several block ranges as one block.
// DB.Compact (Prometheus v0.313.7) writes one block per range and reloads all blocks after each,
// without checking its context, which would delay shutdown.
func compactBackfill(db *tsdb.DB) error {
	const blockRange = tsdb.DefaultBlockDuration
	head := db.Head()
	start, newest := head.MinTime(), head.MaxTime()
	if start > newest || newest-start < 3*blockRange {
		return nil
	}
	// The head accepts samples up to half a range before the newest one.
	end := (newest-blockRange/2)/blockRange*blockRange - 1
	head.WaitForAppendersOverlapping(end)
	return db.CompactHead(tsdb.NewRangeHeadWithIsolationDisabled(head, start, end))
}

// trimIdle frees the head and the expired blocks of a TSDB that no longer receives samples, which
// compact does not do. The caller holds Store.writeMu.
func (d *sampleDB) trimIdle(now time.Time) error {
	db := d.db.Load()
	if db == nil || d.lastAppend.Load() >= now.Add(-activePeriod).UnixMilli() {
		return nil
	}
	if head := db.Head(); head.NumSeries() > 0 && head.MinTime() <= head.MaxTime() {
		if err := diskspace.CheckWritable(d.dir); err != nil {
			return err
		}
		return db.CompactHead(tsdb.NewRangeHead(head, head.MinTime(), head.MaxTime()))
	}

	switch blocks := db.Blocks(); len(d.expiredBlocks(blocks)) {
	case len(blocks):
		return d.remove() // without blocks, reopening would restore expired samples from the WAL
	case 0:
		return nil
	}
	return d.reopen()
}

// remove deletes the TSDB. Like close, it may fail with errBusy.
func (d *sampleDB) remove() error {
	if err := d.close(); err != nil {
		return err
	}
	d.damaged.Store(false)
	return removeAtomically(d.opts.Dir, d.dir)
}

// deleteExpiredBlocks does not wait for the next compaction, which can be two hours away. The TSDB
// (Prometheus v0.313.7) does not export its reload, so this replays the WAL if any block has expired.
// The caller holds Store.writeMu. A query in progress postpones the deletion to the next call.
func (d *sampleDB) deleteExpiredBlocks() error {
	db := d.db.Load()
	if db == nil {
		return nil
	}

	// Without blocks, reopening would restore expired samples from the WAL.
	blocks := db.Blocks()
	if expired := len(d.expiredBlocks(blocks)); expired == 0 || expired == len(blocks) {
		return nil
	}

	if err := d.reopen(); !errors.Is(err, errBusy) {
		return err
	}
	return nil
}

// contents describes the TSDB for the disk budget. The head and the newest block are always kept.
func (d *sampleDB) contents(now time.Time) (c diskspace.Contents) {
	// The head is compacted when it covers one and a half block ranges.
	const maxHeadMillis = tsdb.DefaultBlockDuration * 3 / 2

	db := d.db.Load()
	if db == nil {
		return c
	}

	head := db.Head()
	c.Bytes = head.Size()
	c.MinBytes = c.Bytes

	oldestSample := head.MinTime()
	firstCompaction := now.UnixMilli()

	for i, b := range sortNewestFirst(db.Blocks()) {
		c.Bytes += b.Size()
		if i == 0 {
			c.MinBytes += b.Size()
		}

		oldestSample = min(oldestSample, b.MinTime())
		for _, source := range b.Meta().Compaction.Sources {
			firstCompaction = min(firstCompaction, int64(source.Time()))
		}
	}

	// The time of a write is not stored. It is near that of the sample, unless old data was imported.
	if oldestSample != math.MaxInt64 {
		c.Oldest = time.UnixMilli(max(oldestSample, firstCompaction-maxHeadMillis))
	}
	return c
}

// setMaxBytes limits the size of the head and the blocks together.
func (d *sampleDB) setMaxBytes(maxBytes int64) {
	if db := d.db.Load(); db != nil {
		maxBytes -= db.Head().Size()
	}

	d.maxBlockBytes.Store(maxBytes)
}

func sortNewestFirst(blocks []*tsdb.Block) []*tsdb.Block {
	return slices.SortedFunc(slices.Values(blocks), func(a, b *tsdb.Block) int { return cmp.Compare(b.MaxTime(), a.MaxTime()) })
}

// expiredBlocks applies retention by the time at which blocks were written. The TSDB's default
// compares timestamps, so live data would delete a recording of the past. The size limit does not
// delete the newest block.
func (d *sampleDB) expiredBlocks(blocks []*tsdb.Block) map[ulid.ULID]struct{} {
	replaced := map[ulid.ULID]struct{}{}
	for _, b := range blocks {
		for _, parent := range b.Meta().Compaction.Parents {
			replaced[parent.ULID] = struct{}{}
		}
	}

	expired := map[ulid.ULID]struct{}{}
	cutoff := d.opts.Now().Add(-d.opts.Retention).UnixMilli()

	var size int64

	for _, b := range sortNewestFirst(blocks) {
		meta := b.Meta()
		if _, ok := replaced[meta.ULID]; ok {
			continue // the TSDB deletes it
		}

		isNewest := size == 0
		size += b.Size()
		exceedsLimit := !isNewest && size > d.maxBlockBytes.Load()

		if !hasSourceSince(&meta, cutoff) || meta.Compaction.Deletable || exceedsLimit {
			expired[meta.ULID] = struct{}{}
		}
	}

	return expired
}

// hasSourceSince reports whether a source of a block was written at or after cutoff, in Unix
// milliseconds.
func hasSourceSince(meta *tsdb.BlockMeta, cutoff int64) bool {
	for _, id := range meta.Compaction.Sources {
		if int64(id.Time()) >= cutoff {
			return true
		}
	}
	return false
}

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
