package sequence

import (
	"math"
	"slices"
	"time"
)

// Limits configures gap detection. All values except MaxInitialGap must be positive.
type Limits struct {
	// Batches is the number of later batches after which a hole is lost.
	Batches uint64
	// Wait is the time after which a hole is lost, even in an idle stream.
	Wait time.Duration
	// MaxJump is the largest plausible range that a batch skips or covers.
	MaxJump uint64
	// MaxInitialGap is the largest range before a stream's first batch that counts as missing. A
	// Set treats it as 0 within Wait of its own first batch.
	MaxInitialGap uint64
	// Holes is the maximum number of holes per stream.
	Holes int
}

// DefaultLimits suits an SDK that sends batches of 512 spans and retries for one minute.
func DefaultLimits() Limits {
	return Limits{Batches: 64, Wait: time.Minute, MaxJump: 1 << 32, MaxInitialGap: 512, Holes: 32}
}

// Findings summarizes one or more batches.
type Findings struct {
	// Received counts new numbers. Recovered is the subset previously reported as lost.
	Received, Recovered uint64
	// Gap counts numbers newly declared lost.
	Gap uint64
	// Duplicate counts repeated numbers, and Old those below the tracked range.
	Duplicate, Old uint64
	// Reordered counts batches that filled a hole, and Implausible those that were ignored.
	Reordered, Implausible uint64
	// Resyncs counts confirmed jumps.
	Resyncs uint64
}

// Add adds g to f. The sums saturate.
func (f *Findings) Add(g Findings) {
	f.Received = add(f.Received, g.Received)
	f.Recovered = add(f.Recovered, g.Recovered)
	f.Gap = add(f.Gap, g.Gap)
	f.Duplicate = add(f.Duplicate, g.Duplicate)
	f.Old = add(f.Old, g.Old)
	f.Reordered = add(f.Reordered, g.Reordered)
	f.Implausible = add(f.Implausible, g.Implausible)
	f.Resyncs = add(f.Resyncs, g.Resyncs)
}

// Missing returns the count of numbers lost and not recovered.
func (f Findings) Missing() uint64 { return f.Gap - min(f.Gap, f.Recovered) }

// Completeness returns received/(received+missing), or false if both are 0.
func (f Findings) Completeness() (float64, bool) {
	all := float64(f.Received) + float64(f.Missing())
	if all == 0 {
		return 0, false
	}
	return float64(f.Received) / all, true
}

// IsDuplicate reports whether a batch had duplicates and no new numbers.
func (f Findings) IsDuplicate() bool { return f.Received == 0 && f.Duplicate > 0 }

func add(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		return math.MaxUint64
	}
	return a + b
}

// hole is an inclusive range of skipped numbers.
type hole struct {
	first, last uint64
	at          int64  // creation time in Unix nanoseconds
	batch       uint64 // batch count at creation
}

// Tracker tracks one stream.
type Tracker struct {
	limits  Limits
	started bool
	floor   uint64 // numbers up to floor are untracked
	top     uint64 // highest number received
	holes   []hole // between floor and top, ascending
	lost    int    // holes[:lost] have been reported
	batches uint64 // plausible batches seen
	next    uint64 // number that would confirm a jump; 0 if none
}

// Observe records a batch of count numbers starting at first. A count of 0 only expires holes.
func (t *Tracker) Observe(now time.Time, first, count uint64) Findings {
	last := first + count - 1
	var f Findings
	switch {
	case count == 0:
	case first == 0 || last < first || count > t.limits.MaxJump:
		f.Implausible++
	case !t.started:
		t.begin(first)
		t.record(&f, now, first, last)
	case !t.isJump(first, last):
		t.record(&f, now, first, last)
	case first != t.next:
		t.next = last + 1
		f.Implausible++
	default:
		f.Gap += t.dropAll()
		f.Resyncs++
		t.floor, t.top = first-1, first-1
		t.record(&f, now, first, last)
	}

	f.Gap += t.expireHoles(now)
	return f
}

// Expire returns the gaps that have timed out.
func (t *Tracker) Expire(now time.Time) Findings { return Findings{Gap: t.expireHoles(now)} }

// begin initializes the tracker from the first batch.
func (t *Tracker) begin(first uint64) {
	t.started = true
	if first-1 > t.limits.MaxInitialGap {
		t.floor, t.top = first-1, first-1
	}
}

// isJump reports whether a batch is more than MaxJump from the tracked range.
func (t *Tracker) isJump(first, last uint64) bool {
	isFarAhead := first > t.top && first-t.top-1 > t.limits.MaxJump
	isFarBehind := last < t.floor && t.floor-last > t.limits.MaxJump
	return isFarAhead || isFarBehind
}

// record adds a plausible batch.
func (t *Tracker) record(f *Findings, now time.Time, first, last uint64) {
	t.batches++
	t.next = 0
	if first <= t.top {
		t.recordLate(f, first, min(last, t.top))
	}
	if last > t.top {
		if first > t.top+1 {
			t.holes = append(t.holes, hole{first: t.top + 1, last: first - 1, at: now.UnixNano(), batch: t.batches - 1})
		}

		f.Received += last - max(first-1, t.top)
		t.top = last
	}

	for len(t.holes) > t.limits.Holes {
		f.Gap += t.dropLowest()
	}
}

// recordLate adds numbers at or below top.
func (t *Tracker) recordLate(f *Findings, first, last uint64) {
	if first <= t.floor {
		f.Old += min(last, t.floor) - first + 1
		first = t.floor + 1
	}
	if first > last {
		return
	}

	filled, recovered := t.fill(first, last)
	f.Received += filled
	f.Recovered += recovered
	f.Duplicate += last - first + 1 - filled
	if filled > 0 {
		f.Reordered++
	}
}

// fill removes a range from the holes. The remainder of a hole keeps its age.
func (t *Tracker) fill(first, last uint64) (filled, recovered uint64) {
	at, _ := slices.BinarySearchFunc(t.holes, first, func(h hole, n uint64) int {
		if h.last < n {
			return -1
		}
		return 1
	})
	for at < len(t.holes) && t.holes[at].first <= last {
		h := t.holes[at]
		from, to := max(h.first, first), min(h.last, last)
		filled += to - from + 1
		wasLost := at < t.lost
		if wasLost {
			recovered += to - from + 1
		}

		before, after := h, h
		before.last, after.first = from-1, to+1
		parts := make([]hole, 0, 2)
		if h.first < from {
			parts = append(parts, before)
		}
		if to < h.last {
			parts = append(parts, after)
		}

		t.holes = slices.Replace(t.holes, at, at+1, parts...)
		if wasLost {
			t.lost += len(parts) - 1
		}

		at += len(parts)
	}
	return filled, recovered
}

// expireHoles marks overdue holes as lost and returns their total size.
func (t *Tracker) expireHoles(now time.Time) (gap uint64) {
	for t.lost < len(t.holes) {
		h := t.holes[t.lost]
		if t.batches-h.batch < t.limits.Batches && now.UnixNano()-h.at < int64(t.limits.Wait) {
			break
		}

		gap += h.last - h.first + 1
		t.lost++
	}
	return gap
}

// dropLowest removes the lowest hole and returns its size, unless it was already lost.
func (t *Tracker) dropLowest() (gap uint64) {
	h := t.holes[0]
	if t.lost > 0 {
		t.lost--
	} else {
		gap = h.last - h.first + 1
	}

	t.floor = h.last
	t.holes = slices.Delete(t.holes, 0, 1)
	return gap
}

// dropAll removes all holes and returns the count of newly lost numbers.
func (t *Tracker) dropAll() (gap uint64) {
	for len(t.holes) > 0 {
		gap += t.dropLowest()
	}
	return gap
}
