// Package seqmap provides a map for keys that are usually looked up in insertion order, such as the
// streams of periodic metric exports. Such a lookup reads the next element of an array and avoids
// the cache misses of a large hash table. Other lookups use a built-in map.
package seqmap

import "slices"

// Map maps IDs to pointers. The zero value is empty. It is not safe for concurrent use, even by
// readers.
type Map[V any] struct {
	entries []entry[V]     // in insertion order
	index   map[uint64]int // into entries
	next    int            // index after that of the last successful lookup
}

type entry[V any] struct {
	id    uint64
	value *V
}

// Len returns the number of entries.
func (m *Map[V]) Len() int { return len(m.entries) }

// Get returns the value of id, or nil.
func (m *Map[V]) Get(id uint64) *V {
	i := m.next
	if i >= len(m.entries) || m.entries[i].id != id {
		var ok bool
		if i, ok = m.index[id]; !ok {
			return nil
		}
	}

	m.next = i + 1
	return m.entries[i].value
}

// Add inserts an ID, which must not be present.
func (m *Map[V]) Add(id uint64, value *V) {
	if m.index == nil {
		m.index = map[uint64]int{}
	}

	m.index[id] = len(m.entries)
	m.entries = append(m.entries, entry[V]{id, value})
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
	kept := 0
	for i, e := range m.entries {
		if del(e.value) {
			delete(m.index, e.id)
			continue
		}
		if kept < i {
			m.entries[kept], m.index[e.id] = e, kept
		}
		kept++
	}

	m.entries = slices.Delete(m.entries, kept, len(m.entries))
}
