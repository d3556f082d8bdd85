package follow

import (
	"cmp"
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// warnInterval is the time between two warnings that detection is behind.
	warnInterval = time.Minute
	// retryDelay follows a failed turn, whose repetition repeats its explanations.
	retryDelay = 2 * time.Second
	// maxCatchUpTime is the time after a pause in which that pause can still delay a page.
	maxCatchUpTime = time.Minute
	// maxIdleTime limits the reported time without telemetry.
	maxIdleTime = 24 * time.Hour
)

// tenantState is the progress of a tenant. Its times are wall-clock times.
type tenantState struct {
	loop *evidencev1.LoopPosition
	// applied is the latest event time that the loop had judged without an update that waited.
	applied int64
	// written is the time of the last poll that found later telemetry.
	written time.Time
	// All telemetry that was stored before analyzed is reflected in the incidents. The same is true of pending once the loop
	// has reached the event time pendingEnd.
	analyzed, pending time.Time
	pendingEnd        int64
	// failingSince is zero unless the last turn has failed. failed is the time of the latest failure.
	failingSince, failed time.Time
	// changes has the event times of the reported changes that no explanation has seen.
	changes []evidence.Time
	// services caches the result of Follower.services from the time listed.
	services map[string]knownService
	listed   time.Time
}

// notePoll records the result of a poll. It reports whether the previous poll has failed.
func (f *Follower) notePoll(started time.Time, loops []*evidencev1.LoopPosition, err error) (wasFailing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	wasFailing = f.pollErr != nil

	if f.pollErr = err; err != nil {
		return wasFailing
	}

	for _, loop := range loops {
		if f.tenants[loop.GetTenant()] == nil {
			f.tenants[loop.GetTenant()] = &tenantState{analyzed: f.polled}
		}

		f.tenants[loop.GetTenant()].advance(loop, started)
	}

	if now := f.deps.Now(); !f.polled.IsZero() && now.Sub(f.polled) >= event.LateDelay {
		f.pause = evidence.Range{Start: evidence.TimeOf(f.polled), End: evidence.TimeOf(now)}
	}

	f.polled = started

	return wasFailing
}

// pausedDuring returns the time for which the latest pause of the follower has held up the detection of a fault.
func (f *Follower) pausedDuring(fault evidence.Range) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.deps.InputEnd != nil || evidence.TimeOf(f.deps.Now()).Sub(f.pause.End) > maxCatchUpTime {
		return 0
	}

	return max(0, f.pause.End.Sub(max(f.pause.Start, fault.Start)))
}

func (s *tenantState) advance(loop *evidencev1.LoopPosition, now time.Time) {
	switch {
	case s.loop == nil: // the telemetry may precede the process
		s.written = time.UnixMilli(min(loop.GetStored(), now.UnixMilli()))
	case loop.GetStored() != s.loop.GetStored(), loop.GetJudged() > s.loop.GetJudged() && loop.GetJudged() < loop.GetStored():
		s.written = now
	}

	s.loop = loop

	if !loop.GetDue() {
		s.applied = loop.GetJudged()
	}

	if !s.pending.IsZero() && !loop.GetDue() && loop.GetJudged() >= s.pendingEnd {
		s.analyzed = s.pending
		s.pending = time.Time{}
	}

	switch {
	case !loop.GetDue() && loop.GetJudged() >= loop.GetStored() && len(s.changes) == 0:
		s.analyzed = now
	case s.pending.IsZero():
		s.pending = now
		s.pendingEnd = min(loop.GetStored(), now.UnixMilli())
	}
}

// noteTurn records the result of the turn of a tenant. It reports whether its previous turn has failed.
func (f *Follower) noteTurn(name string, err error) (wasFailing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	s := f.tenants[name]
	wasFailing = !s.failingSince.IsZero()

	if err == nil {
		s.failingSince = time.Time{}
		return wasFailing
	}

	s.failed = f.deps.Now()
	s.failingSince = cmp.Or(s.failingSince, s.failed)

	return wasFailing
}

// awaitsRetry reports whether the turn of a tenant has just failed.
func (f *Follower) awaitsRetry(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	return f.deps.Now().Sub(f.tenants[name].failed) < retryDelay
}

// reportDelay logs when detection falls behind and when it has caught up.
func (f *Follower) reportDelay() {
	if f.deps.InputEnd != nil {
		return
	}

	switch now, delay := f.deps.Now(), f.Delay(); {
	case delay >= dispatch.LateDelay && now.Sub(f.warnedAt) >= warnInterval:
		f.deps.Log.Warn("incident analysis is falling behind", "delay", delay.Round(time.Second))
		f.warnedAt = now
	case delay < dispatch.LateDelay/2 && !f.warnedAt.IsZero():
		f.deps.Log.Info("incident analysis has caught up")
		f.warnedAt = time.Time{}
	}
}

// AnalyzedTime returns the wall-clock time before which all stored telemetry of a tenant has been analyzed. It is zero if
// that is not known yet.
func (f *Follower) AnalyzedTime(tenant string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()

	if s := f.tenants[tenant]; s != nil {
		return s.analyzed
	}

	return f.polled
}

// AnalyzedUntil returns the event time up to which the telemetry of a tenant has been analyzed. It returns false if none
// awaits analysis.
func (f *Follower) AnalyzedUntil(tenant string) (evidence.Time, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	s := f.tenants[tenant]
	if s == nil || !s.loop.GetDue() || s.loop.GetJudged() == 0 {
		return 0, false
	}

	return evidence.Time(s.loop.GetJudged()), true
}

// Judged returns the event time in Unix milliseconds up to which the stored incidents of a tenant reflect its alerts, or 0.
func (f *Follower) Judged(tenant string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()

	if s := f.tenants[tenant]; s != nil {
		return s.applied
	}

	return 0
}

// Delay returns the longest time by which a live tenant is behind, or for which polls or turns have failed.
func (f *Follower) Delay() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	now := f.deps.Now()

	delay := now.Sub(f.started)
	if !f.polled.IsZero() {
		delay = now.Sub(f.polled)
	}

	for _, s := range f.tenants {
		delay = max(delay, time.Duration(s.loop.GetDelay())*time.Millisecond)

		if !s.failingSince.IsZero() {
			delay = max(delay, now.Sub(s.failingSince))
		}
	}

	return delay
}

// IdleTime returns how long polls have found no new telemetry of a tenant, up to a day.
func (f *Follower) IdleTime(tenant string) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	return f.idleTime(f.tenants[tenant])
}

// idleTime requires f.mu. s may be nil.
func (f *Follower) idleTime(s *tenantState) time.Duration {
	if s == nil {
		return maxIdleTime
	}

	return min(max(0, f.polled.Sub(s.written)), maxIdleTime)
}

// ShortestIdleTime returns how long all tenants have sent no telemetry, up to a day.
func (f *Follower) ShortestIdleTime() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	shortest := maxIdleTime
	for _, s := range f.tenants {
		shortest = min(shortest, f.idleTime(s))
	}

	return shortest
}

// ObserveIdleTime exports ShortestIdleTime as a gauge until the result is unregistered.
func (f *Follower) ObserveIdleTime() (metric.Registration, error) {
	set := instrument.NewSet(f.deps.Meter, "triflow.diagnosis.")
	idle := set.FloatGauge("idle", "s", "Time for which all tenants have sent no telemetry.")

	return set.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveFloat64(idle, f.ShortestIdleTime().Seconds())
		return nil
	})
}
