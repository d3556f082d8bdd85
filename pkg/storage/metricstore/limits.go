package metricstore

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/fairshare"
	"github.com/triflow/triflow/pkg/tenant"
)

const (
	// activePeriod is how long a series counts toward the limits after its last write.
	activePeriod = 2 * time.Hour
	// minReserved is the least capacity of each class of derived series.
	minReserved = 50_000
	// Rejections are reported for limitedPeriod, for up to maxLimited services per tenant.
	limitedPeriod, maxLimited = 10 * time.Minute, 10_000
)

// class selects one of the independent pools of series capacity.
type class uint8

const (
	classMetrics class = iota
	classSpans
	classLogs
	classResources
	numClasses
)

// owner is the account that a series is charged to.
type owner struct {
	fairshare.Key
	class class
}

// limiter admits new series. It is safe for concurrent use.
type limiter struct {
	capacity int // of all pools

	mu       sync.Mutex // guards the fields below
	pools    [numClasses]*fairshare.Pool
	rejected map[string]map[string][numClasses]int64 // last rejection by tenant and service, in Unix ms
}

func newLimiter(maxSeries int) *limiter {
	l := &limiter{rejected: map[string]map[string][numClasses]int64{}}
	for c := range numClasses {
		n := max(maxSeries/3, minReserved)
		if c == classMetrics {
			n = maxSeries
		}
		l.pools[c] = fairshare.New(n)
		l.capacity += n
	}
	return l
}

func (l *limiter) acquire(o owner, series int, now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pools[o.class].Acquire(o.Key, series) {
		return true
	}
	if l.rejected[o.Tenant] == nil {
		l.rejected[o.Tenant] = map[string][numClasses]int64{}
	}
	services := l.rejected[o.Tenant]
	if times, known := services[o.Service]; known || len(services) < maxLimited {
		times[o.class] = now
		services[o.Service] = times
	}
	return false
}

func (l *limiter) release(o owner, series int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pools[o.class].Release(o.Key, series)
}

// expire forgets the rejections that are no longer reported.
func (l *limiter) expire(now time.Time) {
	cutoff := now.Add(-limitedPeriod).UnixMilli()
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, services := range l.rejected {
		maps.DeleteFunc(services, func(_ string, times [numClasses]int64) bool { return slices.Max(times[:]) <= cutoff })
		if len(services) == 0 {
			delete(l.rejected, name)
		}
	}
}

// Limited lists the signals of a service for which new series were rejected.
type Limited struct {
	Spans, Logs, Metrics bool
}

// Limited returns, by ID, the services that reached a series limit in the last ten minutes.
func (s *Store) Limited(ctx context.Context) map[string]Limited {
	cutoff, found := max(s.opts.Now().Add(-limitedPeriod).UnixMilli(), 0), map[string]Limited{}
	s.limits.mu.Lock()
	defer s.limits.mu.Unlock()
	for service, at := range s.limits.rejected[tenant.FromContext(ctx)] {
		if l := (Limited{at[classSpans] > cutoff, at[classLogs] > cutoff, at[classMetrics] > cutoff}); l != (Limited{}) {
			found[service] = l
		}
	}
	return found
}

// NumSeries returns the number of series of all tenants that were written since Open and within
// the last two hours.
func (s *Store) NumSeries() (n int64) {
	s.limits.mu.Lock()
	defer s.limits.mu.Unlock()
	for _, p := range s.limits.pools {
		n += int64(p.Used())
	}
	return n
}
