package schedule

import (
	"cmp"
	"time"
)

// maxRunning limits the concurrent tasks, each of which holds a snapshot. Only a tenant that was woken starts
// beside another, so that a first page does not wait for the replay or the known incidents of that tenant.
const maxRunning = 2

// share is the state of a tenant in start-time fair queueing (Goyal, Vin and Cheng, SIGCOMM 1996). Tenants with work
// get equal time, however long their tasks take. A tenant runs one task at a time.
type share struct {
	// used is the virtual time at which the last task ended. Time without work earns no credit.
	used time.Duration
	// liveCost is the duration of the last live task.
	liveCost  time.Duration
	isRunning bool
	// isWoken is true from the detection of new harm until an analysis has decided about it.
	isWoken bool
}

// candidate is a tenant with a job that is due.
type candidate struct {
	tenant  string
	job     *job
	isWoken bool
	used    time.Duration
	served  time.Time
}

func (c candidate) precedes(other candidate) bool {
	if other.job == nil {
		return true
	}

	if c.isWoken != other.isWoken {
		return c.isWoken
	}
	return cmp.Or(cmp.Compare(c.used, other.used), c.served.Compare(other.served), cmp.Compare(c.tenant, other.tenant)) < 0
}

// selectJob returns the job to start with its tenant, or nil.
func (s *Schedule) selectJob(now time.Time) (string, *job) {
	var best candidate

	for name, q := range s.tenants {
		if q.isRunning {
			continue
		}

		j := s.next(q, now)
		if j == nil {
			continue
		}

		c := candidate{tenant: name, job: j, isWoken: s.goesFirst(q, j, now), used: max(q.used, s.virtualTime), served: q.served}
		if c.precedes(best) {
			best = c
		}
	}

	if s.running == 0 || s.running < maxRunning && best.isWoken {
		return best.tenant, best.job
	}
	return "", nil
}

func (s *Schedule) goesFirst(q *queue, j *job, now time.Time) bool {
	return q.isWoken && s.isProvisional(j, now)
}

func (s *Schedule) begin(q *queue, j *job, now time.Time) {
	q.used = max(q.used, s.virtualTime)
	q.isRunning = true
	s.running++

	if isInTurn := !s.goesFirst(q, j, now); isInTurn {
		s.virtualTime = q.used
	}
}

func (s *Schedule) end(q *queue, cost time.Duration) {
	q.used += cost
	q.isRunning = false
	s.running--
}

// interval returns the time from the start of a live task to the start of the next. A tenant that can wait does so until the
// live analyses of all tenants together take about one part in liveCostFactor of the time.
func (s *Schedule) interval(q *queue, o Outcome, now time.Time) time.Duration {
	if o.IsUndecided {
		return minInterval
	}

	own := min(max(ownCostFactor*q.liveCost, minInterval), maxInterval)
	if o.Wait == 0 {
		return own
	}

	var others time.Duration

	for _, other := range s.tenants {
		if other != q && now.Sub(other.served) <= MaxLive {
			others += other.liveCost
		}
	}
	return min(max(own, o.Wait, liveCostFactor*others), MaxWait)
}

// IsRunning reports whether a task of a tenant has started and not ended.
func (s *Schedule) IsRunning(tenant string) bool {
	q := s.tenants[tenant]
	return q != nil && q.isRunning
}
