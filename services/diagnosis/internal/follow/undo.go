package follow

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// The edits of a tenant are read every undoInterval for undoTime after a remediation. Flux and Argo CD reconcile within
	// minutes, and a deployment pipeline within a day.
	undoInterval = 10 * time.Second
	undoTime     = 24 * time.Hour
	// maxReportDelay is the time in which the report of an edit is usually stored.
	maxReportDelay = 30 * time.Second
	// maxUndoLookback limits the edits that are read after a restart or a failure.
	maxUndoLookback = time.Hour
)

// recordUndos adds the edits that have undone a remediation to its incident. No alert shows them if the harm has not returned.
func (f *Follower) recordUndos(ctx context.Context, loop *evidencev1.LoopPosition) error {
	now := f.deps.Now()
	isWatched := func(e store.Entry) bool { return now.Sub(e.Remediated) < undoTime }

	checked := f.undosChecked[loop.GetTenant()]
	if now.Sub(checked) < undoInterval || !slices.ContainsFunc(f.deps.Store.View(loop.GetTenant()).Entries, isWatched) {
		return nil
	}

	f.undosChecked[loop.GetTenant()] = now

	b, err := f.newBatch(ctx, loop)
	if err != nil {
		return err
	}

	readCtx, cancel := b.withDeadline(ctx, explainTimeout)
	defer cancel()

	lookback := min(now.Sub(checked), maxUndoLookback) + maxReportDelay

	// Detection goes on without the edits, and harm that returns still finds them.
	edits, err := f.deps.Explainer.Edits(readCtx, evidence.Range{Start: evidence.TimeOf(now.Add(-lookback)), End: evidence.TimeOf(now)})
	if err != nil {
		f.deps.Log.Warn("failed to look for undone remediations", "tenant", b.tenant, "error", err)
	}
	if len(edits) == 0 {
		return nil
	}

	s := &step{batch: b, Update: &alert.Update{Time: loop.GetJudged()}}

	for _, e := range b.view.Entries {
		if !isWatched(e) {
			continue
		}

		if err := s.addUndos(e.ID, edits); err != nil {
			return err
		}
	}

	s.dispatch(ctx)

	if err := b.commit(ctx); err != nil {
		f.undosChecked[loop.GetTenant()] = checked
		return err
	}

	return nil
}

// addUndos changes an incident only if some edits add to it.
func (s *step) addUndos(id string, edits []evidence.Edit) error {
	c, err := s.activate(id)
	if err != nil {
		return err
	}

	next := proto.CloneOf(c.record)
	lifecycle.AddUndos(next, edits)

	if !proto.Equal(next, c.record) {
		c.record = next
		c.touch()
	}

	return nil
}

// findUndone returns the incident whose harm has returned in c, because an edit in a scene has undone its remediation. It
// adds that edit to the incident. It returns nil if there is none.
func (s *step) findUndone(c *change, scene *evidence.Snapshot) (*change, error) {
	ranges := lifecycle.RemediatedRanges(scene)

	for _, e := range s.view.Entries {
		if !slices.ContainsFunc(ranges, e.Fault.Overlaps) || e.ID == c.incident().GetId() {
			continue
		}

		earlier, err := s.activate(e.ID)
		if err != nil {
			return nil, err
		}

		hasSameHarm := slices.ContainsFunc(earlier.alerts, func(old *alert.Alert) bool {
			return slices.ContainsFunc(c.alerts, func(a *alert.Alert) bool { return a.Subject == old.Subject })
		})

		if lifecycle.FollowsUndo(earlier.record, c.incident(), evidence.Time(s.Time), hasSameHarm) {
			earlier.touch()
			lifecycle.AddUndos(earlier.record, scene.Edits)

			return earlier, nil
		}
	}

	return nil, nil
}
