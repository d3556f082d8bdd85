package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/migrate"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// recentTime is the time after its last update for which an incident may gain alerts, and is known to explanations.
	recentTime = 15 * time.Minute
	// factsTimeout limits the time for which the messages of a live update wait for their facts.
	factsTimeout = 10 * time.Second
)

// batch applies some updates to the incidents of one tenant. It has no state that the store lacks after a commit.
type batch struct {
	*Follower
	tenant   string
	position store.Position
	// view includes the changes that have not been committed.
	view  store.View
	mutes []*diagnosisv1.Mute
	// loaded has the incidents that the batch has read or opened, by ID.
	loaded map[string]*tracked
	// received is the wall-clock time at which the updates were read.
	received time.Time
}

// tracked is an incident with its alerts.
type tracked struct {
	// stored is nil for a new incident.
	stored, record *diagnosisv1.IncidentRecord
	// alerts may be empty. Its elements are replaced instead of modified.
	alerts    incident.Group
	isRemoved bool
	// bundle has the input of the latest explanation, if the batch has made one.
	bundle *bundle.Bundle
}

func (t *tracked) incident() *diagnosisv1.Incident { return t.record.GetIncident() }

// step is the application of one update.
type step struct {
	*batch
	*alert.Update
	isLive bool
	// isBackfill selects the incidents of store.Position.BackfillIDs instead of all others.
	isBackfill bool
	// delay is the time by which a live update was late when it was received.
	delay time.Duration
	// active has the incidents that are open or recent, in the order of their IDs and then in which they open.
	active []*change
}

// change is an incident during a step.
type change struct {
	*tracked
	// before is the record at the start of the step, or nil for a new incident.
	before *diagnosisv1.IncidentRecord
	// hadPaged is true if any alert paged before the step.
	hadPaged bool
	// isTouched is true if the step has changed the alerts, and hasGrown if one of them shows a new paging harm.
	isTouched, hasGrown bool
	// isInherited is true if an incident of an earlier version gets its first alerts.
	isInherited bool
	// wasSplit is true if the step has moved the alerts of the incident out of another incident.
	wasSplit bool
}

// newBatch returns a batch for the context's tenant.
func (f *Follower) newBatch(ctx context.Context, loop *evidencev1.LoopPosition) (_ *batch, err error) {
	name := tenant.FromContext(ctx)
	b := &batch{Follower: f, tenant: name, view: f.deps.Store.View(name), loaded: map[string]*tracked{}}

	if b.mutes, err = f.deps.Store.Mutes(name); err != nil {
		return nil, fmt.Errorf("read mutes: %w", err)
	}

	return b, b.loadPosition(loop)
}

// applyAll applies updates in order and stores the result. The messages of a live update do not wait for later updates.
func (b *batch) applyAll(ctx context.Context, updates []*evidencev1.ReadAlertsResponse_Update) error {
	b.received = b.deps.Now()

	for n, next := range updates {
		if err := b.applyUpdate(ctx, next); err != nil {
			return err
		}

		if next.GetLive() || n == len(updates)-1 {
			if err := b.commit(ctx); err != nil {
				return err
			}
		}
	}

	return nil
}

// applyUpdate applies an update, unless the position includes it.
func (b *batch) applyUpdate(ctx context.Context, next *evidencev1.ReadAlertsResponse_Update) error {
	isBackfill := next.GetBackfillSequence() != 0

	switch {
	case next.GetBackfillSequence() > b.position.Backfilled:
		b.position.Backfilled = next.GetBackfillSequence()
	case !isBackfill && next.GetTime() > b.position.Applied:
		b.position.Applied = next.GetTime()
	default:
		return nil
	}

	u, err := migrate.DecodeUpdate(next)
	if err != nil { // the next update has the state of all alerts
		b.deps.Log.Error("skipped an update of alerts", "tenant", b.tenant, "error", err)
		return nil
	}

	if !isBackfill && u.Time <= b.position.Inherited {
		return nil
	}

	s := &step{batch: b, Update: u, isLive: next.GetLive(), isBackfill: isBackfill, delay: time.Duration(next.GetDelay()) * time.Millisecond}
	if err := s.apply(ctx); err != nil || !isBackfill {
		return err
	}

	b.position.BackfillIDs = nil

	for _, c := range s.active {
		if !c.isRemoved && !next.GetEndsBackfill() {
			b.position.BackfillIDs = append(b.position.BackfillIDs, c.incident().GetId())
		}
	}

	return nil
}

// apply groups, explains and dispatches. It turns a panic into an error, because the same update would otherwise crash the
// process after every restart.
func (s *step) apply(ctx context.Context) (err error) {
	defer recoverAsError(&err)

	if err := s.loadActive(); err != nil {
		return err
	}

	s.group()

	for _, c := range s.active {
		s.describe(c)
	}

	if err := s.explainDue(ctx); err != nil {
		return err
	}

	s.dispatch(ctx)

	if err := s.writePages(); err != nil {
		return err
	}

	// A message must not be stored without its cause or its facts because the process is stopping.
	return ctx.Err()
}

// recoverAsError must be deferred.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
	}
}

func (s *step) loadActive() error {
	for _, e := range s.view.Entries {
		isActive := e.Ongoing || e.IsFiring || since(e.AlertsUpdated, s.Time) <= recentTime
		if !isActive || slices.Contains(s.position.BackfillIDs, e.ID) != s.isBackfill {
			continue
		}

		if _, err := s.activate(e.ID); err != nil {
			return err
		}
	}

	return nil
}

// activate adds a stored incident to the step, unless the step has it.
func (s *step) activate(id string) (*change, error) {
	for _, c := range s.active {
		if c.incident().GetId() == id {
			return c, nil
		}
	}

	if s.loaded[id] == nil {
		record, err := s.deps.Store.Get(s.tenant, id)
		if err != nil {
			return nil, fmt.Errorf("read incident %s: %w", id, err)
		}

		// Such an incident continues as one of an earlier version does.
		alerts, err := incident.DecodeGroup(record.GetGroup().GetAlerts())
		if err != nil {
			s.deps.Log.Error("failed to restore the alerts of an incident", "tenant", s.tenant, "incident", id, "error", err)
		}

		s.loaded[id] = &tracked{stored: record, record: record, alerts: alerts}
	}

	t := s.loaded[id]
	c := &change{tracked: t, before: t.record, hadPaged: t.alerts.Pages()}
	s.active = append(s.active, c)

	return c, nil
}

// touch prepares the record of an incident for changes.
func (c *change) touch() {
	if !c.isTouched {
		c.isTouched = true
		c.record = proto.CloneOf(c.record)
		c.record.Group = cmp.Or(c.record.GetGroup(), &diagnosisv1.IncidentRecord_Group{})
	}
}

// describe sets the fields of a record that follow from its alerts.
func (s *step) describe(c *change) {
	if !c.isTouched || len(c.alerts) == 0 {
		return
	}

	report.SetGroup(c.record, c.alerts)

	// Receivers know the harm of an inherited incident, though under other names.
	for _, a := range c.incident().GetAlerts() {
		a.Announced = a.GetAnnounced() || c.isInherited && c.hadPaged
	}

	// The end of a recording does not become live because live telemetry resolves it.
	_, last := c.alerts.Range()
	c.record.Incident.Live = c.incident().GetLive() || s.isLive && since(last, s.Time) <= recentTime
}

// dispatch applies the decisions of users to the changed incidents, and adds their messages.
func (s *step) dispatch(ctx context.Context) {
	ctx, cancel := s.withDeadline(ctx, factsTimeout)
	defer cancel()

	policy := lifecycle.Policy{Precedents: s.view.Precedents(), Mutes: s.mutes, Now: s.deps.Now()}
	rows := map[string]*diagnosisv1.IncidentRecord{}

	for _, c := range s.active {
		switch {
		case c.isRemoved:
			rows[c.incident().GetId()] = nil
		case c.isTouched:
			s.conclude(c)

			// A page has the facts of its own time, whatever was counted before. A recurrence has other facts than the first harm.
			if policy.NeedsFacts(c.record) {
				previous := &diagnosisv1.Incident{EndTime: c.before.GetIncident().GetEndTime()}
				c.record.Incident.Difference = s.readFacts(ctx, c.tracked, previous, s.Time)
			}

			// Earlier updates, explanations and facts have delayed the message further.
			if s.isLive {
				policy.Now = s.deps.Now()
				policy.Delay = s.delay + policy.Now.Sub(s.received)
			}

			// After a pause, the update that first shows a fault can be on time, because its senders have waited or dropped their data.
			if s.isLive && !c.hadPaged && c.alerts.Pages() {
				policy.Delay = max(policy.Delay, s.pausedDuring(report.Fault(c.incident())))
			}

			policy.Dispatch(c.record, evidence.Time(s.Time), false)
			rows[c.incident().GetId()] = c.record
		}
	}

	s.view = s.view.With(rows)
}

// conclude sets the grade and the remaining state of a changed incident.
func (s *step) conclude(c *change) {
	record, before, after := c.record, c.before.GetIncident(), c.incident()

	if reason := history.Outgrows(record, record.GetAtDisposition()); reason != "" && report.Fault(after).End > report.Fault(before).End {
		report.VoidDisposition(record, reason)
	}

	// Later rules do not change the grade of an incident that has ended.
	if c.before == nil || report.IsOpen(before) || report.IsOpen(after) {
		record.Grade = grade.Of(record, s.view.Rules)
	}

	if report.IsOpen(after) {
		record.ResolveTime = 0
		after.Restored = after.GetRestored() && report.IsOpen(before) // reopening is reported
	} else {
		record.ResolveTime = cmp.Or(record.GetResolveTime(), s.Time)
	}

	after.UpdateTime = timestamppb.New(s.deps.Now())
	record.Group.UpdateTime = s.Time
	record.Group.Firing = slices.ContainsFunc(c.alerts, (*alert.Alert).IsFiring)

	// Later steps must see the same alerts with and without a restart.
	if len(c.alerts) > 0 {
		c.alerts = c.alerts.Compact()
	}
}

// withDeadline limits the time of an action, unless the input is finite. A slow machine must not change the result of a replay.
func (b *batch) withDeadline(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if b.deps.InputEnd != nil {
		return context.WithCancel(ctx)
	}

	return context.WithTimeout(ctx, timeout)
}

// commit stores the changed incidents with the position.
func (b *batch) commit(ctx context.Context) error {
	var updates []lifecycle.Update

	// The open incidents share one deadline, so that many of them do not delay the messages. Later updates add their facts.
	openCtx, cancel := b.withDeadline(ctx, factsTimeout)
	defer cancel()

	for _, id := range slices.Sorted(maps.Keys(b.loaded)) {
		switch t := b.loaded[id]; {
		case t.isRemoved && t.stored != nil:
			updates = append(updates, lifecycle.Update{Old: t.stored})
		case !t.isRemoved && t.record != t.stored:
			factsCtx := ctx
			if report.IsOpen(t.incident()) {
				factsCtx = openCtx
			}

			if err := b.complete(factsCtx, t); err != nil {
				return err
			}

			updates = append(updates, lifecycle.Update{Old: t.stored, New: t.record})
		}
	}

	if err := ctx.Err(); err != nil {
		return err
	}
	if err := b.deps.Store.Advance(b.tenant, b.view, updates, b.position); err != nil {
		return err
	}

	for _, u := range updates {
		b.Announce(ctx, report.Public(u.Old), report.Public(u.New))
	}

	// The store may have deleted its oldest incidents. The edits of users must still conflict.
	b.view.Entries = b.deps.Store.View(b.tenant).Entries
	clear(b.loaded)

	return nil
}

// complete adds to a record what only the stored version needs. Missing facts, anomalies or bundles do not prevent it.
func (b *batch) complete(ctx context.Context, t *tracked) (err error) {
	if t.record.Group.Alerts, err = t.alerts.Encode(); err != nil {
		return err
	}

	ctx, cancel := b.withDeadline(ctx, factsTimeout)
	defer cancel()

	i := t.incident()
	hasEnded := !report.IsOpen(i) && (t.stored == nil || report.IsOpen(t.stored.GetIncident()))

	if hasEnded || report.IsOpen(i) && t.alerts.Pages() {
		previous := &diagnosisv1.Incident{Difference: i.GetDifference()}
		i.Difference = b.readFacts(ctx, t, previous, t.record.GetGroup().GetUpdateTime())
	}

	// The incident may outlive its anomalies.
	if hasEnded {
		err = anomalies.Refresh(ctx, b.deps.Anomaly, b.deps.Knowledge, i)
	}

	if err := errors.Join(err, b.storeBundle(t)); err != nil && ctx.Err() == nil {
		b.deps.Log.Warn("failed to store some evidence", "tenant", b.tenant, "incident", i.GetId(), "error", err)
	}

	return nil
}

// storeBundle stores the evidence of a new explanation. An incident that opens without one gets an empty bundle.
func (b *batch) storeBundle(t *tracked) error {
	if t.bundle == nil && t.stored != nil {
		return nil
	}

	encoded, err := cmp.Or(t.bundle, &bundle.Bundle{Scene: &evidence.Snapshot{Range: report.Fault(t.incident())}}).Encode()
	if err != nil {
		return err
	}

	return b.deps.Store.PutBundle(b.tenant, b.view, t.incident().GetId(), encoded)
}

func since(from, to int64) time.Duration { return time.Duration(to-from) * time.Millisecond }
