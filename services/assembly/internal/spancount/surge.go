package spancount

import (
	"math"
	"time"
)

const (
	// A request is slow if it takes slowFactor times the moving mean of its operation. The mean is that
	// of about meanRequests requests, and applies after minMeanRequests.
	slowFactor                    = 4
	meanRequests, minMeanRequests = 64, 8
	// The time constants of the recent and the usual rate of a service's failed or slow requests.
	recentPeriod, usualPeriod = 10 * time.Second, 5 * time.Minute
	// A service has a surge if the recent number exceeds surgeFactor times the usual one by surgeMargin.
	// Without usual failures, that takes three requests. A constant rate is not a surge.
	surgeFactor, surgeMargin = 3, 2
)

// movingMean estimates the usual duration of an operation.
type movingMean struct{ nanos, requests float64 }

// observe adds a duration and reports whether it is slow.
func (m *movingMean) observe(nanos float64) (isSlow bool) {
	if m.requests >= minMeanRequests && nanos > slowFactor*m.nanos {
		isSlow = true
		nanos = max(slowFactor*m.nanos, 1) // limits the effect of outliers
	}

	m.requests = min(m.requests+1, meanRequests)
	m.nanos += (nanos - m.nanos) / m.requests
	return isSlow
}

// badRequests holds exponentially decaying counts of the failed or slow requests of a service.
type badRequests struct {
	recent, usual float64
	last          time.Time
}

// add counts a request that arrived at the given time, and reports whether there is a surge.
func (b *badRequests) add(arrival time.Time) bool {
	if elapsed := arrival.Sub(b.last).Seconds(); elapsed > 0 {
		b.recent *= math.Exp(-elapsed / recentPeriod.Seconds())
		b.usual *= math.Exp(-elapsed / usualPeriod.Seconds())
		b.last = arrival
	}
	b.recent++
	b.usual++

	expected := b.usual * recentPeriod.Seconds() / usualPeriod.Seconds()
	return b.recent > surgeFactor*expected+surgeMargin
}

// isInSurge observes a request, and reports whether it is failed or slow and part of a surge.
func (x *Extractor) isInSurge(s *span, arrival time.Time) bool {
	isBad := s.op.failed() || s.op.duration.observe(float64(s.duration()))
	if !isBad {
		return false
	}

	bad := x.bad.get(s.op.ServiceKey)
	if bad == nil {
		bad = new(badRequests)
		x.bad.put(s.op.ServiceKey, bad)
	}
	return bad.add(arrival)
}
