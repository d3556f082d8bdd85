package livetraces

import (
	"iter"

	"github.com/triflow/triflow/pkg/id"
)

// traceIndex maps traces to slots. It is a pointer-free hash table with linear probing and
// backward-shift deletion (Knuth, "The Art of Computer Programming", vol. 3, 6.4, algorithm R). A
// slot is read only when its hash matches. The zero value is ready to use.
type traceIndex struct {
	table []indexEntry // length is zero or a power of two
	count int
}

// indexEntry holds a trace's hash and its slot number plus one. Slot 0 marks an empty entry.
type indexEntry struct{ hash, slot uint32 }

const minIndexSize = 64

// indexHash discards the bits that select the shard.
func indexHash(t *id.Trace) uint32 { return hashTrace(t) / shardCount }

func (x *traceIndex) find(s *slotTable, tenant string, t *id.Trace) (slot uint32, ok bool) {
	if x.count == 0 {
		return 0, false
	}

	h, mask := indexHash(t), uint32(len(x.table)-1)
	for at := h & mask; x.table[at].slot != 0; at = (at + 1) & mask {
		if e := x.table[at]; e.hash == h && s.at(e.slot-1).id == *t && s.tenant(e.slot-1) == tenant {
			return e.slot - 1, true
		}
	}
	return 0, false
}

// add inserts a trace, which must not be present.
func (x *traceIndex) add(t *id.Trace, slot uint32) {
	if x.count++; 3*len(x.table) < 4*x.count {
		old := x.table
		x.table = make([]indexEntry, max(minIndexSize, 2*len(old)))
		for _, e := range old {
			if e.slot != 0 {
				x.put(e)
			}
		}
	}
	x.put(indexEntry{indexHash(t), slot + 1})
}

func (x *traceIndex) put(e indexEntry) {
	mask := uint32(len(x.table) - 1)
	at := e.hash & mask
	for x.table[at].slot != 0 {
		at = (at + 1) & mask
	}

	x.table[at] = e
}

// remove deletes a trace, which must be present.
func (x *traceIndex) remove(t *id.Trace, slot uint32) {
	x.count--
	mask := uint32(len(x.table) - 1)
	hole := indexHash(t) & mask
	for x.table[hole].slot != slot+1 {
		hole = (hole + 1) & mask
	}

	for at := (hole + 1) & mask; x.table[at].slot != 0; at = (at + 1) & mask {
		if home := x.table[at].hash & mask; (at-home)&mask >= (at-hole)&mask {
			x.table[hole], hole = x.table[at], at
		}
	}

	x.table[hole] = indexEntry{}
}

// all yields the occupied slots. The index must not change during iteration.
func (x *traceIndex) all() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for _, e := range x.table {
			if e.slot != 0 && !yield(e.slot-1) {
				return
			}
		}
	}
}
