package schedule

import (
	"cmp"
	"time"
)

// maxRunning limits the concurrent tasks, each of which holds a snapshot. At most one is not urgent, so that a first
// notification does not wait for the replay or the known incidents of another tenant.
const maxRunning = 2

// MaxIdle is the longest time between analyses of healthy live data. Service states expire soon after it.
const MaxIdle = 45 * time.Second

// share is the state of a tenant in start-time fair queueing (Goyal, Vin and Cheng, SIGCOMM 1996). Tenants with work
// get equal time, however long their tasks take. A tenant runs one task at a time.
type share struct {
	// used is the virtual time at which the last task ended. Time without work earns no credit.
	used time.Duration
	// liveCost is the duration of the last live task.
	liveCost  time.Duration
	isRunning bool
	// isUrgent is true from the detection of new harm until an analysis has decided about it.
	isUrgent bool
	// isHealthy is true if the last analysis of live data found no harm.
	isHealthy bool
}

// candidate is a tenant with a job that is due.
type candidate struct {
	tenant   string
	job      *job
	isUrgent bool
	used     time.Duration
	served   time.Time
}

func (c candidate) precedes(other candidate) bool {
	if other.job == nil {
		return true
	}

	if c.isUrgent != other.isUrgent {
		return c.isUrgent
	}
	return cmp.Or(cmp.Compare(c.used, other.used), c.served.Compare(other.served), cmp.Compare(c.tenant, other.tenant)) < 0
}

// selectJob returns the job to start with its tenant, or nil.
func (s *Schedule) selectJob(now time.Time) (string, *job) {
	var best, bestHealthy candidate

	for name, q := range s.tenants {
		if q.isRunning {
			continue
		}

		j := s.next(q, now)
		if j == nil {
			continue
		}

		c := candidate{tenant: name, job: j, isUrgent: s.isUrgent(q, j, now), used: max(q.used, s.virtualTime), served: q.served}
		if c.precedes(best) {
			best = c
		}

		if q.isHealthy && !c.isUrgent && !j.replay && c.precedes(bestHealthy) {
			bestHealthy = c
		}
	}

	switch {
	case s.running == 0:
		return best.tenant, best.job
	case s.running == maxRunning:
		return "", nil
	case s.regular == nil && bestHealthy.job != nil:
		// Only an analysis finds harm that is not in the request ledger, so urgent tasks must not displace it.
		return bestHealthy.tenant, bestHealthy.job
	case best.isUrgent:
		return best.tenant, best.job
	}
	return "", nil
}

func (s *Schedule) isUrgent(q *queue, j *job, now time.Time) bool {
	return q.isUrgent && s.isProvisional(j, now)
}

func (s *Schedule) begin(q *queue, j *job, now time.Time) {
	q.used = max(q.used, s.virtualTime)
	q.isRunning = true
	s.running++

	// An urgent task runs out of turn.
	if !s.isUrgent(q, j, now) {
		s.virtualTime = q.used
		s.regular = q
	}
}

func (s *Schedule) end(q *queue, cost time.Duration) {
	q.used += cost
	q.isRunning = false
	s.running--

	if s.regular == q {
		s.regular = nil
	}
}

// idleTime extends the idle time of a healthy tenant, so that the live analyses of all tenants together take about one
// part in liveCostFactor of the time.
func (s *Schedule) idleTime(q *queue, own time.Duration, now time.Time) time.Duration {
	if own == 0 {
		return 0
	}

	var others time.Duration

	for _, other := range s.tenants {
		if other != q && now.Sub(other.served) <= MaxLive {
			others += other.liveCost
		}
	}
	return max(own, min(liveCostFactor*others, MaxIdle))
}

// IsRunning reports whether a task of a tenant has started and not ended.
func (s *Schedule) IsRunning(tenant string) bool {
	q := s.tenants[tenant]
	return q != nil && q.isRunning
}
