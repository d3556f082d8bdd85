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

// trace is what has come of a trace since it was opened. Traces are used again.
type trace struct {
	id id.Trace
	progress
	parts []part
	// entries without duplicates.
	entries    []entry
	duplicates uint64
	// conflicting are the duplicates that contradict what was there.
	conflicting uint64
	// follows tells that its randomness is not that of its id, so that it has one verdict with the trace that it is linked to.
	follows    bool
	randomness threshold.Randomness
	// due is when it had to be decided, in Unix ns, and early says why that was before its time; set once it is closed.
	due   int64
	early string
	// seen tells that the settler has counted it as a whole.
	seen bool
	// glance is nil for one that is not in the sample.
	glance *glance
	// settled tells that it is to go off the waiting list.
	settled bool
	// table finds entries by id when there are many: index + 1, by hash, open addressing.
	table []int32
	// signs of faulty control flow, and how far the control flow is; set once it is closed, the latter under waitingMu.
	signs control.Signs
	state control.State
}

// part is a batch that a trace has spans of.
type part struct {
	batch *batch
	// spans of the trace in the batch, duplicates included.
	spans uint64
}

// reset empties a trace and keeps its memory.
func (t *trace) reset() {
	clear(t.parts)
	*t = trace{parts: t.parts[:0], entries: t.entries[:0], table: t.table[:0]}
}

// linear is how many entries are searched one by one; beyond, a table is kept.
const linear = 16

// add takes a span of the latest part in. It tells whether the span has an end that no copy before it had.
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

// completeness tells what is missing of a trace that was looked at.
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

// startSeconds is the earliest start, in Unix seconds; when the trace came, if no span says one.
func (t *trace) startSeconds() uint32 {
	first := uint64(t.opened)
	for i := range t.entries {
		if at := t.entries[i].start; at != 0 {
			first = min(first, at)
		}
	}
	return uint32(min(first/uint64(time.Second), math.MaxUint32))
}

// find gives the entry that e is a copy of, nil without one.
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

// index brings the table up to the latest entry.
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

// seed makes hashes differ from process to process, as those of maps do, so that nobody can choose ids that collide.
var seed = maphash.MakeSeed()

func hashSpan(s id.Span) uint32 { return uint32(maphash.Bytes(seed, s[:])) }

// hashTrace spreads traces over shards and tables.
func hashTrace(t *id.Trace) uint32 { return uint32(maphash.Bytes(seed, t[:])) }
