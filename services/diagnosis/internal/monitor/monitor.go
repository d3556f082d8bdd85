// Package monitor keeps the incidents and service states of all tenants up to date.
//
// Its work follows harm. An analysis passes the recent telemetry of all services through detection, and reads more of the
// harmed ones. Between analyses, it watches the request ledger for new alerts.
//
// One goroutine polls and watches all tenants, and analyses run beside it as package schedule permits. Analyses are
// idempotent, so a restart repeats those that followed the last checkpoint.
package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/facts/steady"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/announce"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
	"github.com/triflow/triflow/services/diagnosis/internal/source"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	pollInterval = 500 * time.Millisecond
	// pollTimeout limits how long services appear healthy while the anomaly service is unresponsive.
	pollTimeout        = 5 * time.Second
	checkpointInterval = 10 * time.Second
	retryDelay         = 5 * time.Second
	// A warning is logged once per warnInterval while an analysis is overdue by warnDelay.
	warnDelay, warnInterval = 30 * time.Second, time.Minute
	// maxFailures is the number of retries after which a range that cannot be analyzed is skipped.
	maxFailures = 3
	// memoryDelay is the wait of a replay that lacked memory. Each attempt may pause the processing of telemetry.
	memoryDelay = 30 * time.Second
	// maxIdleTime limits the reported time without telemetry.
	maxIdleTime = 24 * time.Hour
	// maxInvalidations limits the calls of Invalidate per tenant between two polls.
	maxInvalidations = 1000
)

// Deps holds the Monitor's dependencies.
type Deps struct {
	Log         *slog.Logger
	Meter       metric.Meter
	Now         func() time.Time
	Source      *source.Source
	Facts       FactReader
	Explain     Explainer
	Store       *store.Store
	Checkpoints *checkpoint.Store
	Anomaly     anomalies.Client
	Knowledge   *knowledge.Base
	Memory      *membudget.Budget // may be nil
	// InputEnd, if set, delays all analyses until it is closed and the writes have ended.
	InputEnd <-chan struct{}
}

// Monitor maintains incidents. Calls to Step and Run must be serialized; the other methods are safe
// for concurrent use.
type Monitor struct {
	*announce.Announcer
	deps     Deps
	started  time.Time
	failures metric.Int64Counter
	duration metric.Float64Histogram

	cursor   uint64
	saved    []byte // the last checkpoint
	savedAt  time.Time
	warnedAt time.Time // zero unless analysis is behind

	mu       sync.Mutex // guards the fields below
	schedule *schedule.Schedule
	tenants  map[string]*tenantState
	polled   time.Time // the start of the last successful poll
	pollErr  error
}

// tenantState belongs to the analysis of the tenant while one runs, and otherwise to the goroutine that polls. Both
// hold Monitor.mu to write the fields that other goroutines read. Only the polling goroutine uses unscheduled.
type tenantState struct {
	// polled is the start of the last poll whose ranges were scheduled. unscheduled has those of later polls, which wait
	// for the end of the running analysis.
	polled      time.Time
	unscheduled []evidence.Range

	coverage schedule.Coverage
	future   futureFilter
	streams  streams
	health   HealthReport
	// written is the wall-clock time of the last poll that found new telemetry.
	written time.Time
	// steadySince is when telemetry began to arrive without pauses, and outageReported when its
	// absence was last reported.
	steadySince, outageReported time.Time
	// ordinaryPause is how long the tenant often sends nothing. It is 0 if it sends metrics, which never pause.
	ordinaryPause time.Duration
	// redactions is the value of store.View.Redactions to which health and the opened traces correspond.
	redactions  int
	invalidated []evidence.Time
	// usual has the ongoing deviations that are no incidents, because earlier days had them too.
	usual []rca.Run
	// assessed is the wall-clock time at which health last changed.
	assessed time.Time
	// attributesSince is the next collect.Request.AttributesSince. It is 0 unless requests are harmed.
	attributesSince evidence.Time
	// harmed is the next collect.Request.Services. It has the harmed services of the last analysis, and those that the watch has
	// found since.
	harmed []string
	// windows caches the input of package steady, by the end of each window.
	windows     map[int64]*steady.Window
	comparisons comparisons
	// isExplaining is true while a diagnosis runs.
	isExplaining atomic.Bool
	// hasFailedToExplain is true if the last one has panicked.
	hasFailedToExplain bool
	watchState
}

// following returns the first data after t, unless it has future timestamps.
func (s *tenantState) following(t evidence.Time, now time.Time) (evidence.Range, bool) {
	r, ok := s.coverage.Following(t)
	return r, ok && r.Start.UTC().Before(now)
}

// New returns a Monitor that resumes from the checkpoint in deps.Store.
func New(deps Deps) (*Monitor, error) {
	inst := instrument.NewSet(deps.Meter, "triflow.diagnosis.")
	m := &Monitor{
		deps: deps, started: deps.Now(), schedule: schedule.New(collect.SettleTime), tenants: map[string]*tenantState{},
		Announcer: announce.New(deps.Log, inst),
		failures:  inst.Counter("polls.failed", "{poll}", "Polls that failed to update incidents."),
		duration:  inst.FloatHistogram("analysis.duration", "s", "Time to read and analyze one range of a tenant.", 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30),
	}
	return m, errors.Join(inst.Err(), m.restore())
}

// Run analyzes new telemetry until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()

	var analyses sync.WaitGroup
	ended := make(chan struct{}, 1)

	for ctx.Err() == nil {
		if task, ok := m.start(ctx); ok {
			analyses.Go(func() {
				m.run(ctx, task)

				select {
				case ended <- struct{}{}:
				default:
				}
			})
		}

		select {
		case <-ticker.C:
		case <-ended:
		case <-ctx.Done():
		}
	}

	analyses.Wait()
	m.save()
}

// Step is one iteration of Run that waits for its analysis. It reports whether one was due.
func (m *Monitor) Step(ctx context.Context) bool {
	task, ok := m.start(ctx)
	if ok {
		m.run(ctx, task)
	}
	return ok
}

// start polls for new telemetry, watches the ledger and returns the task to run, if there is one.
func (m *Monitor) start(ctx context.Context) (task schedule.Task, ok bool) {
	if m.deps.Now().Sub(m.savedAt) >= checkpointInterval {
		m.save()
	}

	err := m.poll(ctx)
	if err != nil {
		m.reportFailure(ctx, m.pollErr == nil, err)
	}

	if m.awaitsInput() {
		return task, false
	}

	// Reading telemetry takes memory that the process may not have.
	readCtx, cancel := m.deps.Memory.WithInterrupt(ctx)
	defer cancel()

	if err == nil && readCtx.Err() == nil {
		m.watch(readCtx)
	}
	if err == nil {
		m.reportOutages(ctx)
	}

	m.dispatchOpinions(ctx)

	m.mu.Lock()
	defer m.mu.Unlock()

	m.pollErr = err
	m.reportDelay(m.schedule.Delay(m.deps.Now()))

	if err != nil || readCtx.Err() != nil {
		return task, false
	}

	if task, ok = m.schedule.Start(m.deps.Now()); ok {
		m.state(task.Tenant) // only this goroutine adds tenants
	}
	return task, ok
}

// awaitsInput reports whether a finite input has yet to be stored completely.
func (m *Monitor) awaitsInput() bool {
	if m.deps.InputEnd == nil {
		return false
	}

	select {
	case <-m.deps.InputEnd:
	default:
		return true
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	// The wait must exceed SettleTime. Writes at the same instant have revisions that are microseconds ahead
	// of the clock, so the snapshot would still be incomplete when exactly SettleTime has passed.
	for _, state := range m.tenants {
		if m.deps.Now().Sub(state.written) <= collect.SettleTime {
			return true
		}
	}
	return false
}

// reportDelay logs when analysis falls behind and when it has caught up.
func (m *Monitor) reportDelay(delay time.Duration) {
	switch now := m.deps.Now(); {
	case delay >= warnDelay && now.Sub(m.warnedAt) >= warnInterval:
		m.deps.Log.Warn("incident analysis is falling behind", "delay", delay.Round(time.Second))
		m.warnedAt = now
	case delay == 0 && !m.warnedAt.IsZero():
		m.deps.Log.Info("incident analysis has caught up")
		m.warnedAt = time.Time{}
	}
}

// state returns the state of a tenant, adding it if necessary. The caller holds m.mu.
func (m *Monitor) state(name string) *tenantState {
	if m.tenants[name] == nil {
		m.tenants[name] = &tenantState{polled: m.polled, windows: map[int64]*steady.Window{}}
	}
	return m.tenants[name]
}

// run analyzes a task and reports the outcome to the schedule.
func (m *Monitor) run(ctx context.Context, task schedule.Task) {
	uninterrupted := tenant.NewContext(ctx, task.Tenant)

	ctx, cancel := m.deps.Memory.WithInterrupt(uninterrupted)
	defer cancel()

	started := m.deps.Now()

	outcome, err := m.analyze(ctx, task)
	if err != nil && !errors.Is(err, store.ErrConflict) && uninterrupted.Err() == nil {
		if err := m.alertFromLedger(uninterrupted, task); err != nil {
			m.deps.Log.Debug("failed to update alerts from the request ledger", "tenant", task.Tenant, "error", err)
		}
	}

	now := m.deps.Now()
	m.duration.Record(ctx, now.Sub(started).Seconds())
	m.deps.Log.Debug("analyzed a time range", "tenant", task.Tenant, "data_end", task.Range.End.UTC(), "duration", now.Sub(started))

	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case err == nil:
		m.schedule.Done(task, outcome, now)
	case isInterrupted(ctx):
		m.retryInterrupted(task, now)
	case errors.Is(err, store.ErrConflict), errors.Is(err, errDense):
		m.schedule.Retry(task, 0, now)
	case task.Failures >= maxFailures && isPermanent(err):
		m.deps.Log.Error("skipped a time range that cannot be analyzed", "tenant", task.Tenant, "start", task.Range.Start.UTC(), "end", task.Range.End.UTC(), "error", err)
		m.schedule.Done(task, schedule.Outcome{}, now)
	default:
		m.reportFailure(ctx, task.Failures == 0, fmt.Errorf("tenant %s: %w", task.Tenant, err))
		m.schedule.Retry(task, retryDelay, now)
	}
}

// isInterrupted reports whether ctx was canceled for lack of memory.
func isInterrupted(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), membudget.ErrCritical)
}

// retryInterrupted schedules the repetition of a task that lacked memory. The caller holds m.mu.
func (m *Monitor) retryInterrupted(task schedule.Task, now time.Time) {
	if task.Failures == 0 {
		m.deps.Log.Warn("an analysis lacked memory and is repeated; incidents may lack a cause or resolve late",
			"tenant", task.Tenant, "start", task.Range.Start.UTC(), "end", task.Range.End.UTC())
	}

	delay := memoryDelay
	if task.Provisional {
		delay = retryDelay
	}

	m.schedule.Retry(task, delay, now)
}

// isPermanent reports whether err is due to the data in a range instead of an outage or overload.
func isPermanent(err error) bool {
	permanent := []codes.Code{codes.InvalidArgument, codes.ResourceExhausted, codes.Internal}
	return errors.Is(err, errPanic) || slices.Contains(permanent, status.Code(err))
}

// reportFailure counts a failure and logs the first of a sequence.
func (m *Monitor) reportFailure(ctx context.Context, first bool, err error) {
	if ctx.Err() != nil {
		return
	}
	m.failures.Add(ctx, 1)
	if first {
		m.deps.Log.Warn("failed to update incidents", "error", err)
	}
}

// Invalidate schedules another analysis of the telemetry that follows t.
func (m *Monitor) Invalidate(tenant string, t evidence.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if state := m.tenants[tenant]; state != nil && len(state.invalidated) < maxInvalidations {
		state.invalidated = append(state.invalidated, t)
	}
}

// AnalyzedTime returns the wall-clock time before which all stored telemetry of a tenant has been
// analyzed. It is zero if that is not known yet.
func (m *Monitor) AnalyzedTime(tenant string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()

	polled := m.polled
	if state := m.tenants[tenant]; state != nil {
		polled = state.polled
	}
	return m.schedule.AnalyzedTime(tenant, polled)
}

// Delay returns how long the oldest analysis has been due, or for how long polls have failed.
func (m *Monitor) Delay() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()

	lastPoll := m.polled
	if lastPoll.IsZero() {
		lastPoll = m.started
	}
	return max(m.schedule.Delay(m.deps.Now()), m.deps.Now().Sub(lastPoll))
}

// IdleTime returns how long polls have found no new telemetry of a tenant, up to a day.
func (m *Monitor) IdleTime(tenant string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if state := m.tenants[tenant]; state != nil && !state.written.IsZero() {
		return min(max(0, state.polled.Sub(state.written)), maxIdleTime)
	}
	return maxIdleTime
}

// Health returns the latest assessment of a tenant's services, with unknown states if it is outdated.
// It fails only if telemetry is unavailable and no services are known.
func (m *Monitor) Health(tenant string) (HealthReport, error) {
	redactions := m.deps.Store.View(tenant).Redactions
	m.mu.Lock()
	defer m.mu.Unlock()

	switch state := m.tenants[tenant]; {
	case state == nil || len(state.health.Services) == 0:
		return HealthReport{}, m.pollErr
	case m.pollErr != nil:
		return state.health.Unknown("The anomaly service is unreachable."), nil
	case m.deps.Now().After(state.health.Expiry) || state.redactions != redactions:
		return state.health.Unknown("No recent telemetry has been analyzed."), nil
	default:
		return state.health, nil
	}
}
