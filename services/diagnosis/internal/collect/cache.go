package collect

import (
	"container/list"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// maxCacheIdle frees the entries that the analysis of live data has moved past.
	maxCacheIdle = 150 * time.Second
	// maxCacheAge limits the effect of changes that have no update, such as deletions.
	maxCacheAge = 15 * time.Minute
	// entryBytes is the overhead of an entry.
	entryBytes = 256
)

type cacheKey struct {
	tenant, kind string
	start        evidence.Time
}

type cacheEntry struct {
	key       cacheKey
	value     any // immutable
	sizeBytes int
	// revision is the latest one at which value was known to be current.
	revision      uint64
	created, used time.Time
}

// cache is an LRU cache that is safe for concurrent use.
type cache struct {
	maxBytes int
	now      func() time.Time

	mu        sync.Mutex // guards the fields below
	byKey     map[cacheKey]*list.Element
	byUse     list.List // of cacheEntry, least recently used first
	sizeBytes int
}

func newCache(maxBytes int, now func() time.Time) *cache {
	return &cache{maxBytes: maxBytes, now: now, byKey: map[cacheKey]*list.Element{}}
}

// get returns the entry of a key, or a new one without a value. The caller passes it to put.
func (c *cache) get(key cacheKey) cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.byKey[key]; element != nil {
		if e := element.Value.(cacheEntry); c.now().Sub(e.created) < maxCacheAge {
			return e
		}
	}
	return cacheEntry{key: key, created: c.now()}
}

// put stores a value that is current at the given revision.
func (c *cache) put(e cacheEntry, value any, sizeBytes int, revision uint64) {
	e.value = value
	e.sizeBytes = sizeBytes + entryBytes
	e.revision = revision
	e.used = c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byKey[e.key]; old != nil {
		c.remove(old)
	}
	if e.sizeBytes > c.maxBytes {
		return
	}

	c.byKey[e.key] = c.byUse.PushBack(e)
	c.sizeBytes += e.sizeBytes
	for c.sizeBytes > c.maxBytes {
		c.remove(c.byUse.Front())
	}
}

// discard removes the entry of a key, if there is one.
func (c *cache) discard(key cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if element := c.byKey[key]; element != nil {
		c.remove(element)
	}
}

// expire removes idle entries.
func (c *cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()

	for c.byUse.Len() > 0 && c.now().Sub(c.byUse.Front().Value.(cacheEntry).used) > maxCacheIdle {
		c.remove(c.byUse.Front())
	}
}

func (c *cache) remove(element *list.Element) {
	e := c.byUse.Remove(element).(cacheEntry)
	delete(c.byKey, e.key)
	c.sizeBytes -= e.sizeBytes
}

// forget removes the entries of a tenant.
func (c *cache) forget(tenant string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for key, element := range c.byKey {
		if key.tenant == tenant {
			c.remove(element)
		}
	}
}

// CacheBytes returns the estimated size of the cache.
func (c *Collector) CacheBytes() int64 {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()

	return int64(c.cache.sizeBytes)
}
