// Package membudget divides the memory of a process among its caches and buffers, and reports how much
// each of them holds.
//
// A share is a limit that its holder enforces: a cache evicts entries, and a buffer makes its writers
// wait. Other holders have no share, because their size follows from the number of series or services.
package membudget

import (
	"maps"
	"math"
	"slices"
	"sync"
)

// Holder names a cache, buffer or index. It is the value of a metric label.
type Holder string

// The holders.
const (
	// Evidence is the cache of the series and traces that diagnosis has read.
	Evidence Holder = "evidence_cache"
)

// share is the part of the memory limit that a holder may use.
type share struct {
	percent int64
	// minBytes keeps the holder working. More than maxBytes does not make it faster.
	minBytes, maxBytes int64
}

func shareOf(h Holder) (s share, ok bool) {
	if h == Evidence {
		return share{percent: 6, minBytes: 4 << 20, maxBytes: 128 << 20}, true
	}

	return share{}, false
}

// Budget is safe for concurrent use. A nil Budget has no limit and tracks nothing.
type Budget struct {
	limitBytes int64

	mu     sync.Mutex // guards the fields below
	gauges map[int]gauge
	nextID int
}

type gauge struct {
	holder    Holder
	usedBytes func() int64
}

// New returns the budget of a process with the given memory limit, or without a limit if it is 0.
func New(limitBytes int64) *Budget {
	return &Budget{limitBytes: limitBytes, gauges: map[int]gauge{}}
}

// Share returns the number of bytes that h may use, or math.MaxInt64 if it has no share.
func (b *Budget) Share(h Holder) int64 {
	s, ok := shareOf(h)
	if !ok {
		return math.MaxInt64
	}

	if b == nil || b.limitBytes == 0 {
		return s.maxBytes
	}

	return min(max(b.limitBytes/100*s.percent, s.minBytes), s.maxBytes)
}

// Track adds the result of usedBytes to the usage of h until untrack is called. usedBytes must be cheap
// and safe for concurrent use. It is not called after untrack has returned.
func (b *Budget) Track(h Holder, usedBytes func() int64) (untrack func()) {
	if b == nil {
		return func() {}
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	id := b.nextID
	b.nextID++
	b.gauges[id] = gauge{holder: h, usedBytes: usedBytes}

	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()

		delete(b.gauges, id)
	}
}

// Usage is the memory of one holder.
type Usage struct {
	Holder Holder
	// UsedBytes is an estimate. ShareBytes is the result of Share.
	UsedBytes, ShareBytes int64
}

// Usage returns the usage of the tracked holders, sorted by name.
func (b *Budget) Usage() []Usage {
	if b == nil {
		return nil
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	used := map[Holder]int64{}
	for _, g := range b.gauges {
		used[g.holder] += g.usedBytes()
	}

	var all []Usage
	for _, h := range slices.Sorted(maps.Keys(used)) {
		all = append(all, Usage{Holder: h, UsedBytes: used[h], ShareBytes: b.Share(h)})
	}

	return all
}
