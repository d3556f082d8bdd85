// Package reservoir holds a bounded sample of the traces that sampling has dropped.
//
// A sampling policy that keeps only errors leaves diagnosis without the calls that still work. The reservoir supplies
// them. It lives in memory, and its traces are never stored, searched or forwarded.
//
// The traces that start in one window of event time form two strata, those with an error and the others. A stratum
// keeps the traces with the lowest hashes of their IDs (bottom-k sampling), so it does not depend on their order.
package reservoir

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

const (
	// maxAge is the time for which a stratum is held.
	maxAge = 30 * time.Minute
	// maxTraces is the size of a stratum.
	maxTraces = 64
	// minStrata is the number of full strata that fit into a reservoir. They cover ten minutes of one tenant.
	minStrata = 120
	// overheadBytes estimates the memory of a stratum or trace without its spans.
	overheadBytes = 192
	// One in failedShare traces of a thinned sample is reserved for those with an error.
	failedShare = 4
)

// Trace is a dropped trace.
type Trace struct {
	ID id.Trace
	// Spans may contain duplicates, and must not be modified.
	Spans  []model.Spans
	Failed bool
	// Weight is the number of dropped traces that it represents.
	Weight float64
}

func (t *Trace) hash() uint64 { return xxhash.Sum64(t.ID[:]) }

func (t *Trace) sizeBytes() (size int64) {
	for _, s := range t.Spans {
		size += overheadBytes + int64(len(s.Request))
	}
	return size
}

// Offer describes the spans of a trace that were dropped together.
type Offer struct {
	Key    model.TraceKey
	Start  time.Time
	Failed bool
	// Late is true if earlier spans of the trace were dropped.
	Late bool
	// Encode returns a copy of the spans. It is called only if they are held.
	Encode func() model.Spans
}

type stratumKey struct {
	tenant string
	// windowEnd is in Unix milliseconds.
	windowEnd int64
	failed    bool
}

type stratum struct {
	stratumKey
	created time.Time
	offered int
	// traces is sorted by hash. All offered traces with a hash below cutoff are in it.
	traces    []*heldTrace
	cutoff    uint64
	sizeBytes int64
}

type heldTrace struct {
	Trace
	start   time.Time
	stratum *stratum
}

// Reservoir is safe for concurrent use.
type Reservoir struct {
	maxBytes int64

	mu     sync.Mutex // guards the fields below
	strata map[stratumKey]*stratum
	// byAge lists the strata, oldest first.
	byAge     []*stratum
	traces    map[model.TraceKey]*heldTrace
	sizeBytes int64
}

// New returns a reservoir that uses about maxBytes at most.
func New(maxBytes int64) *Reservoir {
	return &Reservoir{maxBytes: maxBytes, strata: map[stratumKey]*stratum{}, traces: map[model.TraceKey]*heldTrace{}}
}

// Add counts a dropped trace, and holds it if it belongs to the sample.
func (r *Reservoir) Add(o Offer, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	t := r.traces[o.Key]
	if t == nil && !o.Late {
		t = r.admit(o, now)
	}

	if t != nil {
		before := t.sizeBytes()
		t.Spans = append(slices.Clip(t.Spans), o.Encode())

		r.resize(t.stratum, t.sizeBytes()-before)
		r.shrink(t.stratum)
	}

	for r.sizeBytes > r.maxBytes {
		r.evictOldest()
	}
}

// admit counts a new trace. It returns nil unless the trace belongs to the sample.
func (r *Reservoir) admit(o Offer, now time.Time) *heldTrace {
	start := o.Start.Truncate(time.Millisecond)
	key := stratumKey{tenant: o.Key.Tenant, windowEnd: eventtime.WindowEnd(uint64(start.UnixNano())), failed: o.Failed}

	s := r.strata[key]
	if s == nil {
		s = &stratum{stratumKey: key, created: now, cutoff: math.MaxUint64}
		r.strata[key] = s
		r.byAge = append(r.byAge, s)
		r.resize(s, overheadBytes)
	}

	s.offered++

	trace := Trace{ID: o.Key.ID, Failed: o.Failed}
	if trace.hash() >= s.cutoff {
		return nil
	}

	t := &heldTrace{Trace: trace, start: start, stratum: s}
	at, _ := slices.BinarySearchFunc(s.traces, t.hash(), func(held *heldTrace, hash uint64) int { return cmp.Compare(held.hash(), hash) })

	s.traces = slices.Insert(s.traces, at, t)
	r.traces[o.Key] = t

	return t
}

func (r *Reservoir) resize(s *stratum, bytes int64) {
	s.sizeBytes += bytes
	r.sizeBytes += bytes
}

// shrink removes the traces with the highest hashes until a stratum is within its limits.
func (r *Reservoir) shrink(s *stratum) {
	for len(s.traces) > maxTraces || len(s.traces) > 0 && s.sizeBytes > r.maxBytes/minStrata {
		last := len(s.traces) - 1
		t := s.traces[last]

		s.traces = slices.Delete(s.traces, last, last+1)
		s.cutoff = t.hash()

		r.resize(s, -t.sizeBytes())
		delete(r.traces, model.TraceKey{Tenant: s.tenant, ID: t.ID})
	}
}

func (r *Reservoir) evictOldest() {
	r.release(r.byAge[0])
	r.byAge[0] = nil
	r.byAge = r.byAge[1:]
}

func (r *Reservoir) release(s *stratum) {
	for _, t := range s.traces {
		delete(r.traces, model.TraceKey{Tenant: s.tenant, ID: t.ID})
	}

	delete(r.strata, s.stratumKey)
	r.sizeBytes -= s.sizeBytes
}

// Expire discards the traces that have been held for 30 minutes.
func (r *Reservoir) Expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for len(r.byAge) > 0 && now.Sub(r.byAge[0].created) > maxAge {
		r.evictOldest()
	}
}

// Forget discards the traces of a tenant.
func (r *Reservoir) Forget(tenant string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	var remaining []*stratum

	for _, s := range r.byAge {
		if s.tenant == tenant {
			r.release(s)
		} else {
			remaining = append(remaining, s)
		}
	}

	r.byAge = remaining
}

// SizeBytes estimates the memory in use.
func (r *Reservoir) SizeBytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()

	return r.sizeBytes
}

// Sample returns at most limit traces that start after start and not after end, in Unix milliseconds.
func (r *Reservoir) Sample(tenant string, start, end int64, limit int) []Trace {
	r.mu.Lock()
	defer r.mu.Unlock()

	var all []Trace

	for _, s := range r.byAge {
		if s.tenant != tenant || s.windowEnd <= start || s.windowEnd-eventtime.Step.Milliseconds() >= end {
			continue
		}

		for _, held := range s.traces {
			if at := held.start.UnixMilli(); at > start && at <= end {
				t := held.Trace
				t.Weight = float64(s.offered) / float64(len(s.traces))
				all = append(all, t)
			}
		}
	}
	return Thin(all, limit)
}

// Thin returns at most limit of some traces, whose weights have the same sum with and without errors. The result does not
// depend on the order of the traces.
func Thin(traces []Trace, limit int) []Trace {
	var failed, others []Trace

	for _, t := range traces {
		if t.Failed {
			failed = append(failed, t)
		} else {
			others = append(others, t)
		}
	}

	failed = lowest(failed, max(limit/failedShare, limit-len(others)))
	return append(failed, lowest(others, limit-len(failed))...)
}

// lowest returns the n traces with the lowest hashes, and scales their weights to the sum of all.
func lowest(traces []Trace, n int) []Trace {
	slices.SortFunc(traces, func(a, b Trace) int { return cmp.Compare(a.hash(), b.hash()) })

	kept := slices.Clip(traces[:min(n, len(traces))])
	factor := totalWeight(traces) / totalWeight(kept)

	for i := range kept {
		kept[i].Weight *= factor
	}
	return kept
}

func totalWeight(traces []Trace) (sum float64) {
	for _, t := range traces {
		sum += t.Weight
	}
	return sum
}
