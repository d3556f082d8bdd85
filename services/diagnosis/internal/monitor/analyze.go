package monitor

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/reconcile"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// A chunk is sparse if no series has more than sparsePoints in it. An enlarged chunk with more than
	// densePoints is split again, because its sample of traces would be too thin.
	sparsePoints, densePoints = 120, 360
	// healthInterval is how often service states are assessed while no incident changes.
	healthInterval = 15 * time.Second
	// maxStored limits the stored incidents that one analysis can change.
	maxStored = 1000
	// Without incidents or anomalies, live data waits in proportion to the cost of its analysis, which
	// then only looks for bad states and changed code paths. Service states expire soon after maxIdle.
	idlePerSeries, maxIdle = 5 * time.Millisecond, 45 * time.Second
)

var (
	errDense = errors.New("range has too much data")
	errPanic = errors.New("analysis panicked")
)

// analyze updates the incidents in the range of a task. It recovers from a panic, because the same
// stored telemetry would otherwise crash the process after every restart.
func (m *Monitor) analyze(ctx context.Context, task schedule.Task) (outcome schedule.Outcome, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v\n%s", errPanic, p, debug.Stack())
		}
	}()

	view := m.deps.Store.View(task.Tenant)
	state := m.prepare(task.Tenant, view)
	in, err := m.input(ctx, state, state.coverage.Expand(task.Range, view.Known()), view)
	if err != nil {
		return outcome, err
	}

	s := in.Snapshot
	points := mostPoints(s, task.Range)
	if task.Range.Duration() > schedule.MinChunk && points > densePoints {
		return outcome, errDense
	}

	model, err := in.Model()
	if err != nil {
		return outcome, err
	}

	found, err := m.findUnusual(ctx, state, in, model)
	if err != nil {
		return outcome, err
	}

	// The first analysis that finds harmed requests is repeated with attributes, so that a new incident
	// has its cohort.
	hadAttributes := state.needsAttributes
	state.needsAttributes = hasHarmedRequests(found)

	if state.needsAttributes && !hadAttributes {
		return m.analyze(ctx, task)
	}

	stored, err := m.storedNear(task.Tenant, s.Range, found)
	if err != nil {
		return outcome, err
	}

	updates, deferred := reconcile.Reconcile(reconcile.Pass{
		Snapshot: s, Found: found, Stored: stored, Range: task.Range, Written: task.Written, HasFeedback: len(in.Examples)+len(in.Outcomes) > 0,
		Provisional: task.Provisional, Truncated: state.coverage.Continues(s.Range.End), Now: m.deps.Now(),
	})
	if err := m.commit(ctx, view, in, updates); err != nil {
		return outcome, err
	}

	healthDue := len(updates) > 0 || !task.Provisional || m.deps.Now().Sub(state.health.Time) >= healthInterval
	if healthDue {
		m.assess(task.Tenant, state, s, model)
	}

	outcome = schedule.Outcome{Unsettled: task.Range.End.Sub(s.Complete), Partial: s.Partial, Sparse: points <= sparsePoints, Urgent: deferred}
	if !deferred && !hasActiveIncident(found) {
		outcome.Idle = min(time.Duration(len(s.Series))*idlePerSeries, maxIdle)
	}
	if deferred || !healthDue {
		outcome.Unsettled = task.Range.Duration()
	}
	return outcome, nil
}

// hasActiveIncident reports whether any incident is ongoing. It ignores a chronic bad state, which has
// no baseline and changes slowly.
func hasActiveIncident(incidents []rca.Incident) bool {
	for _, i := range incidents {
		if i.Ongoing && len(i.Window.Baseline) > 0 {
			return true
		}
	}
	return false
}

// hasHarmedRequests reports whether the request ledger shows harm in any incident.
func hasHarmedRequests(incidents []rca.Incident) bool {
	for _, i := range incidents {
		for _, e := range i.Episodes {
			if e.Harm != "" && e.Peer != "" {
				return true
			}
		}
	}
	return false
}

// prepare returns the state of a tenant, after discarding what it holds of deleted telemetry.
func (m *Monitor) prepare(name string, view store.View) *tenantState {
	m.mu.Lock()
	defer m.mu.Unlock()

	state := m.state(name)
	if state.redactions != view.Redactions {
		m.deps.Source.Forget(name)

		state.redactions, state.health = view.Redactions, HealthReport{Services: state.health.Services}
	}
	return state
}

func mostPoints(s *evidence.Snapshot, r evidence.Range) (most int) {
	for i := range s.Series {
		from, to := s.Series[i].Bounds(r)
		most = max(most, to-from)
	}
	return most
}

// storedNear returns the incidents that are open or that overlap r or a found incident.
func (m *Monitor) storedNear(name string, r evidence.Range, found []rca.Incident) ([]*diagnosisv1.IncidentRecord, error) {
	for _, f := range found {
		r.Start = min(r.Start, f.Window.Fault.Start)
	}
	return m.deps.Store.Select(name, maxStored, func(e store.Entry) bool { return e.Ongoing || e.Window.Fault.Overlaps(r) })
}

// assess updates the service states if s has the latest telemetry, not counting future timestamps.
func (m *Monitor) assess(name string, state *tenantState, s *evidence.Snapshot, model rca.Model) {
	now := m.deps.Now()
	if _, ok := state.following(s.Range.End, now); ok || s.Range.Start.UTC().After(now) {
		return
	}

	assessment := assessHealth(s, model, m.deps.Store.View(name).Known(), now)
	m.mu.Lock()
	defer m.mu.Unlock()

	state.health = assessment
}

// commit stores updates with their bundles. Missing anomalies or bundles do not prevent it.
func (m *Monitor) commit(ctx context.Context, view store.View, in analysis.Input, updates []reconcile.Update) error {
	if len(updates) == 0 {
		return nil
	}

	name, encode := tenant.FromContext(ctx), sync.OnceValues(in.Encode)
	for _, u := range updates {
		i := u.New.GetIncident()
		var err error
		if i.GetEndTime() != nil {
			err = anomalies.Refresh(ctx, m.deps.Anomaly, m.deps.Knowledge, i) // the incident may outlive them
		}
		if u.Diagnosed {
			bundle, errEncode := encode()
			if errEncode != nil {
				return errEncode
			}

			err = errors.Join(err, m.deps.Store.PutBundle(name, view, u.ID(), bundle))
		}
		if errors.Is(err, table.ErrUnavailable) { // the analysis is repeated, so that the bundle matches
			return err
		}
		if err != nil && ctx.Err() == nil {
			m.deps.Log.Warn("failed to store some evidence", "tenant", name, "incident", u.ID(), "error", err)
		}
	}
	return m.store(ctx, view, updates)
}

// store stores and announces updates.
func (m *Monitor) store(ctx context.Context, view store.View, updates []reconcile.Update) error {
	if err := m.deps.Store.Commit(tenant.FromContext(ctx), view, updates); err != nil {
		return err
	}

	for _, u := range updates {
		m.Announce(ctx, report.Public(u.Old), report.Public(u.New))
	}
	return nil
}

// Announce logs and counts the transitions of an incident. Either version may be nil.
func (m *Monitor) Announce(ctx context.Context, before, after *diagnosisv1.Incident) {
	i := after
	if i == nil {
		i = before
	}

	log := m.deps.Log.With("tenant", tenant.FromContext(ctx), "incident", i.GetId(), "title", i.GetTitle(),
		"confidence", fmt.Sprintf("%.2f", report.FirstCause(i).GetConfidence()))

	reopened := !report.IsOpen(before) && report.IsOpen(after)
	opened := before == nil || reopened
	switch {
	case opened:
		log.Info("incident opened", "start", i.GetStartTime().AsTime(), "live", i.GetLive())
		m.transitions.Add(ctx, 1, metric.WithAttributes(attribute.Bool("open", true)))
	case after == nil:
		log.Info("incident withdrawn")
	case !report.SameCause(before, after):
		log.Info("incident cause changed", "previous", before.GetTitle())
	case before.GetAcknowledgement() == nil && after.GetAcknowledgement() != nil:
		log.Info("incident acknowledged", "actor", after.GetAcknowledgement().GetActor())
	}

	if (opened || report.IsOpen(before)) && !report.IsOpen(after) {
		m.transitions.Add(ctx, 1, metric.WithAttributes(attribute.Bool("open", false)))
		if a := after.GetManualResolution(); a != nil {
			log = log.With("actor", a.GetActor())
		}
		if after != nil {
			log.Info("incident resolved", "end", i.GetEndTime().AsTime())
		}
	}
}
