package metricstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/wlog"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// CheckBlock returns an error if the TSDB block in dir is damaged or cannot be read. It reads the
// series and chunks only up to a block size of pebbledb.MaxScanBytes.
func CheckBlock(dir string) error {
	block, err := tsdb.OpenBlock(nil, dir, nil, nil)
	if err != nil {
		return err
	}
	defer block.Close()
	if block.Size() > pebbledb.MaxScanBytes {
		return nil
	}

	q, err := tsdb.NewBlockQuerier(block, math.MinInt64, math.MaxInt64)
	if err != nil {
		return err
	}
	defer q.Close()

	ctx := context.Background()
	names, _, err := q.LabelNames(ctx, nil)
	if err != nil {
		return err
	}

	for _, name := range names { // reads all postings lists
		set := q.Select(ctx, false, nil, labels.MustNewMatcher(labels.MatchRegexp, name, ".+"))
		set.Next()
		if err := set.Err(); err != nil {
			return err
		}
	}

	set := q.Select(ctx, false, nil, labels.MustNewMatcher(labels.MatchEqual, "", ""))
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		it.Seek(math.MaxInt64) // verifies the checksum of each chunk
		if err := it.Err(); err != nil {
			return err
		}
	}
	return set.Err()
}

// CheckHeadChunks returns an error if the TSDB could not open the head chunk files in dir. Without
// the directory, it rebuilds them from its WAL. The store must not be open.
func CheckHeadChunks(dir string) error {
	mapper, err := chunks.NewChunkDiskMapper(nil, dir, chunkenc.NewPool(), chunks.MinWriteBufferSize, 0)
	if err != nil {
		return err
	}
	return mapper.Close()
}

// CheckWAL returns an error if the TSDB WAL or WAL checkpoint in dir is damaged or cannot be read. If
// it is a WAL, the TSDB discards the records after the damage, and the error wraps
// pebbledb.ErrLostWrites. An incomplete last record of a WAL is the normal result of a crash.
func CheckWAL(dir string) error {
	segments, err := wlog.NewSegmentsReader(dir)
	if err != nil {
		return err
	}
	defer segments.Close()

	r := wlog.NewReader(segments)
	for r.Next() { //nolint:revive // reading verifies the checksums
	}

	corruption, ok := errors.AsType[*wlog.CorruptionErr](r.Err())
	if !ok || filepath.Base(dir) != walDir {
		return r.Err()
	}

	_, last, _ := wlog.Segments(dir) // listed above
	if info, err := os.Stat(wlog.SegmentName(dir, last)); err == nil && corruption.Segment == last && corruption.Offset >= info.Size() {
		return nil
	}
	return fmt.Errorf("%w: %w", pebbledb.ErrLostWrites, corruption)
}
