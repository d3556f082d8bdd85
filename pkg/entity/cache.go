package entity

import (
	"sync"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	maxCacheBytes = 16 << 20
	// entryOverhead approximates the size of a cache entry without its strings.
	entryOverhead = 256
)

// Resolved is a Resource with its service ID. It is shared and must not be modified.
type Resolved struct {
	Resource
	ServiceID string
}

// Cache memoizes FromOTLP by the encoded resource, which senders repeat in every request. It is
// emptied when it reaches 16 MiB. The zero value is ready to use and safe for concurrent use.
type Cache struct {
	mu        sync.RWMutex // guards the fields below
	entries   map[string]*Resolved
	sizeBytes int
}

// Resolve returns the entities of a resource. It does not allocate if the resource is cached.
func (c *Cache) Resolve(g *otlp.Groups, resource int32) *Resolved {
	key := g.BytesOf(g.Resources[resource].Self)
	c.mu.RLock()
	r := c.entries[string(key)]
	c.mu.RUnlock()
	if r != nil {
		return r
	}
	r = &Resolved{Resource: FromOTLP(g, resource)}
	r.ServiceID = r.Service.ID()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || c.sizeBytes > maxCacheBytes {
		c.entries, c.sizeBytes = make(map[string]*Resolved), 0
	}
	c.entries[string(key)] = r
	c.sizeBytes += 2*len(key) + entryOverhead
	return r
}

// Clear empties the cache.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}
