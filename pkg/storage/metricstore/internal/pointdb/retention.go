package pointdb

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

// sampledSeries is the number of series whose first row estimates the beginning of a partition.
const sampledSeries = 16

// Size limits a table on disk and its index in memory.
type Size struct {
	Bytes, Series int64
}

// Len returns the number of series in the index.
func (t *Table) Len() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()

	return int64(len(t.byID))
}

// writtenPartition is a partition and the wall time of its last write.
type writtenPartition struct {
	partition
	modified int64
}

// isRecent reports whether the partition was written at or after a time, and may have points as late.
func (p writtenPartition) isRecent(since int64) bool { return min(p.modified, p.end()) >= since }

// oldestFirst returns the partitions ordered by the time of their last write, then by number.
func (t *Table) oldestFirst() []writtenPartition {
	t.mu.RLock()
	defer t.mu.RUnlock()

	all := make([]writtenPartition, 0, len(t.modified))
	for _, p := range slices.Sorted(maps.Keys(t.modified)) {
		all = append(all, writtenPartition{partition: p, modified: t.modified[p]})
	}

	slices.SortStableFunc(all, func(a, b writtenPartition) int { return cmp.Compare(a.modified, b.modified) })
	return all
}

// Contents estimates the size and the age of the table, excluding deleted partitions. MinBytes is
// what the size limit of Trim keeps for the same value of recent.
func (t *Table) Contents(recent int64) (c diskspace.Contents, err error) {
	partitions := t.oldestFirst()
	if len(partitions) == 0 {
		return c, nil
	}

	isKept := false

	for i, p := range partitions {
		bytes, err := t.db.EstimateDiskUsage(t.partitionKey(p.partition), t.partitionKey(p.partition+1))
		if err != nil {
			return c, err
		}

		c.Bytes += int64(bytes)

		isKept = isKept || p.isRecent(recent) || i == len(partitions)-1
		if isKept {
			c.MinBytes += int64(bytes)
		}
	}

	oldest := partitions[0]

	firstRow, err := t.firstRowTime(oldest.partition)
	if err != nil {
		return c, err
	}

	// The time of the first write is not stored. It is near that of the first row, unless old data was
	// imported.
	c.Oldest = time.UnixMilli(min(max(firstRow, oldest.modified-partitionLength), oldest.modified))
	return c, nil
}

// firstRowTime returns the earliest time among the rows of a few series in p, or math.MaxInt64 if p
// has no rows.
func (t *Table) firstRowTime(p partition) (int64, error) {
	rows := append(t.partitionKey(p), 0)

	it, err := t.db.NewIter(&pebble.IterOptions{LowerBound: rows, UpperBound: append(t.partitionKey(p), 1)})
	if err != nil {
		return 0, err
	}

	first := int64(math.MaxInt64)

	it.First()

	for n := 0; n < sampledSeries && it.Valid(); n++ {
		suffix := it.Key()[len(rows):]
		first = min(first, p.rowTime(suffix[8:]))

		it.SeekGE(t.seriesKey(p, 0, binary.BigEndian.Uint64(suffix)+1))
	}
	return first, it.Close()
}

// Trim deletes the partitions last written before the wall time cutoff. It then deletes the least
// recently written ones until the table fits in limit or only one remains. limit.Bytes does not delete
// a partition that was written, and may have points, at or after the time recent.
//
// It returns the deleted keys, even with an error. Their space is freed when Pebble compacts them.
func (t *Table) Trim(cutoff, recent int64, limit Size) (deleted []pebble.KeyRange, err error) {
	for _, p := range t.oldestFirst() {
		if p.modified >= cutoff {
			contents, err := t.Contents(recent)
			if err != nil {
				return deleted, err
			}

			exceedsBytes := contents.Bytes > limit.Bytes && !p.isRecent(recent)
			exceedsSeries := t.Len() > limit.Series

			if fits := !exceedsBytes && !exceedsSeries; fits || len(t.modified) == 1 {
				return deleted, nil
			}
		}

		if t.head.overlaps(p.partition) {
			if err := t.checkpoint(math.MaxInt64); err != nil {
				return deleted, err
			}
		}

		keys := pebble.KeyRange{Start: t.partitionKey(p.partition), End: t.partitionKey(p.partition + 1)}
		if err := t.db.DeleteRange(keys.Start, keys.End, pebble.NoSync); err != nil {
			return deleted, err
		}

		t.unindex(p.partition)

		deleted = append(deleted, keys)
	}

	return deleted, nil
}
