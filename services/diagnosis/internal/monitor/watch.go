package monitor

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

const (
	// The entries of a tenant are watched for at most one part in watchCostFactor of the time.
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
// large one: its entries are watched, and a harm is diagnosed in a reduced neighborhood.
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

// addFault adds the owner and the harmed entries of a fault in the request ledger.
func (s *overviewState) addFault(f owner.Fault) {
	if f.Owner != "" && !slices.Contains(s.causes, f.Owner) {
		s.causes = append(s.causes, f.Owner)
	}

	for _, share := range f.Shares {
		s.suspects = append(s.suspects, share.Entry.Entity)
	}

	slices.Sort(s.suspects)
	s.suspects = slices.Compact(s.suspects)
}

// watchState is the result of watching the entries of a tenant.
type watchState struct {
	// watched is the value of tenantState.written at the last look, and nextWatch the earliest time of the next.
	watched, nextWatch time.Time
	// lastNormal describes the last look that found no abnormal entry.
	lastNormal requestCount
	// owners has those of the ongoing faults at the last look.
	owners []string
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

		m.watchEntries(ctx, state, r)

		if _, isIdle := idle[name]; isIdle && !state.isHastened {
			m.watchAnomalies(ctx, state, r.End)
		}
	}
}

// watchEntries hastens the analysis of a tenant if the request ledger has a fault with a new owner.
func (m *Monitor) watchEntries(ctx context.Context, state *tenantState, written evidence.Range) {
	started := m.deps.Now()
	if state.written.Equal(state.watched) || started.Before(state.nextWatch) {
		return
	}

	faults, err := m.findFaults(ctx, state, written)
	now := m.deps.Now()
	state.watched = state.written
	state.nextWatch = started.Add(watchCostFactor * now.Sub(started))

	if err != nil {
		state.nextWatch = now.Add(retryDelay)
		return
	}

	earlier := state.owners
	state.owners = nil
	isNew, onset := false, written.End

	for _, f := range faults {
		state.addFault(f)
		state.owners = append(state.owners, f.Owner)
		isNew = isNew || !slices.Contains(earlier, f.Owner)
		onset = min(onset, f.Range.Start)
	}

	if !isNew {
		return
	}

	m.deps.Log.Debug("found a new fault in the request ledger", "tenant", tenant.FromContext(ctx), "owners", state.owners,
		"start", onset.UTC(), "data_end", written.End.UTC(), "duration", now.Sub(started))

	state.isHastened = true
	if state.attributesSince == 0 {
		state.attributesSince = onset.Add(-firstCohortBaseline)
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.schedule.Hasten(tenant.FromContext(ctx), now)
}

// findFaults returns the ongoing faults in the request ledger. It reads the ledger only of the services with an
// abnormal entry.
func (m *Monitor) findFaults(ctx context.Context, state *tenantState, written evidence.Range) (_ []owner.Fault, err error) {
	defer recoverAsError(&err)

	known := m.deps.Store.View(tenant.FromContext(ctx)).Known()
	req := collect.Request{Range: state.coverage.Expand(written, known), Scope: collect.Entries}

	entries, err := m.deps.Source.Collect(ctx, req)
	if err != nil {
		return nil, err
	}

	// Most writes are logs and metrics, which change no entry.
	seen := countRequests(entries)
	if seen == state.lastNormal {
		return nil, nil
	}

	req.Scope = collect.Ledger
	req.Services = rca.Suspects(entries, known...)

	if len(req.Services) == 0 {
		state.lastNormal = seen
		return nil, nil
	}

	ledger, err := m.deps.Source.Collect(ctx, req)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rca.Locate(ledger, known...), func(f owner.Fault) bool { return !f.Ongoing }), nil
}

// requestCount tells whether two snapshots of the scope collect.Entries differ.
type requestCount struct {
	lastWindow evidence.Time
	requests   float64
}

func countRequests(entries *evidence.Snapshot) (c requestCount) {
	for i := range entries.Series {
		s := &entries.Series[i]

		for j, requests := range s.Counts {
			c.lastWindow = max(c.lastWindow, s.Times[j])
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
