package assembly

import (
	"hash/maphash"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// Trace holds the spans received since a trace was opened. Once closed, it belongs to the flushing
// goroutine until Buffer.Release recycles it. Queries still read its spans, which must not change.
type trace struct {
	id id.Trace
	progress
	parts []part
	// Entries holds the deduplicated spans.
	entries    []entry
	duplicates uint64
	// Conflicting counts duplicates that contradict another copy.
	conflicting uint64
	// Follows is set if Randomness was derived from the decision on a linked trace.
	follows    bool
	randomness threshold.Randomness
	// Due is the closing time in Unix nanoseconds. EarlyReason is set if a limit forced it.
	due   int64
	early string
	// Inspected is set once the trace has been counted and checked for faults.
	seen bool
	// Quality is nil unless the trace is in the data quality sample.
	glance *glance
	// released marks the trace for removal from the waiting list.
	settled bool
	// table is an open-addressing table from span ID to entry index + 1, used for large traces.
	table []int32
	// Signs is set by inspection. State is guarded by Buffer.waitingMu.
	signs control.Signs
	state control.State
}

// Part is the share of a batch that belongs to one trace.
type part struct {
	batch *batch
	// Spans includes duplicates.
	spans uint64
}

// reset clears a trace and keeps its buffers.
func (t *trace) reset() {
	clear(t.parts)
	*t = trace{parts: t.parts[:0], entries: t.entries[:0], table: t.table[:0]}
}

// maxLinearScan is the number of entries above which a hash table is used.
const linear = 16

// add inserts a span of the latest part. It reports whether the span is new or the first finished
// copy.
func (t *trace) add(e entry) bool {
	t.rooted = t.rooted || e.parent.IsZero()
	t.failed = t.failed || e.failed()
	t.linked = t.linked || e.links > 0
	there := t.find(&e)
	if there == nil {
		t.entries = append(t.entries, e)
		t.spans++
		t.bytes += int64(e.raw.Len)
		if len(t.entries) > linear {
			t.index()
		}
		return true
	}
	t.duplicates++
	t.conflicting += uint64(flag(t.contradicts(&e, there)))
	if !t.betters(&e, there) {
		return false
	}
	ended := there.end == 0 && e.end != 0
	t.bytes += int64(e.raw.Len) - int64(there.raw.Len)
	*there = e
	return ended
}

// Completeness classifies an inspected trace by its missing spans.
func (t *trace) completeness() samplingv1.Completeness {
	switch orphaned := len(t.signs.Orphans) > 0; {
	case t.rooted && orphaned:
		return samplingv1.Completeness_COMPLETENESS_NO_PARENT
	case t.rooted:
		return samplingv1.Completeness_COMPLETENESS_COMPLETE
	case orphaned:
		return samplingv1.Completeness_COMPLETENESS_NO_ROOT_NO_PARENT
	}
	return samplingv1.Completeness_COMPLETENESS_NO_ROOT
}

// StartSeconds returns the earliest span start in Unix seconds, at most the opening time.
func (t *trace) startSeconds() uint32 {
	first := uint64(t.opened)
	for i := range t.entries {
		if at := t.entries[i].start; at != 0 {
			first = min(first, at)
		}
	}
	return uint32(min(first/uint64(time.Second), math.MaxUint32))
}

// find returns the entry of which e is a copy, or nil.
func (t *trace) find(e *entry) *entry {
	if len(t.entries) <= linear {
		for i := range t.entries {
			if t.same(&t.entries[i], e) {
				return &t.entries[i]
			}
		}
		return nil
	}
	for at := hashSpan(e.id) & uint32(len(t.table)-1); t.table[at] != 0; at = (at + 1) & uint32(len(t.table)-1) {
		if there := &t.entries[t.table[at]-1]; t.same(there, e) {
			return there
		}
	}
	return nil
}

// indexLast adds the last entry to the table, growing it if necessary.
func (t *trace) index() {
	from := len(t.entries) - 1
	if len(t.entries)*2 > len(t.table) {
		size := max(4*linear, 2*len(t.table))
		if cap(t.table) >= size {
			t.table = t.table[:size]
			clear(t.table)
		} else {
			t.table = make([]int32, size)
		}
		from = 0
	}
	for i := from; i < len(t.entries); i++ {
		at := hashSpan(t.entries[i].id) & uint32(len(t.table)-1)
		for t.table[at] != 0 {
			at = (at + 1) & uint32(len(t.table)-1)
		}
		t.table[at] = int32(i + 1)
	}
}

// seed is random per process, so that senders cannot choose colliding IDs.
var seed = maphash.MakeSeed()

func hashSpan(s id.Span) uint32 { return uint32(maphash.Bytes(seed, s[:])) }

func hashTrace(t *id.Trace) uint32 { return uint32(maphash.Bytes(seed, t[:])) }

// Load resets p to the spans of a closed trace.
func (t *trace) load(p *picture) {
	sources := p.sources[:0]
	for _, part := range t.parts {
		sources = append(sources, &part.batch.source)
	}
	p.lay(sources, t.entries)
}
