package watch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	// refreshInterval is how often an unchanged incident is reconciled, which detects changes to
	// targets, guards and playbooks.
	refreshInterval = 5 * time.Second
	// parallelIncidents limits the concurrent calls of Reconcile per tenant.
	parallelIncidents = 16
)

// task is the planning state of an incident that is open or has an unfinished plan.
type task struct {
	running bool
	// The input, end time and result of the last call of Reconcile.
	revision string
	ended    time.Time
	reason   string
}

// NoPlanReason returns the latest result of Reconcile for an incident, or "" if there is none.
func (w *Watcher) NoPlanReason(tenant, incidentID string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t := w.tasks[tenant][incidentID]; t != nil {
		return t.reason
	}
	return ""
}

func (w *Watcher) tenantsWithTasks() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.tasks))
}

// schedule starts the tasks of the tenant that are due, the least recently run first.
func (w *Watcher) schedule(ctx context.Context, open []*diagnosisv1.Incident) {
	name := tenant.FromContext(ctx)
	current, now := revisions(open, w.deps.Plans(name)), w.deps.Now()
	w.mu.Lock()
	defer w.mu.Unlock()

	tasks, free := map[string]*task{}, parallelIncidents
	for id, t := range w.tasks[name] {
		if t.running || current[id] != "" {
			tasks[id] = t
		}
		if t.running {
			free--
		}
	}
	var due []string
	for id, revision := range current {
		if tasks[id] == nil {
			tasks[id] = &task{}
		}
		if t := tasks[id]; !t.running && (t.revision != revision || now.Sub(t.ended) >= refreshInterval) {
			due = append(due, id)
		}
	}
	slices.SortFunc(due, func(a, b string) int { return tasks[a].ended.Compare(tasks[b].ended) })

	for _, id := range due[:min(free, len(due))] {
		t := tasks[id]
		t.running, t.revision = true, current[id]
		w.workers.Go(func() { w.reconcile(ctx, id, t) })
	}

	w.tasks[name] = tasks
	if len(tasks) == 0 {
		delete(w.tasks, name)
	}
}

func (w *Watcher) reconcile(ctx context.Context, id string, t *task) {
	reason, err := w.deps.Reconcile(ctx, id)
	if err != nil {
		reason = "planning failed and will be retried: " + err.Error()
	}
	w.mu.Lock()
	repeated := t.reason == reason
	t.running = false
	t.ended = w.deps.Now()
	t.reason = reason
	w.mu.Unlock()
	if err != nil && !repeated && ctx.Err() == nil {
		w.deps.Log.Warn("failed to plan", "tenant", tenant.FromContext(ctx), "incident", id, "error", err)
	}
}

// revisions returns, by incident ID, a nonempty string that changes with the diagnosis and with the
// unfinished plans.
func revisions(open []*diagnosisv1.Incident, plans []*remediationv1.Remediation) map[string]string {
	out := map[string]string{}
	for _, i := range open {
		var c *diagnosisv1.Cause
		if len(i.GetCauses()) > 0 {
			c = i.GetCauses()[0]
		}

		out[i.GetId()] = fmt.Sprintln(i.GetLive(), i.GetVerdict(), i.GetSeverity(), i.GetFeedback(), c.GetServiceId(), c.GetFaultType(),
			c.GetVersion(), c.GetInstances(), c.GetNode(), c.GetTied(), int(20*c.GetConfidence()))
	}

	for _, p := range plans {
		if !plan.IsFinal(p.GetState()) {
			out[p.GetIncidentId()] += p.GetId()
		}
	}
	return out
}
