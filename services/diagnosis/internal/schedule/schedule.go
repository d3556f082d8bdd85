// Package schedule decides which event-time range of which tenant to analyze next.
//
// A short range of new data is live. Each live analysis sets the time of the next, which Wake brings forward. A long range
// is a replay, which is analyzed in chunks once its writes pause. The history of a tenant is analyzed in order, and takes turns with
// its current data. See fair.go for the order of tenants.
package schedule

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// MaxLive is the longest range that counts as live, and the longest gap within one job.
	MaxLive = 5 * time.Minute
	// The interval between the live analyses of a tenant is ownCostFactor times their duration, within limits.
	minInterval, maxInterval = 5 * time.Second, 15 * time.Second
	ownCostFactor            = 10
	// liveCostFactor applies to the duration of the analyses of other tenants.
	liveCostFactor = 4
	// MaxWait limits Outcome.Wait. Service states expire soon after it.
	MaxWait = 45 * time.Second
	// A replay waits until it has not been written for quietTime, but at most for maxDelay.
	quietTime, maxDelay = 2 * time.Second, 10 * time.Second
	// MinChunk is the range analyzed at once. It doubles up to maxChunk while the data is sparse.
	MinChunk = 30 * time.Minute
	maxChunk = 4 * time.Hour
	// A chunk that lacked some stores is repeated at retryInterval until retryPeriod after its write.
	retryInterval, retryPeriod = 30 * time.Second, 15 * time.Minute
	// historyAge is the age from which a range waits for the earlier ones, on whose profiles it depends.
	historyAge = time.Hour
	// maxJobs limits the jobs of a tenant. Beyond it, the closest ones are merged.
	maxJobs = 256
	// unmodified is later than any telemetry.
	unmodified = evidence.Time(math.MaxInt64)
)

// job is a range that awaits analysis. Its other times are wall-clock times.
type job struct {
	evidence.Range
	// modified is the event time from which the range is known to have new telemetry.
	modified evidence.Time
	// All writes that the incidents do not reflect yet happened between since and written.
	since, written time.Time
	// due is the earliest time of the analysis. New writes do not postpone it beyond deadline.
	due, deadline time.Time
	served        time.Time
	chunk         time.Duration
	replay        bool
	failures      int
}

func (j *job) isHistory(now time.Time) bool { return now.Sub(j.End.UTC()) > historyAge }

type queue struct {
	jobs   []*job // sorted by start
	served time.Time
	// historyServed is the time of the last task of any history job.
	historyServed time.Time
	// nextLive is the earliest time of the next provisional task.
	nextLive time.Time
	share
}

// Schedule holds the ranges that await analysis. It is not safe for concurrent use, and Add must not
// be called for a tenant between Start and the corresponding Done or Retry.
type Schedule struct {
	settleTime time.Duration
	tenants    map[string]*queue
	// running is the number of tasks that have started and not ended.
	running int
	// virtualTime is the largest share.used with which a task has started in its turn.
	virtualTime time.Duration
}

// New returns an empty Schedule. settleTime is the time without writes after which data is complete.
func New(settleTime time.Duration) *Schedule {
	return &Schedule{settleTime: settleTime, tenants: map[string]*queue{}}
}

// Add records that r was written between since and now.
func (s *Schedule) Add(tenant string, r evidence.Range, since, now time.Time) {
	s.add(tenant, r, r.Start, since, now)
}

// Repeat is like Add for a range whose telemetry may already have been analyzed.
func (s *Schedule) Repeat(tenant string, r evidence.Range, since, now time.Time) {
	s.add(tenant, r, unmodified, since, now)
}

func (s *Schedule) add(tenant string, r evidence.Range, modified evidence.Time, since, now time.Time) {
	q := s.tenants[tenant]
	if q == nil {
		q = &queue{}
		s.tenants[tenant] = q
	}

	// The new job replaces those that are near it.
	j := &job{Range: r, modified: modified, since: since, written: now, deadline: now.Add(maxDelay)}
	q.absorbNear(j)

	j.chunk = retryChunk(max(0, j.failures-1))
	j.replay = j.Duration() > MaxLive

	j.due = earlier(now, j.deadline)
	if j.replay {
		j.due = earlier(now.Add(quietTime), j.deadline)
	} else if j.failures > 0 {
		j.due = earlier(q.served.Add(minInterval), j.deadline)
	}

	q.insert(j)
}

// absorbNear removes the jobs that are near j, and adds them to j.
func (q *queue) absorbNear(j *job) {
	r := j.Range

	var distant []*job
	for _, other := range q.jobs {
		if gap(other.Range, r) <= MaxLive {
			j.absorb(other)
		} else {
			distant = append(distant, other)
		}
	}

	q.jobs = distant
}

func (j *job) absorb(other *job) {
	j.Start, j.End = min(j.Start, other.Start), max(j.End, other.End)
	j.since, j.written = earlier(j.since, other.since), later(j.written, other.written)
	j.deadline, j.served = earlier(j.deadline, other.deadline), later(j.served, other.served)
	j.modified, j.failures = min(j.modified, max(other.modified, other.Start)), max(j.failures, other.failures)
}

func (q *queue) insert(j *job) {
	q.jobs = append(q.jobs, j)
	slices.SortStableFunc(q.jobs, func(a, b *job) int { return cmp.Compare(a.Start, b.Start) })
	if len(q.jobs) <= maxJobs {
		return
	}

	closest := 0
	for i := range len(q.jobs) - 1 {
		if gap(q.jobs[i].Range, q.jobs[i+1].Range) < gap(q.jobs[closest].Range, q.jobs[closest+1].Range) {
			closest = i
		}
	}
	q.jobs[closest].absorb(q.jobs[closest+1])
	q.jobs = slices.Delete(q.jobs, closest+1, closest+2)
}

// Task is a range to analyze.
type Task struct {
	Tenant string
	Range  evidence.Range
	// Written is the last part of Range, which is known to have new telemetry. It may be empty.
	Written evidence.Range
	// Pending has Range and the adjacent later data that awaits analysis.
	Pending evidence.Range
	// WriteTime is the wall-clock time at which the last write to the range was noticed.
	WriteTime time.Time
	// Provisional is true if the range is live and more data is expected.
	Provisional bool
	// Failures counts the preceding attempts.
	Failures int
	// Started is the wall-clock time of the call to Start.
	Started time.Time

	job *job
}

// Start returns the task to run now, if there is one. The caller must pass it to Done or Retry.
func (s *Schedule) Start(now time.Time) (Task, bool) {
	name, j := s.selectJob(now)
	if j == nil {
		return Task{}, false
	}

	s.begin(s.tenants[name], j, now)

	t := Task{
		Tenant: name, Range: evidence.Range{Start: j.Start, End: min(j.End, j.Start.Add(j.chunk))}, Pending: j.Range,
		Provisional: s.isProvisional(j, now), Failures: j.failures, WriteTime: j.written, job: j, Started: now,
	}
	t.Written = evidence.Range{Start: min(max(j.modified, j.Start), t.Range.End), End: t.Range.End}

	return t, true
}

func (s *Schedule) isProvisional(j *job, now time.Time) bool {
	return !j.replay && now.Sub(j.written) < s.settleTime
}

// dueTime returns the earliest time of the next task of a job.
func (s *Schedule) dueTime(q *queue, j *job) time.Time {
	if j.replay {
		return j.due
	}
	return later(j.due, earlier(q.nextLive, j.written.Add(s.settleTime)))
}

// Waiting returns, by tenant, the live ranges whose next analysis is not due yet or waits for that of another tenant.
func (s *Schedule) Waiting(now time.Time) map[string]evidence.Range {
	waiting := map[string]evidence.Range{}

	for name, q := range s.tenants {
		for _, j := range q.jobs {
			mustWait := s.dueTime(q, j).After(now) || s.running > 0 && !q.isWoken

			if s.isProvisional(j, now) && mustWait && !q.isRunning {
				waiting[name] = j.Range
			}
		}
	}
	return waiting
}

// Wake makes the live data of a tenant due at once, and gives it priority over other tenants.
func (s *Schedule) Wake(tenant string, now time.Time) {
	q := s.tenants[tenant]
	if q == nil {
		return
	}

	q.isWoken = true
	q.nextLive = earlier(q.nextLive, now)

	for _, j := range q.jobs {
		if s.isProvisional(j, now) && j.failures == 0 {
			j.due = earlier(j.due, now)
		}
	}
}

func (s *Schedule) next(q *queue, now time.Time) (next *job) {
	hasHistory := false

	for _, j := range q.jobs {
		if s.dueTime(q, j).After(now) {
			continue
		}
		if j.isHistory(now) {
			if hasHistory {
				continue
			}

			hasHistory = true
			j.served = q.historyServed
		}

		if s.goesFirst(q, j, now) {
			return j
		}

		if next == nil || j.served.Before(next.served) {
			next = j
		}
	}
	return next
}

// Outcome describes a completed analysis.
type Outcome struct {
	// Unsettled is the length of the last part of the range to analyze again when its writes have ended.
	Unsettled time.Duration
	// Partial is true if a store was unavailable.
	Partial bool
	// Sparse is true if a longer range would have been affordable.
	Sparse bool
	// IsUndecided is true if a decision about an incident awaits the next analysis.
	IsUndecided bool
	// Skipped is the length of the last part of the range that was left for the next task.
	Skipped time.Duration
	// Until, if set, is the time up to which the job must continue, because the task has changed incidents that last.
	Until evidence.Time
	// Wait is the time from the start of a live task for which the next one can wait. It is 0 while there is harm.
	Wait time.Duration
}

// Done records that a task has completed.
func (s *Schedule) Done(t Task, o Outcome, now time.Time) {
	q, j := s.charge(t, now), t.job
	t.Range.End = t.Range.End.Add(-o.Skipped)
	j.Start, j.failures = t.Range.End, 0

	if o.Until > j.End {
		j.End = o.Until
		j.replay = j.replay || j.Duration() > MaxLive
	}

	if !j.replay {
		q.isWoken = q.isWoken && o.IsUndecided && t.Provisional
		q.nextLive = t.Started.Add(s.interval(q, o, now))
	}

	j.chunk = min(2*j.chunk, maxChunk)
	if !o.Sparse {
		j.chunk = min(j.chunk, MinChunk)
	}

	q.jobs = slices.DeleteFunc(q.jobs, func(other *job) bool { return other.Start >= other.End })
	if again := s.repetition(t, o, now); again != nil {
		q.insert(again)
	}
}

// repetition returns the job that repeats a task whose data was incomplete, or nil.
func (s *Schedule) repetition(t Task, o Outcome, now time.Time) *job {
	j := t.job
	again := &job{Range: t.Range, modified: j.modified, since: j.since, written: j.written, served: now, chunk: MinChunk, replay: j.replay}
	switch age := t.Started.Sub(j.written); {
	case age < s.settleTime && (o.Unsettled > 0 || o.Partial):
		again.due = j.written.Add(s.settleTime)
		if !j.replay {
			again.Start = again.End - 1 // every analysis includes the preceding minutes

			// This lets AnalyzedTime follow live data, whose end is never settled.
			again.since = later(j.since, t.Started.Add(-2*s.settleTime))
		} else if !o.Partial {
			again.Start = max(again.Start, again.End.Add(-o.Unsettled))
		}
	case age < retryPeriod && o.Partial:
		again.due = now.Add(retryInterval)
	default:
		return nil
	}

	again.deadline = now.Add(maxDelay)
	return again
}

// Retry records that a task has failed. It is repeated after the delay, with a chunk that halves with
// each failure in case it was too expensive.
func (s *Schedule) Retry(t Task, delay time.Duration, now time.Time) {
	q := s.charge(t, now)

	// A task that keeps failing must not displace others.
	q.isWoken = false

	t.job.due = now.Add(delay)
	t.job.deadline = t.job.due
	t.job.chunk = retryChunk(t.job.failures)
	t.job.failures++
}

func retryChunk(failures int) time.Duration { return max(MinChunk>>failures, MaxLive) }

// charge accounts for the time that a task took and returns the queue of its tenant.
func (s *Schedule) charge(t Task, now time.Time) *queue {
	q, cost := s.tenants[t.Tenant], now.Sub(t.Started)
	q.served, t.job.served = now, now
	s.end(q, cost)

	if t.job.isHistory(now) {
		q.historyServed = now
	}

	if !t.job.replay {
		q.liveCost = cost
	}
	return q
}

// AnalyzedTime returns the time before which all writes of a tenant have been analyzed, given that
// those before polled have been added.
func (s *Schedule) AnalyzedTime(tenant string, polled time.Time) time.Time {
	q := s.tenants[tenant]
	if q == nil {
		return polled
	}

	for _, j := range q.jobs {
		polled = earlier(polled, j.since)
	}
	return polled
}

// Delay returns the longest time for which a range has been due.
func (s *Schedule) Delay(now time.Time) (longest time.Duration) {
	for _, q := range s.tenants {
		for _, j := range q.jobs {
			// A live job can be due before it was added, which is maxDelay before its deadline.
			longest = max(longest, now.Sub(later(s.dueTime(q, j), j.deadline.Add(-maxDelay))))
		}
	}
	return longest
}

// Pending returns the ranges that await analysis, by tenant.
func (s *Schedule) Pending() map[string][]evidence.Range {
	pending := map[string][]evidence.Range{}
	for name, q := range s.tenants {
		for _, j := range q.jobs {
			pending[name] = append(pending[name], j.Range)
		}
	}
	return pending
}

// gap returns the time between two ranges. It is negative if they overlap.
func gap(a, b evidence.Range) time.Duration { return max(a.Start, b.Start).Sub(min(a.End, b.End)) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
