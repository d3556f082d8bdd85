package monitor

import (
	"cmp"
	"math/bits"
	"slices"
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
	pending uint64 // not read yet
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

// Add marks a window as pending and reports whether that added a block.
func (w *activeWindows) Add(at int64) (added bool) {
	start := at - at%blockLength
	i, found := slices.BinarySearchFunc(*w, start, func(b activityBlock, start int64) int { return cmp.Compare(b.Start, start) })
	if !found {
		*w = slices.Insert(*w, i, activityBlock{Start: start})
	}

	b, bit := &(*w)[i], uint64(1)<<((at-start)/step)
	b.Data |= bit
	b.pending |= bit
	*w = (*w)[max(0, len(*w)-maxBlocks):]
	return !found
}

// Reread marks all windows from a time on as pending.
func (w activeWindows) Reread(from int64) {
	for i, b := range w {
		w[i].pending |= ^b.upTo(from - step)
	}
}

// windowRange is an interval [From, To] of windows.
type windowRange struct{ From, To int64 }

// Take returns the range from the first pending window to until or the end of its block, and clears
// its marks. It returns false if no window up to until is pending.
func (w activeWindows) Take(until int64) (windowRange, bool) {
	for i, b := range w {
		if pending := b.pending & b.upTo(until); pending != 0 {
			w[i].pending &^= pending
			return windowRange{From: b.first(pending), To: min(until, b.Start+blockLength-step)}, true
		}
	}
	return windowRange{}, false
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

// Trim removes the leading blocks that end before the given time and are not pending.
func (w *activeWindows) Trim(before int64) {
	for len(*w) > 0 && (*w)[0].Start+blockLength <= before && (*w)[0].pending == 0 {
		*w = (*w)[1:]
	}
}
