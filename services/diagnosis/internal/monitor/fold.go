package monitor

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/meter"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
)

// Detection skips the telemetry that is further before a task than these limits and has not been analyzed, as after a
// long lack of memory. Live data must not wait for more.
const maxLiveCatchUp, maxCatchUp = time.Hour, 24 * time.Hour

// maxCheckpointLead is how far ahead of the clock telemetry may be to enter a checkpoint, unless it is a stream.
const maxCheckpointLead = 5 * time.Minute

// checkpointLimit returns the latest time that may enter a checkpoint, given the ends of the steady streams. A sender
// whose clock is ahead stays ahead, so its later windows follow that time.
func checkpointLimit(now time.Time, streamEnds []evidence.Time) evidence.Time {
	return slices.Max(append(streamEnds, evidence.TimeOf(now.Add(maxCheckpointLead))))
}

// resume selects the checkpoint from which the task is analyzed.
func (t *taskRun) resume(ctx context.Context) (err error) {
	if err := t.deps.Checkpoints.Rewind(t.task.Tenant, t.task.Range, t.started); err != nil {
		return err
	}

	if t.resumed, err = t.deps.Checkpoints.For(t.task.Tenant, t.task.Range); err != nil {
		return err
	}

	return t.catchUp(ctx)
}

// catchUp passes the telemetry between the checkpoint and the snapshot of the task through detection.
func (t *taskRun) catchUp(ctx context.Context) error {
	if t.resumed.Since == 0 {
		return nil
	}

	limit := maxCatchUp
	if t.task.Provisional {
		limit = maxLiveCatchUp
	}

	covered := t.snapshotRange.Start.Add(-evidence.History)

	for at := max(t.resumed.Time, covered.Add(-limit)); ; {
		next, ok := t.state.coverage.Following(at)
		if !ok || next.Start >= covered {
			return nil
		}

		in, err := t.deps.Source.Read(ctx, t.request(next), t.view)
		if err != nil {
			return err
		}

		detection := detect.Resume(in.Snapshot)
		detection.Advance(in.Snapshot, next.End, incident.Dismissals(in.Known))

		if t.resumed, err = t.deps.Checkpoints.Add(t.task.Tenant, detection, next.End); err != nil {
			return err
		}

		at = next.End
	}
}

// fold passes the ledger of f through detection, and adds a checkpoint if one is due. It returns the events.
func (t *taskRun) fold(f findings) (events []detect.Event, err error) {
	s, dismissed := f.Snapshot, incident.Dismissals(f.Known)

	// A state from the future would ignore all windows until then. In an incomplete window, as just after a restart, unfinished work
	// is no harm, and a checkpoint would keep it as usual.
	settled := min(s.Range.End, s.Complete, checkpointLimit(t.started, t.state.streams.endsAt(t.task.WriteTime))).Add(-checkpoint.Lag)

	isDue := settled.Sub(t.resumed.Time) >= checkpoint.Interval && settled > s.Range.Start
	if !isDue && !t.isReplay() {
		return nil, nil
	}

	detection := detect.Resume(s)

	if isDue {
		events = detection.Advance(s, settled, dismissed)

		if _, err := t.deps.Checkpoints.Add(t.task.Tenant, detection, settled); err != nil {
			return nil, err
		}

		if detection.Meter.IsFull() {
			t.deps.Log.Warn("the limit of request metrics is reached; harm in further ones opens no incident",
				"tenant", t.task.Tenant, "limit", meter.MaxMetrics)
		}
	}

	events = append(events, detection.Advance(s, s.Range.End, dismissed)...)
	t.setOrdinaryPause(s, detection)

	return events, nil
}

func (t *taskRun) setOrdinaryPause(s *evidence.Snapshot, detection *detect.State) {
	if _, hasLaterData := t.state.following(s.Range.End, t.started); hasLaterData {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	t.state.ordinaryPause = 0

	if !slices.ContainsFunc(s.Series, func(s evidence.Series) bool { return s.Source == evidence.Metrics }) {
		t.state.ordinaryPause = detection.OrdinaryPause()
	}
}
