package monitor

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// blockLength is the time covered by one block, 5 min 20 s.
	blockLength = 64 * step
	// maxBlocks covers 60 days. Beyond it, the oldest block is dropped.
	maxBlocks = 1 << 14
)

// activityBlock describes 64 consecutive windows, one per bit.
type activityBlock struct {
	Start   int64
	Data    uint64
	changed uint64
}

func (b activityBlock) first(mask uint64) int64 {
	return b.Start + int64(bits.TrailingZeros64(mask))*step
}

// upTo returns the bits of the windows up to at.
func (b activityBlock) upTo(at int64) uint64 {
	if at < b.Start {
		return 0
	}
	return 1<<((at-b.Start)/step+1) - 1
}

// activeWindows is a set of blocks, oldest first. The zero value is empty.
//
// Times are window ends in Unix nanoseconds.
type activeWindows []activityBlock

// Add marks a window as changed and reports whether that added a block.
func (w *activeWindows) Add(at int64) (added bool) {
	start := at - at%blockLength
	i, found := slices.BinarySearchFunc(*w, start, func(b activityBlock, start int64) int { return cmp.Compare(b.Start, start) })
	if !found {
		*w = slices.Insert(*w, i, activityBlock{Start: start})
	}

	b, bit := &(*w)[i], uint64(1)<<((at-start)/step)
	b.Data, b.changed = b.Data|bit, b.changed|bit
	*w = (*w)[max(0, len(*w)-maxBlocks):]
	return !found
}

// Invalidate marks all windows of all blocks as changed.
func (w activeWindows) Invalidate() {
	for i := range w {
		w[i].changed = ^uint64(0)
	}
}

// activityRange is an interval [From, To] of windows.
type activityRange struct {
	From, To int64
	block    activityBlock
}

// Changed reports whether a window of the range was marked as changed.
func (r activityRange) Changed(at int64) bool {
	return r.block.changed>>((at-r.block.Start)/step)&1 != 0
}

// Take returns the range from the first changed window up to until, and clears its marks. A change
// can affect later values, so a recent range extends beyond its block. It returns false if
// nothing has changed.
func (w activeWindows) Take(until int64) (activityRange, bool) {
	for i, b := range w {
		if changed := b.changed & b.upTo(until); changed != 0 {
			w[i].changed &^= changed
			r := activityRange{From: b.first(changed), To: min(until, b.Start+blockLength-step), block: b}
			if until-r.From <= int64(eventtime.MaxLateness) {
				r.To = until
			}
			return r, true
		}
	}
	return activityRange{}, false
}

// FirstAfter returns the first window with data after the given time.
func (w activeWindows) FirstAfter(at int64) (int64, bool) {
	for _, b := range w {
		if data := b.Data &^ b.upTo(at); data != 0 {
			return b.first(data), true
		}
	}
	return 0, false
}

// Trim removes the leading blocks that end before the given time and have not changed.
func (w *activeWindows) Trim(before int64) {
	for len(*w) > 0 && (*w)[0].Start+blockLength <= before && (*w)[0].changed == 0 {
		*w = (*w)[1:]
	}
}
