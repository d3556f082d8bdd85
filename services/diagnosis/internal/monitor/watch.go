package monitor

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

const (
	// The request ledger of a tenant is watched for at most one part in watchCostFactor of the time.
	watchCostFactor = 4
	// An anomaly divides the time between overviews by anomalySpeedup.
	anomalySpeedup = 3
	// Overviews delay the diagnosis of a new harm. Those that omit services therefore take at most one part in
	// overviewCostFactor of the time, unless they would be more than maxOverviewInterval apart.
	// Beyond that the cache would expire, and each slow overview would cause another.
	overviewCostFactor, maxOverviewInterval = 10, collect.MaxReadInterval
	// minOverviewPause is the first wait after an overview has lacked memory. It doubles up to maxOverviewInterval.
	minOverviewPause = 30 * time.Second
	// firstCohortBaseline is the time before a harm for which the first diagnosis reads the attributes of
	// traces. Reading all of them would delay the notification by seconds. The next diagnosis does.
	firstCohortBaseline = 3 * time.Minute
)

// overviewState is the result of the last overview of a tenant.
type overviewState struct {
	omitsServices bool
	// lastOverview and nextOverview are wall-clock times.
	lastOverview, nextOverview time.Time
	// pause is the time between them if an analysis has lacked memory since the last complete overview, and otherwise 0.
	pause time.Duration
	// causes and suspects have the IDs of the entities that the next neighborhood must include.
	causes, suspects []string
}

func (s *overviewState) setOverview(f findings, started, now time.Time) {
	*s = overviewState{omitsServices: len(f.Snapshot.Omitted) > 0, lastOverview: started}

	interval := min(time.Duration(size(f.Snapshot))*idlePerSeries, maxIdle)
	if s.omitsServices {
		interval = max(interval, min(overviewCostFactor*now.Sub(started), maxOverviewInterval))
	}

	s.nextOverview = started.Add(interval)
	s.addSuspects(f)
}

// postponeOverview records that an analysis lacked memory. Until an overview completes, the tenant is treated as a
// large one: its request ledger is watched, and a harm is diagnosed in a reduced neighborhood.
func (s *overviewState) postponeOverview(now time.Time) {
	s.omitsServices = true
	s.pause = min(max(2*s.pause, minOverviewPause), maxOverviewInterval)
	s.lastOverview = now
	s.nextOverview = now.Add(s.pause)
}

func (s *overviewState) lacksMemory() bool { return s.pause > 0 }

// size returns about the number of stored series behind s.
func size(s *evidence.Snapshot) int {
	n := len(s.Series)
	for i := range s.Entries {
		n += len(s.Entries[i].Charges)
	}
	return n
}

// addSuspects adds the entities of the incidents of f, and reports whether one of their causes is new.
func (s *overviewState) addSuspects(f findings) (hasNewCause bool) {
	for _, i := range f.incidents {
		s.suspects = append(s.suspects, i.Impact.Entities...)

		if len(i.Diagnosis.Causes) == 0 {
			continue
		}

		if id := i.Diagnosis.Causes[0].Entity; !slices.Contains(s.causes, id) {
			s.causes = append(s.causes, id)
			hasNewCause = true
		}
	}

	slices.Sort(s.suspects)
	s.suspects = slices.Compact(s.suspects)
	return hasNewCause
}

// addAlert adds the owner and the harmed entries of an alert.
func (s *overviewState) addAlert(a *detect.Alert) {
	if a.Owner != "" && !slices.Contains(s.causes, a.Owner) {
		s.causes = append(s.causes, a.Owner)
	}

	for _, m := range a.Members {
		s.suspects = append(s.suspects, m.Service)
	}

	slices.Sort(s.suspects)
	s.suspects = slices.Compact(s.suspects)
}

// watchState is the result of watching the request ledger of a tenant.
type watchState struct {
	// watched is the value of tenantState.written at the last look, and nextWatch the earliest time of the next.
	watched, nextWatch time.Time
	// seen describes the ledger at the last look, and alerts has its open alerts.
	seen   requestCount
	alerts []*detect.Alert
	// isHastened is true if a new fault awaits its first analysis.
	isHastened bool
}

// watch brings forward the analysis of the tenants that have new harm. A failure only leaves that harm to the
// regular analysis, which reports the error.
func (m *Monitor) watch(ctx context.Context) {
	m.mu.Lock()
	waiting := m.schedule.Waiting(m.deps.Now())
	idle := m.schedule.Idle(m.deps.Now())
	m.mu.Unlock()

	for name, r := range waiting {
		ctx := tenant.NewContext(ctx, name)
		state := m.tenants[name]

		// While an incident is active, its analyses see a new harm, unless they omit services.
		if state == nil || state.isActive && !state.omitsServices {
			continue
		}

		m.watchLedger(ctx, state, r)

		if _, isIdle := idle[name]; isIdle && !state.isHastened {
			m.watchAnomalies(ctx, state, r.End)
		}
	}
}

// watchLedger hastens the analysis of a tenant if the request ledger has a new alert, or one is more severe.
func (m *Monitor) watchLedger(ctx context.Context, state *tenantState, written evidence.Range) {
	started := m.deps.Now()
	if state.written.Equal(state.watched) || started.Before(state.nextWatch) {
		return
	}

	earlier := state.alerts
	err := m.updateAlerts(ctx, state, written)

	now := m.deps.Now()
	state.watched = state.written
	state.nextWatch = started.Add(watchCostFactor * now.Sub(started))

	if err != nil {
		state.nextWatch = now.Add(retryDelay)
		return
	}

	var news *detect.Alert

	for _, a := range state.alerts {
		state.addAlert(a)

		if !hasAlert(earlier, a) {
			news = a
		}
	}

	if news == nil {
		return
	}

	m.deps.Log.Debug("found a new fault in the request ledger", "tenant", tenant.FromContext(ctx), "owner", news.Owner,
		"start", news.Range.Start.UTC(), "data_end", written.End.UTC(), "duration", now.Sub(started))

	state.isHastened = true
	if state.attributesSince == 0 {
		state.attributesSince = news.Range.Start.Add(-firstCohortBaseline)
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.schedule.Hasten(tenant.FromContext(ctx), now)
}

// hasAlert reports whether one of the alerts has the owner and the kind of a, and at least its severity.
func hasAlert(alerts []*detect.Alert, a *detect.Alert) bool {
	for _, other := range alerts {
		if other.Owner == a.Owner && other.Kind == a.Kind && other.Severity >= a.Severity {
			return true
		}
	}

	return false
}

// updateAlerts runs detection from the latest checkpoint to the end of a range. It keeps no checkpoint, because the
// ledger alone does not tell which service an address belongs to.
func (m *Monitor) updateAlerts(ctx context.Context, state *tenantState, written evidence.Range) (err error) {
	defer recoverAsError(&err)

	name := tenant.FromContext(ctx)

	resumed, err := m.deps.Checkpoints.For(name, written)
	if err != nil {
		return err
	}

	r := evidence.Range{Start: max(resumed.Time, written.Start.Add(-checkpoint.History)), End: written.End}
	r.Start = min(r.Start, written.Start)

	ledger, err := m.deps.Source.Collect(ctx, collect.Request{Range: r, Scope: collect.Ledger, Checkpoint: resumed.State})
	if err != nil {
		return err
	}

	// Most writes are logs and metrics, which change no entry.
	seen := countRequests(ledger)
	if seen == state.seen {
		return nil
	}

	detection := detect.Resume(ledger)
	detection.Advance(ledger, r.End, incident.Dismissals(m.deps.Store.View(name).Known()))

	state.seen = seen
	state.alerts = slices.DeleteFunc(detection.Alerts, func(a *detect.Alert) bool { return a.Status == detect.Resolved })

	return nil
}

// requestCount tells whether two snapshots of the scope collect.Ledger differ.
type requestCount struct {
	lastWindow evidence.Time
	requests   float64
}

func countRequests(ledger *evidence.Snapshot) (c requestCount) {
	for i := range ledger.Entries {
		e := &ledger.Entries[i]

		for j, requests := range e.Requests {
			c.lastWindow = max(c.lastWindow, e.Times[j])
			c.requests += requests
		}
	}

	return c
}

// watchAnomalies brings forward the overview of a tenant in which the streaming detector has found a symptom.
// This covers the harm that the entries do not show, such as that in metrics.
func (m *Monitor) watchAnomalies(ctx context.Context, state *tenantState, end evidence.Time) {
	now := m.deps.Now()
	earliest := state.lastOverview.Add(state.nextOverview.Sub(state.lastOverview) / anomalySpeedup)

	if now.Before(earliest) || !anomalies.HasNewHarm(ctx, m.deps.Anomaly, m.deps.Knowledge.Metrics, end.UTC()) {
		return
	}

	state.nextOverview = now

	m.mu.Lock()
	defer m.mu.Unlock()

	m.schedule.Wake(tenant.FromContext(ctx), now)
}
