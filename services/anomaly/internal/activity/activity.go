// Package activity records which event-time windows have data and which of them changed since they
// were last read. Times are window ends in Unix nanoseconds.
package activity

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	step = int64(eventtime.Step)
	// blockLength is the time covered by one block, 5 min 20 s.
	blockLength = 64 * step
	// maxBlocks covers 60 days. Beyond it, the oldest block is dropped.
	maxBlocks = 1 << 14
)

// Block describes 64 consecutive windows, one per bit.
type Block struct {
	Start   int64
	Data    uint64
	changed uint64
}

func (b Block) first(mask uint64) int64 { return b.Start + int64(bits.TrailingZeros64(mask))*step }

// upTo returns the bits of the windows up to at.
func (b Block) upTo(at int64) uint64 {
	if at < b.Start {
		return 0
	}
	return 1<<((at-b.Start)/step+1) - 1
}

// Windows is a set of blocks, oldest first. The zero value is empty.
type Windows []Block

// Add marks a window as changed and reports whether that added a block.
func (w *Windows) Add(at int64) (added bool) {
	start := at - at%blockLength
	i, found := slices.BinarySearchFunc(*w, start, func(b Block, start int64) int { return cmp.Compare(b.Start, start) })
	if !found {
		*w = slices.Insert(*w, i, Block{Start: start})
	}
	b, bit := &(*w)[i], uint64(1)<<((at-start)/step)
	b.Data, b.changed = b.Data|bit, b.changed|bit
	*w = (*w)[max(0, len(*w)-maxBlocks):]
	return !found
}

// Invalidate marks all windows of all blocks as changed.
func (w Windows) Invalidate() {
	for i := range w {
		w[i].changed = ^uint64(0)
	}
}

// Range is an interval [From, To] of windows.
type Range struct {
	From, To int64
	block    Block
}

// Changed reports whether a window of the range was marked as changed.
func (r Range) Changed(at int64) bool { return r.block.changed>>((at-r.block.Start)/step)&1 != 0 }

// Take returns the range from the first changed window up to until, and clears its marks. A change
// can affect later values, so a recent range extends beyond its block. It returns false if
// nothing has changed.
func (w Windows) Take(until int64) (Range, bool) {
	for i, b := range w {
		if changed := b.changed & b.upTo(until); changed != 0 {
			w[i].changed &^= changed
			r := Range{From: b.first(changed), To: min(until, b.Start+blockLength-step), block: b}
			if until-r.From <= int64(eventtime.MaxLateness) {
				r.To = until
			}
			return r, true
		}
	}
	return Range{}, false
}

// FirstAfter returns the first window with data after the given time.
func (w Windows) FirstAfter(at int64) (int64, bool) {
	for _, b := range w {
		if data := b.Data &^ b.upTo(at); data != 0 {
			return b.first(data), true
		}
	}
	return 0, false
}

// Trim removes the leading blocks that end before the given time and have not changed.
func (w *Windows) Trim(before int64) {
	for len(*w) > 0 && (*w)[0].Start+blockLength <= before && (*w)[0].changed == 0 {
		*w = (*w)[1:]
	}
}
