// Package seqmap provides a map for keys that are usually looked up in insertion order, such as the
// streams of periodic metric exports. Such a lookup reads the next element of an array and avoids
// the cache misses of a large hash table. Other lookups use an index of array positions, which takes
// 5 to 11 bytes per entry. A built-in map takes 20 to 40.
package seqmap

import (
	"hash/maphash"
	"math/bits"
	"slices"
)

// Map maps IDs to pointers. The zero value is empty. It is not safe for concurrent use, even by
// readers.
type Map[V any] struct {
	entries []entry[V] // in insertion order
	next    int        // position after the last successful lookup

	// index is a hash table with linear probing. A slot holds the position of an entry plus 1, or 0 if it
	// is free. Its length is a power of two, and at most three quarters of the slots are in use.
	index []uint32
	seed  maphash.Seed
}

type entry[V any] struct {
	id    uint64
	value *V
}

// Len returns the number of entries.
func (m *Map[V]) Len() int { return len(m.entries) }

// Get returns the value of id, or nil.
func (m *Map[V]) Get(id uint64) *V {
	if len(m.entries) == 0 {
		return nil
	}

	i := m.next
	if i >= len(m.entries) || m.entries[i].id != id {
		i = int(*m.slotOf(id)) - 1
	}
	if i < 0 {
		return nil
	}

	m.next = i + 1
	return m.entries[i].value
}

// Add inserts an ID, which must not be present.
func (m *Map[V]) Add(id uint64, value *V) {
	m.entries = append(m.entries, entry[V]{id, value})

	if len(m.index) < minSlots(len(m.entries)) {
		m.rebuildIndex()
		return
	}

	*m.slotOf(id) = uint32(len(m.entries))
}

// minSlots returns the number of slots that the index needs for n entries.
func minSlots(n int) int { return n + n/3 + 1 }

// slotOf returns the slot of an ID, or the free slot for it.
func (m *Map[V]) slotOf(id uint64) *uint32 {
	mask := uint64(len(m.index) - 1)

	for i := maphash.Comparable(m.seed, id); ; i++ {
		slot := &m.index[i&mask]
		if *slot == 0 || m.entries[*slot-1].id == id {
			return slot
		}
	}
}

func (m *Map[V]) rebuildIndex() {
	m.index = make([]uint32, 1<<bits.Len(uint(minSlots(len(m.entries)))))
	m.seed = maphash.MakeSeed()

	for i, e := range m.entries {
		*m.slotOf(e.id) = uint32(i + 1)
	}
}

// Values yields the values in insertion order.
func (m *Map[V]) Values(yield func(*V) bool) {
	for _, e := range m.entries {
		if !yield(e.value) {
			return
		}
	}
}

// DeleteFunc calls del once for each value and removes those for which it returns true. del must not
// use m.
func (m *Map[V]) DeleteFunc(del func(*V) bool) {
	before := len(m.entries)

	m.entries = slices.DeleteFunc(m.entries, func(e entry[V]) bool { return del(e.value) })
	if len(m.entries) < before {
		m.rebuildIndex()
	}
}
