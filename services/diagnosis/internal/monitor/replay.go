package monitor

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// firstLook is the time after its onset or its end at which harm can be recognized.
	firstLook = 20 * time.Second
	// A fault that will page is looked at every pageInterval, or after one part in pagePrecision of its age.
	pageInterval, pagePrecision = 10 * time.Second, 10
	// steadyRecovery is the time after its end at which package steady reports that harm other than a log has ended.
	steadyRecovery = 50 * time.Second
	// maxExplained is the age up to which an incident is explained again, each time its age has doubled.
	maxExplained = 16 * time.Minute
	// maxStops limits the stops of one task, so that other tenants get their turn.
	maxStops = 16
	// maxBacklogTime is the wall-clock time after which a task skips its remaining stops, if live telemetry waits for it.
	maxBacklogTime = 5 * time.Second
)

// isReplay reports whether the task has more than the latest live data. A finite input is never live, however recent
// it is.
func (t *taskRun) isReplay() bool {
	r := t.task.Range

	return t.deps.InputEnd != nil || r.Duration() > schedule.MaxLive || t.started.Sub(r.End.UTC()).Abs() > lifecycle.MaxLiveLag
}

// replay analyzes the range of the task as if it were live, up to its last stop. It stops wherever an incident may
// change, and each stop sees only the earlier data. The findings and the events of the whole range only tell where
// to stop. It reports whether it has left stops for the next task.
func (t *taskRun) replay(ctx context.Context, found findings, events []detect.Event) (isUnfinished bool, err error) {
	if t.delaysLiveData() {
		return false, nil
	}

	if err := t.setAsideRewritten(found.Snapshot); err != nil {
		return false, err
	}

	if events, err = t.withProvisionalEvents(ctx, found.Snapshot, events); err != nil {
		return false, err
	}

	detection := detect.Resume(found.Snapshot)
	at := t.task.Range.Start

	for stops := 0; ; stops++ {
		next := nextStop(at, events, found.detection.Runs, t.view.Entries)
		if due := earliest(t.decisionDue, t.messageDue); due != 0 {
			next = min(next, max(due, at.Add(eventtime.Step)))
		}

		if next >= t.task.Range.End || t.delaysLiveData() {
			return false, nil
		}

		if stops == maxStops {
			t.task.Range.End = at

			// The next task must not resume from the checkpoint at the end of this range, which has seen later data.
			_, err := t.deps.Checkpoints.Add(t.task.Tenant, detection, detection.Time)
			return true, err
		}

		detection.Advance(found.Snapshot, settledAt(found.Snapshot, next), incident.Dismissals(found.Known))

		if err := t.stopAt(ctx, next, detection); err != nil {
			return false, err
		}

		at = next
		t.task.Written.Start = max(t.task.Written.Start, at)
	}
}

// delaysLiveData reports whether the task has spent too long on the backlog of a stream, as after an outage. Its stops
// only reconstruct messages that nobody was sent, while ongoing harm cannot notify until the task has reached its end.
func (t *taskRun) delaysLiveData() bool {
	return t.deps.Now().Sub(t.started) >= maxBacklogTime && t.state.streams.hasBacklog(t.task.Pending)
}

// withProvisionalEvents returns the events of s and those that its ledger had before late spans revised it. An event that
// is due to a revision is repeated at the time of the revision.
func (t *taskRun) withProvisionalEvents(ctx context.Context, s *evidence.Snapshot, events []detect.Event) ([]detect.Event, error) {
	if !slices.ContainsFunc(s.Revisions, t.task.Range.Overlaps) {
		return events, nil
	}

	req := t.request(t.snapshotRange)
	req.Unrevised = true

	in, err := t.deps.Source.Read(ctx, req, t.view)
	if err != nil {
		return nil, err
	}

	provisional := detect.Resume(in.Snapshot).Advance(in.Snapshot, s.Range.End, incident.Dismissals(in.Known))
	all := slices.Concat(events, provisional)

	for _, e := range events {
		isSame := func(p detect.Event) bool { return p.Time == e.Time && p.Alert.Owner == e.Alert.Owner }
		if slices.ContainsFunc(provisional, isSame) {
			continue
		}

		for _, r := range s.Revisions {
			if r.Start == e.Time {
				at := evidence.TimeOf(r.End.UTC().Truncate(eventtime.Step)).Add(eventtime.Step)
				all = append(all, detect.Event{Time: at, Settled: at, Alert: e.Alert})
			}
		}
	}

	return all, nil
}

// settledAt returns the end of the windows of s that a checkpoint can have at a time. It leaves out provisional windows
// for as long as every snapshot has them, because a replay cannot rewind when they are revised.
func settledAt(s *evidence.Snapshot, at evidence.Time) evidence.Time {
	settled := at.Add(-checkpoint.Lag)

	for _, r := range s.Revisions {
		if r.End > at {
			settled = min(settled, r.Start.Add(-eventtime.Step))
		}
	}

	return max(settled, at.Add(-evidence.History))
}

// replayEnd returns the time up to which a replay must continue after the task, although that data may have been
// analyzed before. An incident would otherwise stay as it was at the end of the task.
func (t *taskRun) replayEnd() (until evidence.Time) {
	if !t.isReplay() {
		return 0
	}

	end, coverage := t.task.Range.End, t.state.coverage

	for _, record := range t.replayed {
		if last := report.Fault(record.GetIncident()).End; last > end {
			until = max(until, coverage.After(last))
		}
	}

	for _, e := range t.view.Entries {
		if e.Ongoing && e.Window.Fault.End <= end {
			until = max(until, coverage.After(end))
		}
	}

	return until
}

// setAsideRewritten removes the incidents from the draft that the replay finds anew.
func (t *taskRun) setAsideRewritten(s *evidence.Snapshot) error {
	stored, err := t.storedNear(t.task.Written)
	if err != nil {
		return err
	}

	var updates []lifecycle.Update

	for _, record := range stored {
		if lifecycle.CanReplay(record, t.task.Written, s) {
			t.replayed = append(t.replayed, record)
			updates = append(updates, lifecycle.Update{Old: record})
		}
	}

	t.addUpdates(updates, findings{})

	return nil
}

// stopAt updates the draft with the telemetry up to a time.
func (t *taskRun) stopAt(ctx context.Context, at evidence.Time, detection *detect.State) (err error) {
	stop := *t
	stop.isStop = true
	stop.task.Range = evidence.Range{Start: at.Add(-lifecycle.HoldTime), End: at}
	stop.task.Written = evidence.Range{Start: min(t.task.Written.Start, at), End: at}
	stop.task.Provisional = true
	stop.snapshotRange = schedule.Expand(stop.task.Range, t.view.Known())

	stop.resumed.Time = detection.Time

	if stop.resumed.State, err = detection.Encode(); err != nil {
		return err
	}

	found, err := stop.find(ctx)
	if err != nil {
		return err
	}

	_, err = stop.step(ctx, found)

	return err
}

// nextStop returns the first time after the previous stop at which an incident may change. found has the incidents
// of the whole range, and recorded those of the stops so far.
func nextStop(previous evidence.Time, events []detect.Event, found []rca.Run, recorded []store.Entry) evidence.Time {
	var times []evidence.Time

	for _, e := range events {
		owner := entity.Identified(e.Alert.Owner)
		if e.Settled <= recordedUntil(recorded, e.Alert.Range.Start, owner) {
			continue
		}

		times = append(times, e.Settled)

		// With few requests, the ledger may not show by then that the spans are overdue.
		isUnrecorded := e.Alert.Status != detect.Resolved && !isRecorded(recorded, e.Alert.Range, owner)
		if isUnrecorded || e.Settled > e.Time {
			times = append(times, e.Settled.Add(firstLook))
		}
	}

	for _, e := range recorded {
		last := max(previous, e.Window.Fault.End)
		if age := last.Sub(e.Window.Fault.Start); e.Ongoing && age > 0 && age < maxExplained {
			times = append(times, last.Add(max(age, firstLook)))
		}
	}

	for _, f := range found {
		if f.Detected != 0 {
			// The ledger of a stop may end before the stop does.
			times = append(times, f.Detected, f.Detected.Add(pageInterval), f.Window.Fault.End.Add(steadyRecovery))
		} else if !hasEvent(events, f) {
			times = append(times, looksAt(f, previous, recorded)...)
		}
	}

	next := evidence.Time(1<<63 - 1)

	for _, at := range times {
		if at > previous {
			next = min(next, at)
		}
	}

	return next
}

// looksAt returns the stops for an incident whose harm is in metrics, in states or in absent requests.
func looksAt(f rca.Run, previous evidence.Time, recorded []store.Entry) (times []evidence.Time) {
	fault := f.Window.Fault

	if end := fault.End.Add(firstLook); !f.Ongoing && end > recordedUntil(recorded, fault.Start, f.Episodes[0].Entity) {
		times = append(times, end)
	}

	// An incident that has not paged must not hide the time at which this one does.
	if f.Severity != incident.Info {
		recorded = withoutInfo(recorded)
	}

	if previous < fault.End && !isRecorded(recorded, fault, f.Episodes[0].Entity) {
		age := previous.Sub(fault.Start)

		wait := max(firstLook, age/2)
		if f.Severity != incident.Info && age >= firstLook {
			wait = max(pageInterval, age/pagePrecision)
		}

		times = append(times, max(previous, fault.Start).Add(wait))
	}

	return times
}

func withoutInfo(recorded []store.Entry) (paged []store.Entry) {
	for _, e := range recorded {
		if e.Severity > diagnosisv1.Severity_SEVERITY_INFO {
			paged = append(paged, e)
		}
	}

	return paged
}

// hasEvent reports whether an incident began with the alert of an event.
func hasEvent(events []detect.Event, f rca.Run) bool {
	return slices.ContainsFunc(events, func(e detect.Event) bool {
		return e.Alert.Range.Start == f.Window.Fault.Start && slices.Contains(f.Impact.Entities, entity.Identified(e.Alert.Owner))
	})
}

// recordedUntil returns the time up to which the incident with a start and an entity already reflects the telemetry, or 0.
func recordedUntil(recorded []store.Entry, start evidence.Time, id string) (until evidence.Time) {
	for _, e := range recorded {
		switch fault := e.Window.Fault; {
		case fault.Start != start, !slices.Contains(e.Services, id):
		case e.Ongoing:
			until = max(until, fault.End)
		default:
			until = max(until, fault.End.Add(firstLook))
		}
	}

	return until
}

// isRecorded reports whether an incident affects an entity in r.
func isRecorded(recorded []store.Entry, r evidence.Range, id string) bool {
	for _, e := range recorded {
		if e.Window.Fault.Overlaps(r) && slices.Contains(e.Services, id) {
			return true
		}
	}

	return false
}
