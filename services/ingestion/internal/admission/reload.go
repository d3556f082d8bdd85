package admission

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// rates holds a Limit and its limiters, which are nil if unlimited. It is immutable, so a request
// refunds tokens to the limiter it took them from.
type rates struct {
	limit                  Limit
	requests, items, bytes *limiter
}

// newRates creates the limiters for l, reusing those of prev whose rate is unchanged.
func newRates(l Limit, burst time.Duration, prev *rates) *rates {
	keep := func(b *limiter, oldRate, newRate float64) *limiter {
		if oldRate == newRate {
			return b
		}
		return newLimiter(newRate, burst)
	}
	return &rates{
		limit:    l,
		requests: keep(prev.requests, prev.limit.RequestsPerSecond, l.RequestsPerSecond),
		items:    keep(prev.items, prev.limit.ItemsPerSecond, l.ItemsPerSecond),
		bytes:    keep(prev.bytes, prev.limit.BytesPerSecond, l.BytesPerSecond),
	}
}

// SetLimits validates and activates limits. Requests in flight keep the previous ones.
func (ctrl *Controller) SetLimits(now time.Time, limits Limits) error {
	if err := limits.Validate(); err != nil {
		return fmt.Errorf("set limits: %w", err)
	}
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	ctrl.settings.Limits = limits
	for _, t := range ctrl.tenants {
		if limit := limits.forTenant(t.name); limit != t.limit {
			t.rates = newRates(limit, ctrl.settings.Burst, t.rates)
			ctrl.grantEqualShare(now, t)
		}
		ctrl.updateEvictable(t)
	}

	for _, name := range slices.Sorted(maps.Keys(limits.Tenants)) {
		if ctrl.tenants[name] == nil {
			ctrl.add(now, name)
		}
	}

	for ctrl.lru.Len() > ctrl.settings.Tenants && ctrl.evict(now) {
	}

	ctrl.weight, ctrl.turnover = 0, math.Inf(1)
	for _, t := range ctrl.holders {
		ctrl.weight += t.limit.Weight
	}
	return nil
}

// updateEvictable puts a tenant on the LRU list unless it has explicit limits.
func (ctrl *Controller) updateEvictable(t *tenantState) {
	_, explicit := ctrl.settings.Limits.Tenants[t.name]
	switch explicit = explicit || t == ctrl.other; {
	case explicit && t.lruEntry != nil:
		ctrl.lru.Remove(t.lruEntry)
		t.lruEntry = nil
	case !explicit && t.lruEntry == nil:
		t.lruEntry = ctrl.lru.PushFront(t)
	}
}
