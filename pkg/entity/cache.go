package entity

import (
	"path"
	"sync"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	maxCacheBytes = 16 << 20
	// entryOverhead approximates the size of a cache entry without its strings.
	entryOverhead = 320
	// anySystem is the cacheKey.system of resources that do not depend on their scope.
	anySystem = "*"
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
	entries   map[cacheKey]*Resolved
	sizeBytes int
}

// cacheKey is an encoded resource and, if the result depends on it, the system of its receiver.
type cacheKey struct{ resource, system string }

// Resolve returns the entities of a resource. It does not allocate if the resource is cached and has
// a service.name.
func (c *Cache) Resolve(g *otlp.Groups, resource int32) *Resolved {
	encoded := g.BytesOf(g.Resources[resource].Self)
	if r := c.get(encoded, anySystem); r != nil {
		return r
	}

	system := receiverSystems[path.Base(firstScopeName(g, resource))]
	if r := c.get(encoded, system); r != nil {
		return r
	}
	if isServiceName(g.Service(resource)) {
		system = anySystem
	}

	r := &Resolved{Resource: FromOTLP(g, resource)}
	r.ServiceID = r.Service.ID()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || c.sizeBytes > maxCacheBytes {
		c.entries, c.sizeBytes = make(map[cacheKey]*Resolved), 0
	}

	c.entries[cacheKey{string(encoded), system}] = r
	c.sizeBytes += 2*len(encoded) + entryOverhead
	return r
}

func (c *Cache) get(resource []byte, system string) *Resolved {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[cacheKey{string(resource), system}]
}

// Clear empties the cache.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.entries = nil
}
