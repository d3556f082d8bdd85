// Package membudget divides the memory of a process among its caches and buffers, and reports how much
// each of them holds.
//
// A share is a limit that its holder enforces: a cache evicts entries, and a buffer makes its writers
// wait. Other holders have no share, because their size follows from the number of series or services.
package membudget

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Holder names a cache, buffer or index. It is the value of a metric label.
type Holder string

// The holders that have a share.
const (
	// PendingSpans are the spans that wait for a sampling decision.
	PendingSpans Holder = "pending_spans"
	// Queries is the memory that the queries of users have reserved. See Budget.RunQuery.
	Queries Holder = "queries"
	// Requests are the OTLP requests that ingestion has not yet written to its WAL.
	Requests Holder = "requests"
	// StorageCache is the Pebble block cache of the trace and metric stores, including their memtables. The
	// last 15 minutes of 1,000 services need about 180 MiB, and take three times as long to read with 32 MiB.
	StorageCache Holder = "storage_cache"
	// WALCache holds the newest records of the ingestion WALs.
	WALCache Holder = "wal_cache"
)

// The holders whose size follows from the telemetry.
const (
	ActiveSeries      Holder = "active_series"
	Detectors         Holder = "detectors"
	DroppedTraces     Holder = "dropped_traces"
	JournalIndex      Holder = "journal_index"
	LogFingerprints   Holder = "log_fingerprints"
	LogStores         Holder = "log_stores"
	SamplingDecisions Holder = "sampling_decisions"
	TraceIndex        Holder = "trace_index"
)

// share is the part of the memory limit that a holder may use.
type share struct {
	percent int64
	// minBytes keeps the holder working. More than maxBytes does not make it faster.
	minBytes, maxBytes int64
	// dedicatedMaxBytes replaces maxBytes in a process that runs one service.
	dedicatedMaxBytes int64
}

func shareOf(h Holder) (s share, ok bool) {
	const mib = 1 << 20

	s, ok = map[Holder]share{
		PendingSpans: {percent: 25, minBytes: 8 * mib, maxBytes: 256 * mib, dedicatedMaxBytes: 256 * mib},
		Queries:      {percent: 25, minBytes: 8 * mib, maxBytes: 2048 * mib, dedicatedMaxBytes: 2048 * mib},
		Requests:     {percent: 15, minBytes: 8 * mib, maxBytes: 256 * mib, dedicatedMaxBytes: 256 * mib},
		StorageCache: {percent: 4, minBytes: 8 * mib, maxBytes: 256 * mib, dedicatedMaxBytes: 256 * mib},
		WALCache:     {percent: 5, minBytes: 3 * mib, maxBytes: 48 * mib, dedicatedMaxBytes: 96 * mib},
	}[h]
	return s, ok
}

// Budget is safe for concurrent use. A nil Budget has no limit and tracks nothing.
type Budget struct {
	limitBytes int64
	dedicated  bool // the process runs one service
	pressure   atomic.Int32
	shared     sync.Map // by Holder
	// lastPressure is when the pressure was last above Normal, or nil.
	lastPressure atomic.Pointer[time.Time]
	queries      queryPool

	mu         sync.Mutex // guards the fields below
	gauges     map[int]gauge
	interrupts map[int]context.CancelCauseFunc
	nextID     int
	overrides  map[Holder]int64
}

type gauge struct {
	holder    Holder
	usedBytes func() int64
}

// New returns the budget of a process with the given memory limit, or without a limit if it is 0.
func New(limitBytes int64) *Budget {
	return &Budget{
		limitBytes: limitBytes,
		queries:    queryPool{tenants: map[string]queryUsage{}, availableBytes: math.MaxInt64, changed: make(chan struct{})},
		gauges:     map[int]gauge{}, interrupts: map[int]context.CancelCauseFunc{}, overrides: map[Holder]int64{},
	}
}

// NewDedicated is like New for a process that runs one service. It has fewer holders, so their shares
// are twice as large.
func NewDedicated(limitBytes int64) *Budget {
	b := New(limitBytes)
	b.dedicated = true
	return b
}

// LimitBytes returns the memory limit, or 0 if there is none.
func (b *Budget) LimitBytes() int64 {
	if b == nil {
		return 0
	}
	return b.limitBytes
}

// Share returns the number of bytes that h may use, or math.MaxInt64 if it has no share.
func (b *Budget) Share(h Holder) int64 {
	s, ok := shareOf(h)
	if !ok {
		return math.MaxInt64
	}

	if b != nil && b.dedicated {
		s.percent *= 2
		s.maxBytes = s.dedicatedMaxBytes
	}

	if b.LimitBytes() == 0 {
		return s.maxBytes
	}

	return min(max(b.limitBytes/100*s.percent, s.minBytes), s.maxBytes)
}

// Override records that a setting replaces the share of h, so that Usage reports the limit in effect.
func (b *Budget) Override(h Holder, limitBytes int64) {
	if b == nil {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	b.overrides[h] = limitBytes
}

// Shared returns the one instance of h that all components of the process use. The first call creates
// it. b must not be nil, and T must be the same in all calls for h.
func Shared[T any](b *Budget, h Holder, create func() T) T {
	get, _ := b.shared.LoadOrStore(h, sync.OnceValue(create))
	return get.(func() T)()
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
	// UsedBytes is an estimate. ShareBytes is the result of Share, unless it is overridden.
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
		all = append(all, Usage{Holder: h, UsedBytes: used[h], ShareBytes: cmp.Or(b.overrides[h], b.Share(h))})
	}

	return all
}
