package collect

import (
	"container/list"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// maxStratumIdle frees the strata that the analysis of live data has moved past.
	maxStratumIdle = 150 * time.Second
	// maxStratumAge limits the effect of changes that have no update, such as deletions.
	maxStratumAge = 15 * time.Minute
)

type stratumKey struct {
	tenant string
	start  evidence.Time
}

// openedTraces holds the strata that have been sampled, so that a trace is opened once instead of in every analysis. It
// evicts the least recently used stratum first, and is safe for concurrent use.
type openedTraces struct {
	maxBytes int
	now      func() time.Time

	mu        sync.Mutex // guards the fields below
	byKey     map[stratumKey]*list.Element
	byUse     list.List // of stratum, least recently used first
	sizeBytes int
}

func newOpenedTraces(maxBytes int, now func() time.Time) *openedTraces {
	return &openedTraces{maxBytes: maxBytes, now: now, byKey: map[stratumKey]*list.Element{}}
}

// get returns the stratum of a key, or one that has only that key.
func (o *openedTraces) get(key stratumKey) stratum {
	o.mu.Lock()
	defer o.mu.Unlock()

	if element := o.byKey[key]; element != nil {
		if st := element.Value.(stratum); o.now().Sub(st.sampled) < maxStratumAge {
			return st
		}
	}

	return stratum{key: key}
}

func (o *openedTraces) put(st stratum) {
	st.used = o.now()

	o.mu.Lock()
	defer o.mu.Unlock()

	if old := o.byKey[st.key]; old != nil {
		o.remove(old)
	}
	if st.sizeBytes > o.maxBytes {
		return
	}

	o.byKey[st.key] = o.byUse.PushBack(st)
	o.sizeBytes += st.sizeBytes

	for o.sizeBytes > o.maxBytes {
		o.remove(o.byUse.Front())
	}
}

// expire removes the idle strata.
func (o *openedTraces) expire() {
	o.mu.Lock()
	defer o.mu.Unlock()

	for o.byUse.Len() > 0 && o.now().Sub(o.byUse.Front().Value.(stratum).used) > maxStratumIdle {
		o.remove(o.byUse.Front())
	}
}

func (o *openedTraces) remove(element *list.Element) {
	st := o.byUse.Remove(element).(stratum)
	delete(o.byKey, st.key)
	o.sizeBytes -= st.sizeBytes
}

// Forget discards the opened traces of a tenant.
func (c *Collector) Forget(tenant string) {
	c.opened.mu.Lock()
	defer c.opened.mu.Unlock()

	for key, element := range c.opened.byKey {
		if key.tenant == tenant {
			c.opened.remove(element)
		}
	}
}

// OpenedBytes returns the estimated size of the opened traces.
func (c *Collector) OpenedBytes() int64 {
	c.opened.mu.Lock()
	defer c.opened.mu.Unlock()

	return int64(c.opened.sizeBytes)
}
