package monitor

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
)

const (
	// The request ledger of a tenant is watched for at most one part in watchCostFactor of the time.
	watchCostFactor = 4
	// While detection is calm, that is one part in calmCostFactor, unless the looks would be more than maxCalm apart.
	calmCostFactor, maxCalm = 100, eventtime.Step
	// An anomaly divides the idle time between analyses by anomalySpeedup.
	anomalySpeedup = 3
	// alertWait is how long anomalies cause no analysis after detection has ceased to be calm. An alert is then likely
	// to follow, and its diagnosis would have to wait for that analysis.
	alertWait = 3 * eventtime.Step
)

// watchState is the result of watching the request ledger of a tenant.
type watchState struct {
	// watched is the value of tenantState.written at the last look, and nextWatch the earliest time of the next.
	watched, nextWatch time.Time
	// seen describes the ledger at the last look, and alerts has its open alerts.
	seen   requestCount
	alerts []*detect.Alert
	isCalm bool
	// progress spares a look most of the windows after the checkpoint.
	progress watchProgress
	// wakeTime is the earliest time at which an anomaly causes an analysis.
	wakeTime time.Time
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

		if state == nil {
			continue
		}

		hasNews := m.watchLedger(ctx, state, r)

		if _, isIdle := idle[name]; isIdle && !hasNews {
			m.watchAnomalies(ctx, state, r.End)
		}
	}
}

// watchLedger hastens the analysis of a tenant if the request ledger has a new alert, or one is more severe. It
// reports whether it did.
func (m *Monitor) watchLedger(ctx context.Context, state *tenantState, written evidence.Range) bool {
	started := m.deps.Now()
	if state.written.Equal(state.watched) || started.Before(state.nextWatch) {
		return false
	}

	earlier, wasCalm := state.alerts, state.isCalm
	err := m.updateAlerts(ctx, state, written)

	now := m.deps.Now()
	cost := now.Sub(started)

	pause := watchCostFactor * cost
	if state.isCalm {
		pause = max(pause, min(calmCostFactor*cost, maxCalm))
	}

	if wasCalm && !state.isCalm {
		state.wakeTime = now.Add(alertWait)
	}

	state.watched = state.written
	state.nextWatch = started.Add(pause)

	if err != nil {
		state.nextWatch = now.Add(retryDelay)
		return false
	}

	var news *detect.Alert

	for _, a := range state.alerts {
		state.suspects.AddAlert(a)

		if !hasAlert(earlier, a) {
			news = a
		}
	}

	if news == nil {
		return false
	}

	m.deps.Log.Debug("found a new fault in the request ledger", "tenant", tenant.FromContext(ctx), "owner", news.Owner,
		"start", news.Range.Start.UTC(), "data_end", written.End.UTC(), "duration", cost)

	if state.attributesSince == 0 {
		state.attributesSince = news.Range.Start.Add(-collect.FirstBaseline)
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.schedule.Hasten(tenant.FromContext(ctx), now)

	return true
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

	r := schedule.Expand(written, nil)

	req := collect.Request{Range: r, Checkpoint: resumed.State, CheckpointTime: resumed.Time, Seen: state.progress.position(resumed.Time)}

	ledger, err := m.deps.Source.Ledger(ctx, req)
	if err != nil {
		return err
	}

	// Most writes are logs and metrics, which change no entry.
	seen := countRequests(ledger)
	if seen == state.seen {
		return nil
	}

	detection, err := state.progress.detect(ledger, resumed.Time, m.cursor, incident.Dismissals(m.deps.Store.View(name).Known()))
	if err != nil {
		return err
	}

	state.seen = seen
	state.isCalm = detection.IsCalm()
	state.alerts = slices.DeleteFunc(detection.Alerts, func(a *detect.Alert) bool { return a.Status == detect.Resolved })

	return nil
}

// watchAnomalies brings forward the analysis of a tenant in which the streaming detector has found a symptom.
// This covers the harm that the entries do not show, such as that in metrics.
func (m *Monitor) watchAnomalies(ctx context.Context, state *tenantState, end evidence.Time) {
	now := m.deps.Now()
	if now.Before(state.wakeTime) || !anomalies.HasNewHarm(ctx, m.deps.Anomaly, m.deps.Knowledge.Metrics, end.UTC()) {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.schedule.Wake(tenant.FromContext(ctx), now)
}
