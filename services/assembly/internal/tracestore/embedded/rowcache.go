package embedded

import (
	"sync"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
)

// rowCache holds the traceRows of the periods that aggregations have read. If it is full, it evicts periods that
// the current aggregation has not used, or else caches no more. It is safe for concurrent use, but only one
// aggregation may run at a time.
type rowCache struct {
	maxBytes int64

	mu       sync.Mutex // guards the fields below
	periods  map[period]*cachedRows
	bytes    int64
	sequence uint64 // of the current aggregation
	// changed has the periods that were written during the current aggregation, whose snapshot is therefore
	// outdated. It is nil between aggregations.
	changed map[period]bool
}

type cachedRows struct {
	*traceRows
	lastUse uint64 // a value of rowCache.sequence
}

func newRowCache(maxBytes int64) *rowCache {
	return &rowCache{maxBytes: maxBytes, periods: map[period]*cachedRows{}}
}

// begin starts an aggregation, which must take its snapshot afterward, and call end.
func (c *rowCache) begin() (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.sequence++
	c.changed = map[period]bool{}

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()

		c.changed = nil
	}
}

// get returns the rows of a period, or nil.
func (c *rowCache) get(p period) *traceRows {
	c.mu.Lock()
	defer c.mu.Unlock()

	cached := c.periods[p]
	if cached == nil {
		return nil
	}

	cached.lastUse = c.sequence
	return cached.traceRows
}

// put caches the rows that the current aggregation has read for a period that was not cached.
func (c *rowCache) put(p period, rows *traceRows) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.changed[p] {
		return
	}

	for other, cached := range c.periods {
		if c.bytes+rows.sizeBytes() <= c.maxBytes {
			break
		}

		if cached.lastUse != c.sequence {
			c.remove(other)
		}
	}

	if c.bytes+rows.sizeBytes() <= c.maxBytes {
		c.periods[p] = &cachedRows{traceRows: rows, lastUse: c.sequence}
		c.bytes += rows.sizeBytes()
	}
}

// remove requires mu.
func (c *rowCache) remove(p period) {
	if cached := c.periods[p]; cached != nil {
		c.bytes -= cached.sizeBytes()
		delete(c.periods, p)
	}
}

// commit calls apply, which commits w, and then removes the periods whose summaries w sets or deletes.
func (c *rowCache) commit(w *blockdb.Batch, apply func() error) error {
	var written []period

	for key := range w.Keys() {
		if key[0] != prefixSummary {
			continue
		}

		if p := periodOfKey(key); len(written) == 0 || written[len(written)-1] != p {
			written = append(written, p)
		}
	}

	err := apply()

	c.mu.Lock()
	defer c.mu.Unlock()

	for _, p := range written {
		c.remove(p)

		if c.changed != nil {
			c.changed[p] = true
		}
	}
	return err
}

func (c *rowCache) sizeBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()

	return c.bytes
}
