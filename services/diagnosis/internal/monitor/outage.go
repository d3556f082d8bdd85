package monitor

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// maxPause is the longest pause in a steady stream of telemetry: two default export intervals.
	maxPause = 2 * time.Minute
	// minSteady is how long a stream must have lasted for its end to be an outage, unlike that of an
	// upload or an experiment.
	minSteady = 3 * time.Minute
	// pauseFactor times its ordinary pause is the longest pause of a tenant whose requests are rare at times.
	pauseFactor = 10
	// outageInterval is how often the incident of an outage is extended.
	outageInterval = 30 * time.Second
)

// reportOutages maintains an incident for each tenant whose live telemetry has stopped altogether. No
// analysis runs without new data. The first one after the outage resolves the incident.
func (m *Monitor) reportOutages(ctx context.Context) {
	now := m.deps.Now()
	for name, state := range m.tenants {
		if m.isRunning(name) || len(state.unscheduled) > 0 {
			continue
		}

		if now.Sub(state.written) <= state.longestPause() || now.Sub(state.outageReported) < outageInterval ||
			state.written.Sub(state.steadySince) < minSteady || len(state.health.Services) == 0 || len(state.coverage) == 0 {
			continue
		}
		if m.AnalyzedTime(name).Before(state.written) {
			continue // a pending analysis would resolve the incident
		}

		state.outageReported = now
		if state.written.Sub(state.coverage[len(state.coverage)-1].End.UTC()).Abs() > maxPause {
			continue // a recording was replayed
		}
		if err := m.reportOutage(tenant.NewContext(ctx, name), state, now); err != nil {
			m.reportFailure(ctx, true, err)
		}
	}
}

func (m *Monitor) isRunning(tenant string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.schedule.IsRunning(tenant)
}

func (m *Monitor) reportOutage(ctx context.Context, state *tenantState, now time.Time) error {
	name, silent := tenant.FromContext(ctx), evidence.Range{Start: evidence.TimeOf(state.written), End: evidence.TimeOf(now)}
	outage := incident.Incident{Window: evidence.Window{Fault: silent}, Ongoing: true, Severity: incident.Warning, TelemetryLost: true}
	for _, h := range state.health.Services {
		outage.Impact.Entities = append(outage.Impact.Entities, h.Entity)
		outage.Episodes = append(outage.Episodes, incident.Episode{Kind: fact.Silence, Entity: h.Entity, Range: silent, Ongoing: true})
	}

	view := m.deps.Store.View(name)
	stored, err := m.deps.Store.Select(name, 1, func(e store.Entry) bool { return e.Window.Fault.Start == silent.Start })
	if err != nil {
		return err
	}

	policy, err := m.deps.Store.Policy(name, view, now)
	if err != nil {
		return err
	}

	updates, _ := lifecycle.Step(lifecycle.Pass{
		Snapshot: &evidence.Snapshot{Range: silent, Partial: true}, Detection: &rca.Detection{Runs: []rca.Run{{Incident: outage}}},
		Stored: stored, IDs: view.IDs(), Now: now, Rules: view.Rules,
	})

	for _, u := range updates {
		policy.Dispatch(u.New, silent.End, true)
	}

	return m.store(ctx, view, updates)
}

// longestPause returns the time without telemetry from which a tenant has an outage.
func (s *tenantState) longestPause() time.Duration { return max(maxPause, pauseFactor*s.ordinaryPause) }
