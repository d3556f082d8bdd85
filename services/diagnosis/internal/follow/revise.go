package follow

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// staleTime is the event time without an update after which no alert fires. It spans four intervals of updates.
	staleTime = 2 * time.Minute
	// A reported change may explain the incidents that begin within changeLead after it, or that it precedes the end of.
	changeLead = 15 * time.Minute
	// maxChanges limits the reported changes of a tenant that wait for a turn, and maxRevised the incidents that they revise.
	maxChanges = 1000
	maxRevised = 5
)

// Invalidate schedules another explanation of the incidents that a change at a time may have caused.
func (f *Follower) Invalidate(tenant string, t evidence.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if s := f.tenants[tenant]; s != nil && len(s.changes) < maxChanges {
		s.changes = append(s.changes, t)
	}
}

// revise makes the changes that need no update, while the loop of the context's tenant has no work.
func (f *Follower) revise(ctx context.Context, loop *evidencev1.LoopPosition) error {
	if err := f.resolveStale(ctx, loop); err != nil {
		return err
	}

	f.mu.Lock()
	state := f.tenants[loop.GetTenant()]
	changes := slices.Clone(state.changes)
	f.mu.Unlock()

	isRetryDue := func(e store.Entry) bool { return e.IsRetryDue }

	if len(changes) == 0 && !slices.ContainsFunc(f.deps.Store.View(loop.GetTenant()).Entries, isRetryDue) {
		return nil
	}

	if err := f.explainOutdated(ctx, loop, changes); err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	state.changes = state.changes[len(changes):]

	return nil
}

// resolveStale resolves the alerts that the loop does not know, as after an upgrade, a restore or the loss of its checkpoint.
func (f *Follower) resolveStale(ctx context.Context, loop *evidencev1.LoopPosition) error {
	isStale := func(e store.Entry) bool {
		return (e.Ongoing || e.IsFiring) && since(max(e.AlertsUpdated, int64(e.Fault.End)), loop.GetJudged()) >= staleTime
	}

	if !slices.ContainsFunc(f.deps.Store.View(loop.GetTenant()).Entries, isStale) {
		return nil
	}

	b, err := f.newBatch(ctx, loop)
	if err != nil || since(max(b.position.Applied, b.position.Inherited), loop.GetJudged()) < staleTime {
		return err
	}

	s := &step{batch: b, Update: &alert.Update{Time: loop.GetJudged()}}
	if err := s.apply(ctx); err != nil {
		return err
	}

	b.position.Applied = s.Time

	return b.commit(ctx)
}

// explainOutdated explains the latest incidents again that follow some reported changes, or whose retry is due.
func (f *Follower) explainOutdated(ctx context.Context, loop *evidencev1.LoopPosition, changes []evidence.Time) error {
	b, err := f.newBatch(ctx, loop)
	if err != nil {
		return err
	}

	var revised int

	for _, e := range slices.Backward(b.view.Entries) {
		near := evidence.Range{Start: e.Fault.Start.Add(-changeLead), End: e.Fault.End}
		isOutdated := e.IsRetryDue || slices.ContainsFunc(changes, near.Contains)

		if revised == maxRevised || e.AlertsUpdated == 0 || !isOutdated {
			continue
		}

		revised++

		s := &step{batch: b, Update: &alert.Update{Time: e.AlertsUpdated}}
		if err := s.explainAgain(ctx, e.ID); err != nil {
			return err
		}
	}

	if revised == 0 {
		return nil
	}

	return b.commit(ctx)
}

// explainAgain replaces the diagnosis of one incident, and sends the message that follows from that.
func (s *step) explainAgain(ctx context.Context, id string) error {
	if err := s.loadActive(); err != nil {
		return err
	}

	c, err := s.activate(id)
	if err != nil {
		return err
	}

	if len(c.alerts) == 0 || lifecycle.IsPinned(c.record) || report.IsTelemetryLost(c.alerts) {
		if c.record.GetGroup().GetRetryDue() {
			c.touch()
			c.record.Group.RetryDue = false
		}

		return nil
	}

	explainCtx, cancel := s.withDeadline(ctx, explainTimeout)
	defer cancel()

	c.touch()
	s.explain(explainCtx, c)
	s.dispatch(ctx)

	return nil
}
