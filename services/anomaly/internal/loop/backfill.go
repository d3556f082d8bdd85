package loop

import (
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// backfillQuietTime is the wall-clock time without writes after which a backfill is complete.
	backfillQuietTime = 10 * time.Second
	// maxBackfillWait is the wall-clock time for which an incomplete backfill counts as work.
	maxBackfillWait = time.Minute
	// maxCovered limits the ranges of state.Covered. The gaps between the oldest are closed first.
	maxCovered = 1000
)

// backfill judges telemetry that is older than the position of the loop, and of a time for which the loop has had none. A recording
// that is sent to a running server is such telemetry. It has a loop of its own, so each window is still judged once.
type backfill struct {
	Range summary.Range
	State state
}

// cover records that a range has been judged. Its late rows count in later windows, so it includes the time from which they may be.
func (s *state) cover(r summary.Range) {
	r.Start -= eventtime.MaxLateness.Milliseconds()
	s.Covered = union(append(slices.Clone(s.Covered), r))

	if len(s.Covered) > maxCovered {
		s.Covered[1].Start = s.Covered[0].Start
		s.Covered = s.Covered[1:]
	}
}

// firstUncovered returns the first range of stored telemetry before a time that no covered range includes. It continues across
// pauses of up to eventtime.MaxLateness. It may be empty.
func (p progress) firstUncovered(covered summary.Ranges, before int64) (found summary.Range) {
	for _, r := range p.stored {
		r.End = min(r.End, before)

		for _, c := range covered {
			if c.Start <= r.Start {
				r.Start = max(r.Start, c.End)
			} else {
				r.End = min(r.End, c.Start)
			}
		}

		switch {
		case r.Duration() <= 0:
		case found.Duration() <= 0:
			found = r
		case r.Start-found.End <= eventtime.MaxLateness.Milliseconds():
			found.End = r.End
		}
	}

	return found
}

// isQuiet reports whether the writes to a range have ended.
func (p progress) isQuiet(r summary.Range) bool {
	for _, log := range p.updates {
		for _, e := range log {
			if e.Start < r.End && r.Start < e.End && p.now-revisionTime(e.Revision) < backfillQuietTime.Milliseconds() {
				return false
			}
		}
	}

	return p.backlog < backfillQuietTime
}

// awaitsBackfill reports whether a backfill can be judged, or soon can.
func (l *tenantLoop) awaitsBackfill(p progress, s *loopStatus) bool {
	r := p.firstUncovered(s.covered, s.judged)
	if r.Duration() <= 0 {
		l.backfillSeen.Store(0)
		return false
	}

	l.backfillSeen.CompareAndSwap(0, p.now)

	return p.isQuiet(r) || p.now-l.backfillSeen.Load() < maxBackfillWait.Milliseconds()
}

// advanceBackfill judges the next windows of a backfill, if there is one.
func (l *tenantLoop) advanceBackfill(ctx context.Context, p progress) error {
	s := l.state

	if s.Backfill == nil {
		r := p.firstUncovered(s.Covered, s.Judged)
		if r.Duration() <= 0 || !p.isQuiet(r) {
			return nil
		}

		s.Backfill = &backfill{Range: r, State: state{Judged: r.Start}}
		s.Covered = union(append(slices.Clone(s.Covered), r))
		l.backfillReader = newReader(l.deps.Store, marks{})
	}

	b := s.Backfill
	b.State.Loop.Links = s.Loop.Links
	l.backfillReader.configure(l.reader.points.definitions, s.Loop.Links)

	own := &tenantLoop{Server: l.Server, name: l.name, state: &b.State, reader: l.backfillReader}
	if err := own.advanceWindows(ctx, progress{now: p.now, stored: summary.Ranges{b.Range}, watermark: b.Range.End, isFinal: true}); err != nil {
		return err
	}

	l.backfillReader = own.reader

	// An update without alerts resolves the incidents that are open at the end.
	if b.State.Judged >= b.Range.End {
		end := &alert.Update{Time: b.Range.End + stepMillis}

		data, err := end.Encode()
		if err != nil {
			return err
		}

		b.State.Outbox = append(b.State.Outbox, update{Time: end.Time, Encoded: data, EndsBackfill: true})
		s.Backfill = nil
		l.backfillReader = reader{}
	}

	for _, u := range b.State.Outbox {
		s.BackfillSequence++
		u.BackfillSequence = s.BackfillSequence

		s.Outbox = append(s.Outbox, u)
		l.mustSave = true
	}

	b.State.Outbox = nil

	return nil
}

// isAcknowledged reports whether the reader has stored an update.
func (u update) isAcknowledged(in *evidencev1.ReadAlertsRequest) bool {
	if u.BackfillSequence != 0 {
		return u.BackfillSequence <= in.GetAfterBackfill()
	}

	return u.Time <= in.GetAfter()
}
