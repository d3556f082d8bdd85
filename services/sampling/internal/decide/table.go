package decide

import (
	"slices"
	"sort"
	"time"

	"github.com/triflow/triflow/pkg/id"
)

// chunkSlots is the number of decisions per allocation.
const chunkSlots = 1 << 14

// prefetchBatch is the number of traces whose index cells are prefetched together.
const prefetchBatch = 64

// table stores decisions in commit order. Slots are immutable, so a snapshot only records the
// table's bounds, and pointer-free, so the garbage collector does not scan them.
type table struct {
	index        index
	causes       causePool
	chunks       []chunk
	prefetchSink cell   // keeps the compiler from removing prefetch loads
	first        uint64 // number of the oldest decision, which is in chunks[0]
	next         uint64 // number of the next decision
}

// chunk holds chunkSlots consecutive decisions.
type chunk struct {
	slots *[chunkSlots]slot
	runs  []run
}

type slot struct {
	trace id.Trace
	cause uint32
}

// run marks the first of consecutive slots that share a timestamp.
type run struct {
	timestamp
	from uint32
}

// timestamp is the time at which a command was proposed.
type timestamp struct {
	// nanos is the leader's Unix time.
	nanos int64
	// age is the logical time in nanoseconds; see State.advance.
	age int64
}

func newTable(seed uint64) *table { return &table{index: index{seed: seed}, causes: newCausePool()} }

func (t *table) len() int { return int(t.next - t.first) }

// at returns the chunk and offset of a decision.
func (t *table) at(number uint64) (*chunk, uint32) {
	return &t.chunks[number/chunkSlots-t.first/chunkSlots], uint32(number % chunkSlots)
}

func (t *table) slot(number uint64) *slot {
	c, offset := t.at(number)
	return &c.slots[offset]
}

func (t *table) timeOf(number uint64) timestamp {
	c, offset := t.at(number)
	return c.runs[c.runOf(offset)].timestamp
}

// runOf returns the index of the run that contains an offset.
func (c *chunk) runOf(offset uint32) int {
	return sort.Search(len(c.runs), func(i int) bool { return c.runs[i].from > offset }) - 1
}

// span returns the slots from number to the end of its run.
func (t *table) span(number uint64) (slots []slot, decidedAt timestamp) {
	c, offset := t.at(number)
	i, end := c.runOf(offset), uint64(chunkSlots)
	if i+1 < len(c.runs) {
		end = uint64(c.runs[i+1].from)
	}

	end = min(end, uint64(offset)+t.next-number)
	return c.slots[offset:end], c.runs[i].timestamp
}

// number expands a 32-bit reference. The table never holds more than 2^32 decisions.
func (t *table) number(ref uint32) uint64 { return t.first + uint64(ref-uint32(t.first)) }

// position is a trace's index cell or insertion point. It is valid until the table changes.
type position struct {
	shard *shard
	cell  int
	hash  uint32
	found bool
	// number identifies the trace's latest decision if found is true.
	number uint64
}

func (t *table) find(tenant string, trace *id.Trace) position {
	p := position{}
	p.shard, p.hash = t.index.locate(trace)
	cells := p.shard.cells
	for p.cell = p.shard.seek(p.hash); p.cell < len(cells) && cells[p.cell].hash() == p.hash; p.cell++ {
		p.number = t.number(cells[p.cell].ref())
		if s := t.slot(p.number); s.trace == *trace && t.causes.list[s.cause].Tenant == tenant {
			p.found = true
			break
		}
	}
	return p
}

// add appends a decision and points the index at it, superseding any earlier one.
func (t *table) add(p position, trace *id.Trace, now timestamp, cause uint32) {
	if c := makeCell(p.hash, uint32(t.next)); p.found {
		p.shard.cells[p.cell] = c
	} else {
		p.shard.insert(p.cell, c)
	}
	t.append(trace, now, cause)
}

func (t *table) append(trace *id.Trace, now timestamp, cause uint32) {
	if t.next%chunkSlots == 0 {
		t.chunks = append(t.chunks, chunk{slots: new([chunkSlots]slot)})
	}

	c, offset := t.at(t.next)
	if n := len(c.runs); n == 0 || c.runs[n-1].timestamp != now {
		c.runs = append(c.runs, run{now, offset})
	}

	c.slots[offset] = slot{*trace, cause}
	t.next++
}

// prefetch loads the index cells needed to insert the traces and evict as many decisions. The loads
// are independent, so the CPU overlaps their cache misses.
func (t *table) prefetch(traces []byte) {
	for i := 0; i < len(traces); i += TraceBytes {
		t.prefetchSink += t.index.touch((*id.Trace)(traces[i:]))
	}

	for number := t.first; number < min(t.next, t.first+uint64(len(traces)/TraceBytes)); number++ {
		t.prefetchSink += t.index.touch(&t.slot(number).trace)
	}
}

// evict removes the oldest decision. The trace stays indexed if it has a newer one.
func (t *table) evict() {
	s := t.slot(t.first)
	if p := t.find(t.causes.list[s.cause].Tenant, &s.trace); p.number == t.first {
		p.shard.remove(p.cell)
	}
	t.causes.release(s.cause)
	if t.first++; t.first%chunkSlots == 0 {
		t.chunks[0] = chunk{}
		t.chunks = t.chunks[1:]
	}
}

func (t *table) decision(number uint64) Decision {
	s := t.slot(number)
	return Decision{Trace: s.trace, Time: time.Unix(0, t.timeOf(number).nanos).UTC(), Cause: t.causes.list[s.cause]}
}

// view returns a read-only copy, without the index, that remains valid while t changes.
func (t *table) view() *table {
	return &table{causes: causePool{list: slices.Clone(t.causes.list)}, chunks: slices.Clone(t.chunks), first: t.first, next: t.next}
}

// sizeBytes returns the memory allocated for slots and index.
func (t *table) sizeBytes() int {
	const slotBytes, runBytes = 20, 24
	total := t.index.sizeBytes()
	for _, c := range t.chunks {
		total += chunkSlots*slotBytes + runBytes*cap(c.runs)
	}
	return total
}
