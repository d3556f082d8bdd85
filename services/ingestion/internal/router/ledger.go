package router

import (
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// ledger records the outcome of every WAL item for one destination. An item is counted when the
// destination's checkpoint passes it, so the total and its breakdown always cover the same items.
// For each batch the order of calls is begin, record, optionally reject, then Release.
//
// It is safe for concurrent use.
type ledger struct {
	queue.Cursor
	checkpoint  func() wal.CheckpointStats
	onRelease   func(last time.Time) // optional; gets the receive time of the newest released batch
	doneAtStart uint64               // items done before this process started

	releaseMu sync.Mutex // serializes advancing the checkpoint and counting

	mu        sync.Mutex // guards the fields below
	done      uint64     // items
	counts    pipeline.ItemCounts
	missing   uint64 // done, but rejected, skipped or lost on disk
	delivered uint64 // highest value reported so far
	pending   []pendingBatch
}

// pendingBatch is a batch that the checkpoint has not passed yet.
type pendingBatch struct {
	position, total uint64 // total is the cumulative item count, this batch included
	at              time.Time
	counts          pipeline.ItemCounts // zero until recorded
}

func newLedger(c queue.Cursor, checkpoint func() wal.CheckpointStats) *ledger {
	before := checkpoint().ReleasedTotal
	return &ledger{Cursor: c, checkpoint: checkpoint, doneAtStart: before, done: before}
}

// begin registers b as pending. Positions must increase; a repeated position is ignored.
func (l *ledger) begin(b handoff.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.pending); n == 0 || l.pending[n-1].position < b.Position {
		l.pending = append(l.pending, pendingBatch{position: b.Position, total: b.TotalItems, at: b.ReceiveTime})
	}
}

// record sets the item counts of a pending batch.
func (l *ledger) record(position uint64, f pipeline.ItemCounts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if u := l.find(position); u != nil {
		u.counts = f
	}
}

// reject counts the routed items of a batch as dropped after a permanent error.
func (l *ledger) reject(position uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if u := l.find(position); u != nil {
		f := &u.counts
		f.Dropped, f.Routed, f.Copied = f.Dropped+f.Routed-f.Copied, 0, 0
	}
}

func (l *ledger) find(position uint64) *pendingBatch {
	for i := len(l.pending) - 1; i >= 0; i-- {
		if l.pending[i].position == position {
			return &l.pending[i]
		}
	}
	return nil
}

// Release implements queue.Cursor.
func (l *ledger) Release(position uint64) error {
	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()

	err := l.Cursor.Release(position)
	l.countReleased()
	return err
}

// skip advances the checkpoint to position and returns the number of items skipped. Batches in
// flight may still be delivered.
func (l *ledger) skip(position uint64) (items uint64, err error) {
	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()
	l.mu.Lock()
	before := l.done
	for i := range l.pending {
		if l.pending[i].position <= position {
			l.pending[i].counts = pipeline.ItemCounts{}
		}
	}
	l.mu.Unlock()
	err = l.Cursor.Release(position)
	l.countReleased()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done - before, err
}

// countReleased counts the batches that the checkpoint has passed. releaseMu must be held.
func (l *ledger) countReleased() {
	checkpoint := l.checkpoint()
	l.mu.Lock()
	n := 0
	for ; n < len(l.pending) && l.pending[n].position <= checkpoint.Released; n++ {
		l.count(l.pending[n].total, l.pending[n].counts)
	}
	l.count(checkpoint.ReleasedTotal, pipeline.ItemCounts{})
	var last time.Time
	if n > 0 {
		last = l.pending[n-1].at
	}

	l.pending = append(l.pending[:0], l.pending[n:]...)
	l.mu.Unlock()
	if n > 0 && l.onRelease != nil {
		l.onRelease(last)
	}
}

// count advances done to total. Items that f does not cover are missing. mu must be held.
func (l *ledger) count(total uint64, f pipeline.ItemCounts) {
	if total <= l.done {
		return
	}

	items := total - l.done
	if f.Items() > items { // inconsistent counts
		f = pipeline.ItemCounts{}
	}
	l.counts.Add(f)
	l.missing += items - f.Items()
	l.done = total
}

// doneItems returns the number of items that the checkpoint has passed.
func (l *ledger) doneItems() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done
}

// fillStatus sets the counters of d. rejected is the exporter's total of rejected items, which
// cannot be attributed to batches; it never makes the delivered count decrease.
func (l *ledger) fillStatus(d *ingestionv1.Destination, rejected uint64) {
	checkpoint := l.checkpoint()
	l.mu.Lock()
	defer l.mu.Unlock()

	l.delivered = max(l.delivered, l.counts.Routed-min(l.counts.Routed, rejected))
	d.Done, d.DoneBefore, d.Delivered = l.done, l.doneAtStart, l.delivered
	d.BacklogItems, d.BacklogBytes = checkpoint.ReleasedTotal+checkpoint.Weight-min(l.done, checkpoint.ReleasedTotal+checkpoint.Weight), uint64(checkpoint.Bytes)
	d.Filtered = l.counts.Filtered
	d.Aggregated = l.counts.Aggregated
	d.RoutedElsewhere = l.counts.RoutedElsewhere
	d.Copied = l.counts.Copied
	d.Dropped = l.counts.Dropped + l.missing + l.counts.Routed - l.delivered
}
