package monitor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
)

const (
	// pageWait is how long a page waits for its explanation.
	pageWait = 10 * time.Second
	// updateWait applies while no page is due. It leaves time to announce an alert that fires meanwhile.
	updateWait = 30 * time.Second
	// replayWait applies to a replay, for which nobody waits.
	replayWait = 5 * time.Minute
)

// The reasons for which an incident has no explanation.
var (
	errSlowExplanation   = errors.New("the diagnosis is taking too long")
	errFailedExplanation = errors.New("the diagnosis has failed")
	errNoEvidence        = errors.New("its evidence could not be read")
)

// Explainer has the signature of rca.Detection.Explain.
type Explainer func(*rca.Detection, []rca.Part) *rca.Finding

// explainer returns lifecycle.Pass.Explain for one analysis. Its calls share the limits on time, and the limit for a page
// applies from the first call for one.
func (t *taskRun) explainer(ctx context.Context, d *rca.Detection) func([]rca.Part, bool) (*rca.Finding, error) {
	wait := updateWait
	if t.deps.InputEnd != nil {
		wait = replayWait
	}

	deadline := time.Now().Add(wait)

	return func(parts []rca.Part, isPageDue bool) (*rca.Finding, error) {
		if isPageDue && t.deps.InputEnd == nil && time.Until(deadline) > pageWait {
			deadline = time.Now().Add(pageWait)
		}

		return t.explain(ctx, d, parts, deadline)
	}
}

// explain waits for a diagnosis until a deadline. A diagnosis cannot be canceled, so the goroutine of a slow one outlives
// the call. It changes no incident, and its tenant starts no other until it has ended.
func (t *taskRun) explain(ctx context.Context, d *rca.Detection, parts []rca.Part, deadline time.Time) (*rca.Finding, error) {
	isExplaining := &t.state.isExplaining
	if time.Until(deadline) <= 0 || !isExplaining.CompareAndSwap(false, true) {
		return nil, errSlowExplanation
	}

	var (
		found *rca.Finding
		err   error
	)

	done := make(chan struct{})

	go func() {
		defer close(done)
		defer isExplaining.Store(false)
		defer recoverAsError(&err)

		found = t.deps.Explain(d, parts)
	}()

	select {
	case <-done:
	case <-ctx.Done():
		return nil, errFailedExplanation
	case <-time.After(time.Until(deadline)):
		t.deps.Log.Warn("a diagnosis is slow; incidents are updated without it", "tenant", t.task.Tenant)
		return nil, errSlowExplanation
	}

	if err != nil {
		t.reportFailure(ctx, !t.state.hasFailedToExplain, fmt.Errorf("tenant %s: %w", t.task.Tenant, err))
	}

	t.state.hasFailedToExplain = err != nil
	if err != nil {
		return nil, errFailedExplanation
	}

	return found, nil
}

// alertFromLedger advances the alerts of a live tenant whose snapshot cannot be read or analyzed. The request ledger
// takes a small part of the memory of a snapshot.
func (m *Monitor) alertFromLedger(ctx context.Context, task schedule.Task) (err error) {
	defer recoverAsError(&err)

	// The task may be the first part of a backlog that the failures have caused.
	task.Range = evidence.Range{Start: task.Pending.End.Add(-eventtime.Step), End: task.Pending.End}
	task.Provisional = true

	t := m.newRun(task)
	if t.isReplay() {
		return nil
	}

	if t.resumed, err = m.deps.Checkpoints.For(task.Tenant, task.Range); err != nil {
		return err
	}

	var f findings
	if f.Snapshot, err = m.deps.Source.Ledger(ctx, t.request(t.snapshotRange)); err != nil {
		return err
	}

	f.Snapshot.Partial = true
	f.detection = rca.DetectInLedger(f.Snapshot, t.view.Known()...)

	if err := t.apply(ctx, f, func([]rca.Part, bool) (*rca.Finding, error) { return nil, errNoEvidence }); err != nil {
		return err
	}

	_, err = t.commit(ctx)

	return err
}
