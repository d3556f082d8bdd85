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
	// The request ledger of a tenant is watched for one part in watchCostFactor of the time, but once in each window
	// unless that takes more than one part in minWatchCostFactor.
	watchCostFactor, minWatchCostFactor = 100, 4
	// An anomaly divides the time between the analyses of a healthy tenant by anomalySpeedup.
	anomalySpeedup = 3
)

// watchState is the result of watching the request ledger of a tenant.
type watchState struct {
	// watched is the value of tenantState.written at the last look, and nextWatch the earliest time of the next.
	watched, nextWatch time.Time
	// seen describes the ledger at the last look, and alerts has its open alerts.
	seen   requestCount
	alerts []*detect.Alert
	// progress spares a look most of the windows after the checkpoint.
	progress watchProgress
	// wakeTime is the earliest time at which an anomaly causes an analysis. It is zero if analyses do not wait.
	wakeTime time.Time
}

// watch brings forward the analysis of the tenants that have new harm. A failure only leaves that harm to the
// regular analysis, which reports the error.
func (m *Monitor) watch(ctx context.Context) {
	m.mu.Lock()
	waiting := m.schedule.Waiting(m.deps.Now())
	m.mu.Unlock()

	for name, r := range waiting {
		ctx := tenant.NewContext(ctx, name)
		state := m.tenants[name]

		if state == nil {
			continue
		}

		if m.watchLedger(ctx, state, r) || m.hasNewAnomaly(ctx, state, r.End) {
			m.mu.Lock()
			m.schedule.Wake(name, m.deps.Now())
			m.mu.Unlock()
		}
	}
}

// watchLedger reports whether the request ledger of a tenant has a new alert, or one is more severe.
func (m *Monitor) watchLedger(ctx context.Context, state *tenantState, written evidence.Range) bool {
	started := m.deps.Now()
	if state.written.Equal(state.watched) || started.Before(state.nextWatch) {
		return false
	}

	earlier := state.alerts
	err := m.updateAlerts(ctx, state, written)

	now := m.deps.Now()
	cost := now.Sub(started)

	state.watched = state.written
	state.nextWatch = started.Add(max(minWatchCostFactor*cost, min(watchCostFactor*cost, eventtime.Step)))

	if err != nil {
		state.nextWatch = now.Add(retryDelay)
		return false
	}

	var news *detect.Alert

	for _, a := range state.alerts {
		if !hasAlert(earlier, a) {
			state.harmed = append(state.harmed, servicesOf(a)...)
			news = a
		}
	}

	if news == nil {
		return false
	}

	m.deps.Log.Debug("found a new fault in the request ledger", "tenant", tenant.FromContext(ctx), "owner", news.Owner,
		"start", news.Range.Start.UTC(), "data_end", written.End.UTC(), "duration", cost)

	if state.attributesSince == 0 {
		state.attributesSince = news.Range.Start.Add(-collect.HarmBaseline)
	}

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
	state.alerts = slices.DeleteFunc(detection.Alerts, func(a *detect.Alert) bool { return a.Status == detect.Resolved })

	return nil
}

// hasNewAnomaly reports whether the streaming detector has found a symptom in a tenant whose analysis can wait. This
// covers the harm that the entries do not show, such as that in metrics.
func (m *Monitor) hasNewAnomaly(ctx context.Context, state *tenantState, end evidence.Time) bool {
	if state.wakeTime.IsZero() || m.deps.Now().Before(state.wakeTime) {
		return false
	}

	return anomalies.HasNewHarm(ctx, m.deps.Anomaly, m.deps.Knowledge.Metrics, end.UTC())
}
