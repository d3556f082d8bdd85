package tenant

import (
	"maps"
	"sync"
)

// Map holds one value per tenant. Its size is bounded by the limit on tenants that ingestion
// enforces, provided that queries use Peek. It is safe for concurrent use; the values are not
// synchronized.
type Map[T any] struct {
	newValue func() T

	mu     sync.Mutex // guards values
	values map[string]T
}

// NewMap returns an empty Map that creates values with newValue.
func NewMap[T any](newValue func() T) *Map[T] {
	return &Map[T]{newValue: newValue, values: make(map[string]T)}
}

// Get returns the value of a tenant, adding it if necessary.
func (m *Map[T]) Get(id string) T {
	m.mu.Lock()
	defer m.mu.Unlock()

	v, ok := m.values[id]
	if !ok {
		v = m.newValue()
		m.values[id] = v
	}
	return v
}

// Peek returns the value of a tenant. For an unknown tenant it returns a new value without adding
// it.
func (m *Map[T]) Peek(id string) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, ok := m.values[id]; ok {
		return v
	}
	return m.newValue()
}

// Delete removes the value of a tenant.
func (m *Map[T]) Delete(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.values, id)
}

// All returns a shallow copy of the map.
func (m *Map[T]) All() map[string]T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.values)
}
