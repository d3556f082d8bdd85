package admission

import (
	"container/list"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
)

// Controller admits or rejects requests without blocking. It is safe for concurrent use.
type Controller struct {
	settings       Settings
	poolBytes      float64 // memory available to all tenants
	thresholdBytes float64 // usage below which nothing is shed

	instances atomic.Int64 // instances that share the limits

	mu      sync.Mutex // guards the fields below and all tenants
	tenants map[string]*tenantState
	other   *tenantState
	lru     *list.List // evictable tenants, least recently used first

	held     int64          // bytes reserved by all requests
	holders  []*tenantState // tenants with held > 0
	weight   float64        // total weight of holders
	level    float64        // cached fair level, in bytes per unit of weight
	turnover float64        // bytes reserved or released since level was computed
	drained  rateMeter      // bytes released

	wals        [numSignals]walState
	periodStart time.Time
	inFlight    []demand // scratch space for fairLevel
}

// walState is the backlog of one signal.
type walState struct {
	utilization, drainRate float64 // drainRate is in utilization per second
	level                  float64 // fair level, in bytes per period and unit of weight
}

// Accepted bytes count toward a tenant's recent volume for one to two usagePeriods.
const usagePeriod = 5 * time.Second

// New validates the settings and returns a Controller.
func New(cfg Settings) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("invalid admission settings: %w", err)
	}

	pool := float64(cfg.Bytes) * (1 - cfg.Reserve)
	ctrl := &Controller{
		settings: cfg, poolBytes: pool, thresholdBytes: cfg.Threshold * pool,
		tenants: map[string]*tenantState{}, lru: list.New(), turnover: math.Inf(1),
	}
	ctrl.instances.Store(1)

	for _, name := range slices.Sorted(maps.Keys(cfg.Limits.Tenants)) {
		ctrl.add(time.Time{}, name)
	}

	ctrl.other = ctrl.add(time.Time{}, Other)
	return ctrl, nil
}

// SetBacklog sets a signal's WAL utilization u, from 0 to 1, and the fraction of the WAL drained
// per second (0 if unknown).
func (ctrl *Controller) SetBacklog(signal otlp.Signal, u, drainPerSecond float64) {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	ctrl.wals[signal].utilization, ctrl.wals[signal].drainRate = u, drainPerSecond
}

// InFlightBytes returns the memory reserved by all requests.
func (ctrl *Controller) InFlightBytes() int64 {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()
	return ctrl.held
}

// Begin admits a request before its body is read. If it is admitted, the caller must call End.
func (ctrl *Controller) Begin(now time.Time, name string, signal otlp.Signal) (Request, Verdict) {
	random := ctrl.settings.Random()
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	t := ctrl.find(now, name)
	if t == nil {
		ctrl.other.rejected[Malformed]++
		return Request{}, Verdict{Reason: Malformed, Tenant: name, limit: nameLimit, actual: float64(len(name))}
	}
	ctrl.rotate(now)
	v := ctrl.checkBacklog(now, t, signal, random)
	if !v.Rejected() {
		v = ctrl.checkMemory(now, t, 0, random)
	}
	if !v.Rejected() {
		v = ctrl.takeRequest(now, t, random)
	}
	if v.Rejected() {
		t.rejected[v.Reason]++
		return Request{}, v
	}
	t.open++
	return Request{controller: ctrl, tenant: t, rates: t.rates, signal: signal, random: random, requests: 1}, Verdict{}
}

func (ctrl *Controller) takeRequest(now time.Time, t *tenantState, random float64) Verdict {
	wait, ok := t.requests.take(now, 1)
	if ok {
		return Verdict{}
	}
	return Verdict{
		Reason: Rate, Wait: addJitter(ctrl.retryDelay(wait, t.requests, t.limit.RequestsPerSecond), random), Tenant: t.name,
		limit: requestLimit, actual: 1, allowed: t.limit.RequestsPerSecond,
	}
}

// checkMemory decides whether a tenant may reserve n more bytes.
func (ctrl *Controller) checkMemory(now time.Time, t *tenantState, n int64, random float64) Verdict {
	all, own := float64(ctrl.held+n), float64(t.held+n)
	if ctrl.held+n > ctrl.settings.Bytes {
		return Verdict{
			Reason: Overload, Tenant: t.name, limit: memoryLimit, actual: all, allowed: float64(ctrl.settings.Bytes),
			Wait: addJitter(drainWait(all-float64(ctrl.settings.Bytes), ctrl.drained.perSecond(now)), random),
		}
	}

	p := shedProbability(all/ctrl.poolBytes, ctrl.settings.Threshold)
	if random >= p || own <= ctrl.share(t) {
		return Verdict{}
	}
	if p < 1 && own <= ctrl.fairLevel()*t.limit.Weight {
		return Verdict{}
	}

	return Verdict{ // random is uniform in [0, p) here
		Reason: Overload, Tenant: t.name, limit: shareLimit, actual: own, allowed: ctrl.share(t),
		Wait: addJitter(drainWait(all-ctrl.thresholdBytes, ctrl.drained.perSecond(now)), random/p),
	}
}

// checkBacklog sheds load according to WAL utilization.
func (ctrl *Controller) checkBacklog(now time.Time, t *tenantState, signal otlp.Signal, random float64) Verdict {
	l := &ctrl.wals[signal]
	p := shedProbability(l.utilization, ctrl.settings.Threshold)
	if random >= p || max(t.previous[signal], t.current[signal]) <= l.level*t.limit.Weight {
		return Verdict{}
	}
	return Verdict{
		Reason: Overload, Tenant: t.name, limit: walLimit, signal: signal, actual: l.utilization, allowed: ctrl.settings.Threshold,
		Wait: addJitter(drainWait(l.utilization-ctrl.settings.Threshold, l.drainRate), random/p),
	}
}

// share returns the memory guaranteed to a tenant.
func (ctrl *Controller) share(t *tenantState) float64 {
	weight := ctrl.weight
	if t.held == 0 {
		weight += t.limit.Weight
	}
	return ctrl.thresholdBytes * t.limit.Weight / weight
}

// recomputeFraction is the memory turnover after which the fair level is recomputed. Caching it
// amortizes the cost of having many tenants.
const recomputeFraction = 1.0 / 64

// fairLevel returns the max-min level of reserved memory.
func (ctrl *Controller) fairLevel() float64 {
	if ctrl.turnover > recomputeFraction*ctrl.thresholdBytes {
		ctrl.inFlight = ctrl.inFlight[:0]
		for _, t := range ctrl.holders {
			ctrl.inFlight = append(ctrl.inFlight, demand{float64(t.held), t.limit.Weight})
		}

		ctrl.level, ctrl.turnover = fairLevel(ctrl.thresholdBytes, ctrl.inFlight), 0
	}
	return ctrl.level
}

// hold adds n, which may be negative, to a tenant's reserved bytes.
func (ctrl *Controller) hold(t *tenantState, n int64) {
	before := t.held
	t.held += n
	ctrl.held += n
	ctrl.turnover += float64(max(n, -n))
	switch {
	case before == 0 && t.held > 0:
		t.holderIndex = len(ctrl.holders)
		ctrl.holders = append(ctrl.holders, t)
		ctrl.weight += t.limit.Weight
	case before > 0 && t.held == 0:
		last := len(ctrl.holders) - 1
		ctrl.holders[t.holderIndex] = ctrl.holders[last]
		ctrl.holders[t.holderIndex].holderIndex = t.holderIndex
		ctrl.holders[last] = nil
		ctrl.holders = ctrl.holders[:last]
		ctrl.weight -= t.limit.Weight
		if last == 0 {
			ctrl.weight = 0 // discard rounding error
		}
	}
}

// rotate starts a new period if one is due, and derives the WAL fair levels from the last one.
func (ctrl *Controller) rotate(now time.Time) {
	elapsed := now.Sub(ctrl.periodStart)
	if elapsed < usagePeriod {
		return
	}

	ctrl.periodStart = now
	for s := range numSignals {
		var demands []demand
		sum := 0.0
		for _, t := range ctrl.tenants {
			t.previous[s], t.current[s] = t.current[s], 0
			if elapsed >= 2*usagePeriod {
				t.previous[s] = 0
			}
			if t.previous[s] > 0 {
				demands = append(demands, demand{t.previous[s], t.limit.Weight})
				sum += t.previous[s]
			}
		}

		ctrl.wals[s].level = 0
		if sum > 0 {
			ctrl.wals[s].level = fairLevel(ctrl.settings.Threshold*sum, demands)
		}
	}
}
