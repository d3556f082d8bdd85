package export

import (
	"time"

	"github.com/triflow/triflow/pkg/delivery/balance"
	"github.com/triflow/triflow/pkg/delivery/breaker"
)

// candidates returns the usable endpoints that have not failed in round.
func (x *Exporter) candidates(round *balance.Round) []int {
	now := x.deps.Now()
	x.mu.Lock()
	defer x.mu.Unlock()

	members := make([]balance.Member, len(x.endpoints))
	for i, e := range x.endpoints {
		ready, _ := e.ready(now)
		members[i] = balance.Member{Priority: e.Priority, Healthy: !e.health.Unhealthy, Ready: ready && !round.Tried(i)}
	}
	return balance.Candidates(nil, members)
}

// reserve picks an endpoint for each unassigned request and counts all requests as in flight.
func (x *Exporter) reserve(assignments []assignment, candidates []int) {
	x.mu.Lock()
	defer x.mu.Unlock()

	for i := range assignments {
		s := &assignments[i]
		if s.endpoint == anyEndpoint {
			s.endpoint = x.pick(candidates)
		}
		x.endpoints[s.endpoint].inFlight++
	}
}

// pick requires mu to be held.
func (x *Exporter) pick(candidates []int) int {
	if x.cfg.Balance == LeastConnections {
		return x.leastConn.Pick(candidates, func(i int) int { return x.endpoints[i].inFlight })
	}
	return x.roundRobin.Pick(candidates)
}

// release cancels an unused reservation.
func (x *Exporter) release(e *endpoint) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e.inFlight--
}

// recordOutcome updates the endpoint and the statistics after an export.
func (x *Exporter) recordOutcome(e *endpoint, p breaker.Permit, o outcome, items int) {
	now := x.deps.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	e.inFlight--
	if o.aborted {
		p.Done(now, breaker.Ignored)
		return
	}
	e.record(now, p, o)

	switch o.result {
	case resultAccepted:
		x.rejected += uint64(o.rejected)
	case resultRejected:
		x.dropped[o.reason] += uint64(items)
	case resultRetry:
		x.retries++
	case resultSplit:
		x.splits++
	}
}

// retryDelay returns the delay after round n, counted from 0: the time until an endpoint is usable
// plus a jittered backoff.
func (x *Exporter) retryDelay(n int) time.Duration {
	now, random := x.deps.Now(), backoff(x.cfg.Retry, n, x.deps.Rand())
	x.mu.Lock()
	defer x.mu.Unlock()
	var first time.Time
	for _, e := range x.endpoints {
		ready, at := e.ready(now)
		if ready || at.IsZero() {
			return random
		}
		if first.IsZero() || at.Before(first) {
			first = at
		}
	}
	return first.Sub(now) + random
}
