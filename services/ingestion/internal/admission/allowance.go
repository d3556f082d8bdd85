package admission

import (
	"time"
)

const (
	// SyncInterval is how often callers should claim and grant shares of global limits.
	SyncInterval = 500 * time.Millisecond
	// rebalanceTime is how long a share takes to follow demand: other instances release it first.
	rebalanceTime = 3 * SyncInterval
	// idleTimeout is the inactivity after which a tenant stops claiming shares.
	idleTimeout = 10 * time.Second
	// minShare is the smallest fraction of a rate that an instance keeps. Rates must be positive.
	minShare = 1e-6
)

// Allowance is one rate limit of a tenant. It may be shared by several instances, each of which
// enforces its own share.
type Allowance struct {
	Tenant string
	// Resource is "requests", "items" or "bytes".
	Resource string
	// Rate is the global limit per second.
	Rate float64

	limiter *limiter
	burst   time.Duration
}

// TakeDemand returns the tokens requested since the previous call, granted or not.
func (a Allowance) TakeDemand() float64 { return a.limiter.takeDemand() }

// Share returns the local limit per second.
func (a Allowance) Share() float64 { return a.limiter.perSecond() }

// Grant sets the local limit. Accumulated tokens are kept, up to the new burst.
func (a Allowance) Grant(now time.Time, share float64) {
	share = max(share, a.Rate*minShare)
	a.limiter.setRate(now, share, a.burst)
}

// Claims returns the allowances of active tenants. Idle tenants revert to an equal share, which
// needs no coordination.
func (ctrl *Controller) Claims(now time.Time) (all []Allowance) {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	for _, t := range ctrl.tenants {
		claims := now.Sub(t.lastSeen) < idleTimeout
		if claims {
			all = append(all, t.allowances(ctrl.settings.Burst)...)
		} else if t.claiming {
			ctrl.grantEqualShare(now, t)
		}

		t.claiming = claims
	}
	return all
}

// SetInstances sets the number of instances that share the limits. The default is 1.
func (ctrl *Controller) SetInstances(now time.Time, instances int) {
	if ctrl.instances.Swap(int64(instances)) == int64(instances) {
		return
	}
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	for _, t := range ctrl.tenants {
		if !t.claiming {
			ctrl.grantEqualShare(now, t)
		}
	}
}

func (ctrl *Controller) grantEqualShare(now time.Time, t *tenantState) {
	for _, a := range t.allowances(ctrl.settings.Burst) {
		a.Grant(now, a.Rate/float64(ctrl.instances.Load()))
	}
}

func (t *tenantState) allowances(burst time.Duration) (all []Allowance) {
	for _, a := range [...]Allowance{
		{t.name, "requests", t.limit.RequestsPerSecond, t.requests, burst},
		{t.name, "items", t.limit.ItemsPerSecond, t.items, burst},
		{t.name, "bytes", t.limit.BytesPerSecond, t.bytes, burst},
	} {
		if a.limiter != nil {
			all = append(all, a)
		}
	}
	return all
}

// retryDelay adjusts the wait computed by the local limiter. A share below an equal split grows
// after rebalancing, so the client can retry sooner.
func (ctrl *Controller) retryDelay(wait time.Duration, b *limiter, rate float64) time.Duration {
	if wait == 0 {
		return 0
	}

	even := rate / float64(ctrl.instances.Load())
	share := b.perSecond()
	if share >= even {
		return wait
	}

	rebalanced := time.Duration(float64(wait) * (share / even))
	return rebalanced + min(rebalanceTime, wait-rebalanced)
}
