package queue

import (
	"context"
	"sync"
	"time"

	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// maxThrottle limits how long an append waits for the primary reader. With a shorter wait, many
// concurrent senders still outrun the reader.
const maxThrottle = 50 * time.Millisecond

// maxThrottleLag is the lag, in multiples of the cache size, above which throttling stops.
const maxThrottleLag = 16

// maxPause is the longest time for which a working consumer stops reading, to commit or to pace a
// backlog. A shorter lag delays no append, and neither does a reader that has stopped for longer.
const maxPause = time.Second

// tailSlots is the maximum number of cached records.
const tailSlots = 1 << 12

// tailCache holds the newest WAL records so that readers that keep up avoid the disk. It is safe
// for concurrent use.
type tailCache struct {
	limit int64

	mu      sync.Mutex // guards the fields below
	readers int        // each takes a record once
	slots   [tailSlots]slot
	held    int64
	first   uint64        // lower positions are only on disk
	last    uint64        // highest position seen
	changed chan struct{} // closed by the next put

	offset          uint64        // cumulative bytes put
	primaryOffset   uint64        // offset of the last cached record that the primary reader took
	primaryPosition uint64        // 0 before the first read
	advanced        time.Time     // when the primary reader last read
	laggingSince    time.Time     // zero if the primary reader has caught up since it last lagged
	caughtUp        chan struct{} // closed when the primary reader catches up; nil without waiters
}

// slot is a cached record. Its buffer is nil after eviction.
type slot struct {
	position uint64
	items    int
	at       time.Time
	tenant   string
	payload  []byte // aliases buffer
	digest   uint32
	buffer   *buffer.Buffer
	taken    int    // number of readers that took it
	offset   uint64 // cumulative bytes put, this record included
}

// newTailCache returns a cache for the records after position.
func newTailCache(position uint64, limit int64, readers int) *tailCache {
	return &tailCache{limit: limit, readers: readers, first: position + 1, last: position, changed: make(chan struct{})}
}

// setReaders sets the number of takes after which a record is evicted.
func (t *tailCache) setReaders(readers int) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.readers = readers
}

// put caches a record, retaining its buffer until eviction. Records may arrive in any order, but
// each position only once.
func (t *tailCache) put(s slot) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.last = max(t.last, s.position)
	t.offset += uint64(len(s.payload))
	s.offset = t.offset
	if cached := &t.slots[s.position%tailSlots]; s.position >= t.first && cached.position < s.position {
		t.evict(cached)
		*cached = s
		t.held += int64(len(s.payload))
		s.buffer.Retain()
	}

	for ; t.held > t.limit && t.first <= t.last; t.first++ {
		if old := &t.slots[t.first%tailSlots]; old.position == t.first {
			t.evict(old)
		}
	}
	close(t.changed)
	t.changed = make(chan struct{})
}

// evict releases a slot's buffer. mu must be held.
func (t *tailCache) evict(s *slot) {
	if s.buffer == nil {
		return
	}

	t.held -= int64(len(s.payload))
	s.buffer.Release()
	s.buffer, s.payload = nil, nil
}

// throttle briefly delays an append if the primary reader is persistently slower than the senders.
// Reading from disk is slower still, so it would never catch up. A reader that is stalled or far behind
// causes no delay.
func (t *tailCache) throttle(ctx context.Context) {
	t.mu.Lock()
	if !t.isOutrun() {
		t.mu.Unlock()
		return
	}
	if t.caughtUp == nil {
		t.caughtUp = make(chan struct{})
	}

	caughtUp := t.caughtUp
	t.mu.Unlock()

	timer := time.NewTimer(maxThrottle)
	defer timer.Stop()

	select {
	case <-caughtUp:
	case <-ctx.Done():
	case <-timer.C:
	}
}

// isOutrun reports whether the primary reader has lagged for maxPause although it is reading. mu must be held.
func (t *tailCache) isOutrun() bool {
	if t.limit == 0 || !t.lagExceeds(1, 4) {
		return false
	}

	now := time.Now()
	if t.laggingSince.IsZero() {
		t.laggingSince = now
	}

	isPersistent := now.Sub(t.laggingSince) >= maxPause
	isReading := now.Sub(t.advanced) < maxPause

	return isPersistent && isReading && !t.lagExceeds(maxThrottleLag, 1)
}

// lagExceeds reports whether the primary reader lags by more than n/denom of the cache capacity, in
// bytes or records. mu must be held.
func (t *tailCache) lagExceeds(n, denom int64) bool {
	return int64(t.offset-t.primaryOffset)*denom > t.limit*n || int64(t.last)-int64(t.primaryPosition) > tailSlots*n/denom
}

// advancePrimary records that the primary reader reached position, whose slot s may have been
// reused. mu must be held.
func (t *tailCache) advancePrimary(position uint64, s *slot) {
	t.primaryPosition = position
	t.advanced = time.Now()
	if s.position == position {
		t.primaryOffset = max(t.primaryOffset, s.offset)
	}
	if t.lagExceeds(1, 8) {
		return
	}

	t.laggingSince = time.Time{}
	if t.caughtUp != nil {
		close(t.caughtUp)
		t.caughtUp = nil
	}
}

// take waits for the record at position. The caller must release its buffer. It returns false if
// the record must be read from disk or ctx is canceled.
func (t *tailCache) take(ctx context.Context, position uint64, primary bool) (slot, bool) {
	for {
		s, found, changed := t.tryTake(position, primary)
		if found || changed == nil {
			return s, found
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return slot{}, false
		}
	}
}

// tryTake is the non-blocking form of take. changed is nil if waiting is pointless: the record was
// evicted, or is still missing after a quarter of the slots have passed it.
func (t *tailCache) tryTake(position uint64, primary bool) (s slot, found bool, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()

	cached := &t.slots[position%tailSlots]
	if primary && position <= t.last {
		t.advancePrimary(position, cached)
	}

	switch {
	case position < t.first, cached.position > position, t.last > position+tailSlots/4 && cached.position != position:
		return slot{}, false, nil
	case cached.position < position:
		return slot{}, false, t.changed
	case cached.buffer == nil:
		return slot{}, false, nil
	}

	s = *cached
	s.buffer.Retain()
	if cached.taken++; cached.taken >= t.readers {
		t.evict(cached)
	}
	return s, true, nil
}

// clear evicts all records.
func (t *tailCache) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()

	for i := range t.slots {
		t.evict(&t.slots[i])
	}
}
