package embedded

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Traces expire by the time at which they were written rather than by their timestamps, so old
// recordings and senders with wrong clocks get the full retention period. Each commit lists its
// traces in one expiry record, which is cheaper than a key per trace.

// expiryEntryBytes is the size of a start time and a digest.
const expiryEntryBytes = 8 + len(id.Trace{})

// putExpiry adds the expiry record of a commit to w.
func putExpiry(w *blockdb.Batch, now time.Time, chunks []blockstore.Chunk, at []blockstore.Location) {
	if len(chunks) == 0 {
		return
	}

	value := make([]byte, 0, len(chunks)*expiryEntryBytes)
	for i := range chunks {
		value = append(binary.BigEndian.AppendUint64(value, uint64(chunks[i].Start)), chunks[i].ID[:]...)
	}
	w.Merge(numbersKey(prefixExpiry, at[0].Segment, uint64(now.UnixNano())), value) // appends
}

// expire deletes and counts the summaries last written before the given time. It returns the first
// segment that has unexpired traces, or tracestore.ErrMoreWork if it stopped at its limit.
func (s *Store) expire(db *pebble.DB, before time.Time) (n int, unexpired uint64, err error) {
	w := blockdb.NewBatch(db)
	defer w.Close()

	var last []byte
	deleted := make(map[id.Trace]bool)
	scanned := 0
	unexpired = math.MaxUint64
	stopped := blockdb.Scan(db, prefixExpiry, func(key, value []byte) error {
		if written := int64(binary.BigEndian.Uint64(key[1+8:])); written >= before.UnixNano() {
			unexpired = binary.BigEndian.Uint64(key[1:])
			return errStopScan
		}
		if scanned >= maxExpiredPerCall {
			return tracestore.ErrMoreWork
		}

		last = append(last[:0], key...)
		scanned += len(value) / expiryEntryBytes
		return expireRecord(db, w, value, before, deleted)
	})
	if errors.Is(stopped, errStopScan) {
		stopped = nil
	}

	failed := stopped != nil && !errors.Is(stopped, tracestore.ErrMoreWork)
	if last == nil || failed {
		return 0, unexpired, stopped
	}

	// Use a range deletion, because later calls would have to skip individual tombstones.
	w.DeleteRange([]byte{prefixExpiry}, append(last, 0))
	if err := s.commitDeletions(w, pebble.Sync); err != nil {
		return len(deleted), unexpired, err
	}
	return len(deleted), unexpired, stopped
}

// expireRecord deletes the summaries in an expiry record, except those written again since, and
// adds their digests to deleted.
func expireRecord(db *pebble.DB, w *blockdb.Batch, record []byte, before time.Time, deleted map[id.Trace]bool) error {
	for entry := range slices.Chunk(record, expiryEntryBytes) {
		start, digest := int64(binary.BigEndian.Uint64(entry)), id.Trace(entry[8:])
		switch found, err := readRecord(db, start, digest); {
		case errors.Is(err, tracestore.ErrNotFound): // the start changed or the trace was deleted
		case err != nil:
			return err
		case found.summary.Proto.GetSettleTime().AsTime().Before(before):
			w.Delete(summaryKey(start, digest))
			deleted[digest] = true
		}
	}
	return nil
}
