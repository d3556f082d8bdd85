package admission

import (
	"container/list"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/tenant"
)

// Other is the tenant under which untracked and evicted tenants are counted. It is not a valid
// name, so no real tenant sees these counts.
const Other = "(other)"

const numSignals = 3

// tenantState is the state of one tenant, guarded by Controller.mu except for the limiters.
type tenantState struct {
	name string
	*rates

	lastSeen time.Time
	claiming bool // whether it currently claims shares of its allowances

	lruEntry    *list.Element // nil if not evictable
	open        int           // in-flight requests
	held        int64         // reserved bytes
	holderIndex int           // index in Controller.holders while held > 0

	previous, current [numSignals]float64 // bytes accepted per usagePeriod
	accepted          uint64
	rejected          [len(reasonNames)]uint64
}

// find returns the named tenant, adding it or falling back to Other. It returns nil for an invalid
// name.
func (ctrl *Controller) find(now time.Time, name string) *tenantState {
	if t := ctrl.tenants[name]; t != nil && t != ctrl.other {
		if t.lruEntry != nil {
			ctrl.lru.MoveToBack(t.lruEntry)
		}

		t.lastSeen = now
		return t
	}
	if tenant.Validate(name) != nil {
		return nil
	}

	for ctrl.lru.Len() >= ctrl.settings.Tenants { // can exceed the limit after a reload removes overrides
		if !ctrl.evict(now) {
			ctrl.other.lastSeen = now
			return ctrl.other
		}
	}

	t := ctrl.add(now, strings.Clone(name)) // name may alias a large buffer
	t.lruEntry = ctrl.lru.PushBack(t)
	return t
}

func (ctrl *Controller) add(now time.Time, name string) *tenantState {
	t := &tenantState{name: name, lastSeen: now, rates: newRates(ctrl.settings.Limits.forTenant(name), ctrl.settings.Burst, &rates{})}
	ctrl.grantEqualShare(now, t)
	ctrl.tenants[name] = t
	return t
}

// maxEvictionScan bounds the cost of a flood of new tenant names.
const maxEvictionScan = 16

// evict removes a least recently used tenant with no requests in flight and full buckets. It
// reports whether it found one.
func (ctrl *Controller) evict(now time.Time) bool {
	e := ctrl.lru.Front()
	for range maxEvictionScan {
		if e == nil {
			return false
		}

		t := e.Value.(*tenantState)
		if t.open == 0 && t.bucketsFull(now) {
			ctrl.lru.Remove(e)
			delete(ctrl.tenants, t.name)
			ctrl.other.inherit(t)
			return true
		}

		e = e.Next()
	}
	return false
}

// bucketsFull reports whether all token buckets of the tenant are full.
func (t *tenantState) bucketsFull(now time.Time) bool {
	return t.requests.full(now) && t.items.full(now) && t.bytes.full(now)
}

// inherit adds the counters of an evicted tenant.
func (t *tenantState) inherit(from *tenantState) {
	t.accepted += from.accepted
	for r, n := range from.rejected {
		t.rejected[r] += n
	}
}
