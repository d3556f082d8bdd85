package loop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// readLength is the most event time that one call judges, so that a backfill does not delay other tenants.
	readLength = 10 * time.Minute
	// checkpointInterval is the wall-clock time after which a loop is stored although no alert has changed. A crash repeats
	// that much work.
	checkpointInterval = time.Minute
	// idleTime is the wall-clock time without a read after which only the checkpoint of a loop is kept.
	idleTime = 15 * time.Minute
)

var errClosed = errors.New("the anomaly service is stopping")

// state is the checkpoint of a tenant.
type state struct {
	Loop alert.Loop
	// Judged is the end of the latest window that has been read. It may have been empty.
	Judged   int64
	Liveness liveness
	// Revision is the latest write to the metric store that had been made when those windows were read.
	Revision uint64
	Events   eventCursor
	// Marks is set only in the stored form.
	Marks marks
	// IsInOutage is true if the latest window was an outage.
	IsInOutage bool
	// Outbox has the updates that the reader has not acknowledged.
	Outbox []update

	// Covered has the times that have been judged, also by a backfill.
	Covered summary.Ranges
	// Backfill is nil unless one is being judged. BackfillSequence numbers the updates of all backfills.
	Backfill         *backfill
	BackfillSequence uint64
}

// update has the fields of evidencev1.ReadAlertsResponse_Update.
type update struct {
	Time int64
	// Encoded is the result of alert.Update.Encode. A checkpoint of format 10 has Data instead, which upgradeOutbox converts.
	Encoded, Data []byte
	IsLive        bool
	// Delay is the delay at the wall-clock time Judged, which is 0 unless the update is live.
	Delay, Judged int64

	BackfillSequence uint64
	EndsBackfill     bool
}

// tenantLoop is the loop of one tenant.
type tenantLoop struct {
	*Server
	name     string
	arrivals arrivals
	// status lets ListLoops answer while the loop works. It is nil until the loop has been read.
	status atomic.Pointer[loopStatus]
	// backfillSeen is the wall-clock time since which a backfill has waited, or 0.
	backfillSeen atomic.Int64

	mu sync.Mutex // guards the following fields, and is held while windows are judged
	// state is nil until it has been loaded, and after an error.
	state                  *state
	reader, backfillReader reader
	// saved is the wall-clock time of the checkpoint. mustSave is true if an alert has changed since.
	saved              time.Time
	mustSave, isClosed bool
	// used is the wall-clock time of the latest read.
	used time.Time
}

// loopStatus is the part of a state that decides whether its loop has work.
type loopStatus struct {
	judged  int64
	covered summary.Ranges
	// mayReportOutage is true for a live stream that is not known to have stopped.
	mayReportOutage, isLive, hasWork bool
}

func (l *tenantLoop) position(p progress) *evidencev1.LoopPosition {
	out := &evidencev1.LoopPosition{Tenant: l.name, Stored: p.end(), Due: true}

	s := l.status.Load()
	if s == nil {
		return out
	}

	next := l.nextPeriod(p, s.judged)

	out.Judged = s.judged
	out.Due = l.awaitsBackfill(p, s) || s.hasWork || next.Duration() > 0 || s.mayReportOutage && l.isOutage(p, s.judged)

	if s.isLive {
		out.Delay = p.backlog.Milliseconds()

		if next.Duration() > 0 {
			out.Delay += p.watermark - next.Start - stepMillis
		}
	}

	return out
}

// nextPeriod returns the windows to read after a time. It may be empty.
func (l *tenantLoop) nextPeriod(p progress, judged int64) summary.Range {
	next := p.next(judged, readLength)

	// Rows that are out of order need a window even if no other telemetry arrives.
	if next.Duration() <= 0 && p.watermark > judged && len(l.arrivals.settled(p.now)) > 0 {
		return summary.Range{Start: p.watermark - stepMillis, End: p.watermark}
	}

	return next
}

// isOutage reports whether no telemetry has arrived for long, although Triflow could have received it.
func (l *tenantLoop) isOutage(p progress, judged int64) bool {
	silence := min(p.watermark-judged, p.now-p.written, p.now-l.started.UnixMilli())
	return !p.isFinal && silence >= detect.OutageTime.Milliseconds() && l.nextPeriod(p, judged).Duration() <= 0
}

// read judges the next windows unless the reader has updates to apply, and returns those.
func (l *tenantLoop) read(ctx context.Context, in *evidencev1.ReadAlertsRequest, p progress) (out []*evidencev1.ReadAlertsResponse_Update, err error) {
	definitions, err := l.definitions.get(in)
	if err != nil {
		return nil, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if err := l.load(in.GetAfter()); err != nil {
		return nil, err
	}

	s := l.state
	s.Loop.Links = linksOf(in)

	l.used = l.deps.Now()
	l.reader.configure(definitions, s.Loop.Links)

	// The checkpoint may have been lost, and an earlier version may have judged the stored telemetry.
	s.BackfillSequence = max(s.BackfillSequence, in.GetAfterBackfill())

	if len(s.Covered) == 0 && s.Judged > 0 && len(p.stored) > 0 {
		s.cover(summary.Range{Start: min(p.stored[0].Start, s.Judged), End: s.Judged})
	}

	isApplied := func(u update) bool { return u.isAcknowledged(in) }

	if s.Outbox = slices.DeleteFunc(s.Outbox, isApplied); len(s.Outbox) == 0 {
		if err := l.advanceOrReset(ctx, p); err != nil {
			return nil, err
		}

		s.Outbox = slices.DeleteFunc(s.Outbox, isApplied)
	}

	if l.mustSave || l.deps.Now().Sub(l.saved) >= checkpointInterval {
		if err := l.save(); err != nil {
			return nil, err
		}
	}

	l.status.Store(&loopStatus{
		judged: s.Judged, covered: s.Covered, hasWork: len(s.Outbox) > 0 || s.Backfill != nil,
		isLive: s.Liveness.IsFollowing, mayReportOutage: s.Liveness.IsFollowing && !s.IsInOutage,
	})

	for _, u := range s.Outbox {
		if u.Judged != 0 {
			u.Delay += max(0, l.deps.Now().UnixMilli()-u.Judged)
		}

		out = append(out, &evidencev1.ReadAlertsResponse_Update{
			Time: u.Time, Data: u.Encoded, Live: u.IsLive, Delay: u.Delay, BackfillSequence: u.BackfillSequence, EndsBackfill: u.EndsBackfill,
		})
	}

	return out, nil
}

func linksOf(in *evidencev1.ReadAlertsRequest) (links []identity.Link) {
	for _, l := range in.GetLinks() {
		links = append(links, identity.Link{Kind: identity.LinkKind(l.GetKind()), From: l.GetFrom(), To: l.GetTo(), Evidence: "It was declared."})
	}

	return links
}

// advanceOrReset never leaves a window half read: it ignores a cancellation, and drops the state after an error or a panic.
func (l *tenantLoop) advanceOrReset(ctx context.Context, p progress) error {
	isComplete := false

	defer func() {
		if !isComplete {
			l.state = nil
		}
	}()

	err := l.advance(context.WithoutCancel(ctx), p)
	isComplete = err == nil

	return err
}

// advance judges the next windows, if any are complete. A backfill waits for all others.
func (l *tenantLoop) advance(ctx context.Context, p progress) error {
	s := l.state

	if s.Liveness.IsFollowing && !s.IsInOutage && l.isOutage(p, s.Judged) {
		s.Judged += stepMillis
		l.arrivals.advance(s.Judged)

		return l.judge(ctx, &detect.Window{End: s.Judged, IsOutage: true}, p)
	}

	if l.nextPeriod(p, s.Judged).Duration() <= 0 {
		return l.advanceBackfill(ctx, p)
	}

	return l.advanceWindows(ctx, p)
}

// advanceWindows judges the next period, which must not be empty.
func (l *tenantLoop) advanceWindows(ctx context.Context, p progress) error {
	s := l.state
	period := l.nextPeriod(p, s.Judged)

	outOfOrder := l.arrivals.settled(p.now)
	l.arrivals.remove(outOfOrder)
	l.arrivals.advance(period.End)

	for _, r := range append(windowsOf(outOfOrder), period) {
		s.cover(r)
	}

	if err := l.reader.readOutOfOrder(ctx, outOfOrder); err != nil {
		return err
	}

	windows, err := l.reader.readSenders(ctx, period)
	if err != nil {
		return err
	}

	traced := tracedServices(&s.Loop.Detector)

	if err := l.addPoints(ctx, windows, period, p, traced); err != nil {
		return err
	}

	l.readEvents(ctx, windows, period, p, traced)

	s.Judged = period.End
	s.Revision = p.revision

	return l.reader.readWindows(ctx, period, windows, func(w *detect.Window) error {
		w.Kubernetes = s.Events.take(w.End)
		w.Settings = l.reader.settings

		return l.judge(ctx, w, p)
	})
}

// judge steps the loop, and adds its update to the outbox.
func (l *tenantLoop) judge(ctx context.Context, w *detect.Window, p progress) error {
	s := l.state
	s.IsInOutage = w.IsOutage
	l.judged.Add(ctx, 1)

	// The incidents that are open become live when the loop reaches the present.
	wasLive := s.Liveness.IsFollowing
	isLive := s.Liveness.isLive(p, w.End)
	l.mustSave = l.mustSave || isLive != wasLive

	u := s.Loop.Step(w)
	if u == nil {
		return nil
	}

	data, err := u.Encode()
	if err != nil {
		return err
	}

	next := update{Time: u.Time, Encoded: data, IsLive: isLive}
	if isLive {
		next.Judged = p.now
	}
	if isLive && !w.IsOutage {
		next.Delay = s.Liveness.delay(p, w.End).Milliseconds()
	}

	s.Outbox = append(s.Outbox, next)
	l.mustSave = l.mustSave || u.HasChanged

	return nil
}

// load reads the checkpoint, unless that has been done. Without one, the loop begins after a time.
func (l *tenantLoop) load(after int64) error {
	if l.isClosed {
		return errClosed
	}
	if l.state != nil {
		return nil
	}

	stored, err := l.deps.Checkpoints.LoopCheckpoint(l.name)
	if err != nil {
		return fmt.Errorf("read the checkpoint of detection: %w", err)
	}

	s := &state{Judged: alignUp(after)}

	if len(stored) > 0 {
		if decoded, err := decodeCheckpoint(stored); err != nil {
			l.deps.Log.Error("failed to restore the profiles; learning them again", "tenant", l.name, "error", err)
		} else {
			s = decoded
		}
	}

	l.state = s
	l.reader = newReader(l.deps.Store, s.Marks)
	l.backfillReader = newReader(l.deps.Store, marks{})
	s.Marks = marks{}
	l.saved = l.deps.Now()
	l.arrivals.advance(s.Judged)

	return nil
}

func (l *tenantLoop) save() error {
	stored := *l.state
	stored.Marks = l.reader.marks(stored.Judged)

	data, err := encodeCheckpoint(&stored)
	if err == nil {
		err = l.deps.Checkpoints.SaveLoopCheckpoint(l.name, data)
	}
	if err != nil {
		return fmt.Errorf("store the checkpoint of detection: %w", err)
	}

	l.saved = l.deps.Now()
	l.mustSave = false

	return nil
}

// releaseIfIdle stores and drops the state of a loop that has not been read for long. It does not wait for a loop that works.
func (l *tenantLoop) releaseIfIdle() error {
	if !l.mu.TryLock() {
		return nil
	}
	defer l.mu.Unlock()

	if l.state == nil || l.isClosed || l.deps.Now().Sub(l.used) < idleTime {
		return nil
	}

	if err := l.save(); err != nil {
		l.used = l.deps.Now()
		return err
	}

	l.state = nil
	l.reader = reader{}
	l.backfillReader = reader{}

	return nil
}

func (l *tenantLoop) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.isClosed = true
	if l.state == nil {
		return nil
	}

	return l.save()
}
