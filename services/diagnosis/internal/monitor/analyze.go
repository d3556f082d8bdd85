package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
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
	// The time between analyses of healthy live data is proportional to their size.
	waitPerSeries = 10 * time.Millisecond
)

var (
	errDense = errors.New("range has too much data")
	errPanic = errors.New("analysis panicked")
)

// analyze updates the incidents in the range of a task.
func (m *Monitor) analyze(ctx context.Context, task schedule.Task) (outcome schedule.Outcome, err error) {
	defer recoverAsError(&err)

	run := m.newRun(task)

	if outcome, err = run.analyze(ctx); err != nil {
		return outcome, err
	}

	outcome.Skipped = task.Range.End.Sub(run.task.Range.End)
	outcome.Until = run.replayEnd()

	return outcome, nil
}

func (m *Monitor) newRun(task schedule.Task) *taskRun {
	view := m.deps.Store.View(task.Tenant)

	return &taskRun{
		Monitor: m, task: task, state: m.prepare(task.Tenant, view), started: task.Started,
		draft: &draft{view: view, changes: map[string]*change{}}, snapshotRange: schedule.Expand(task.Range, view.Known()),
	}
}

// recoverAsError turns a panic into an error, because the same stored telemetry would otherwise crash the process
// after every restart. It must be deferred.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: %v\n%s", errPanic, p, debug.Stack())
	}
}

// taskRun holds the state of one call to Monitor.analyze.
type taskRun struct {
	*Monitor
	*draft
	task          schedule.Task
	state         *tenantState
	started       time.Time
	snapshotRange evidence.Range
	resumed       checkpoint.Checkpoint
	// isStop is true for a stop of a replay.
	isStop bool
}

// findings is the result of analyzing one snapshot.
type findings struct {
	analysis.Input
	model     rca.Model
	detection *rca.Detection
	// points is the most that a series has in the range of the task.
	points int
}

// analyze advances detection, replays the range unless it is live, and updates the incidents at its end.
func (t *taskRun) analyze(ctx context.Context) (schedule.Outcome, error) {
	t.state.forgetWindows(t.task.Range)
	t.state.comparisons.forget(t.task.Written)

	if err := t.resume(ctx); err != nil {
		return schedule.Outcome{}, err
	}

	found, err := t.find(ctx)
	if err != nil {
		return schedule.Outcome{}, err
	}

	events, err := t.fold(found)
	if err != nil {
		return schedule.Outcome{}, err
	}

	isUnfinished := false

	if t.isReplay() {
		if isUnfinished, err = t.replay(ctx, found, events); err != nil {
			return schedule.Outcome{}, err
		}
	}

	if isUnfinished {
		_, err := t.commit(ctx)
		return schedule.Outcome{Unsettled: t.task.Range.End.Sub(found.Snapshot.Complete), Partial: found.Snapshot.Partial}, err
	}

	return t.conclude(ctx, found)
}

// request returns the request for a range that follows the checkpoint.
func (t *taskRun) request(r evidence.Range) collect.Request {
	return collect.Request{Range: r, Replay: t.isStop || t.isReplay(), Checkpoint: t.resumed.State, CheckpointTime: t.resumed.Time}
}

// find reads and analyzes a snapshot.
func (t *taskRun) find(ctx context.Context) (f findings, err error) {
	req := t.request(t.snapshotRange)
	req.Services = slices.Clone(t.state.harmed)
	req.AttributesSince = t.state.attributesSince

	if f.Input, err = t.read(ctx, t.state, req, t.view); err != nil {
		return f, err
	}

	if err := ctx.Err(); err != nil {
		return f, err
	}

	f.points = mostPoints(f.Snapshot, t.task.Range)
	if t.task.Range.Duration() > schedule.MinChunk && f.points > densePoints {
		return f, errDense
	}

	f.Facts = analysis.NewFacts(t.factSource(ctx))

	if f.model, err = f.Model(); err != nil {
		return f, err
	}

	if f.detection, err = t.findUnusual(ctx, t.state, f.Input, f.model); err != nil {
		return f, err
	}

	runs, err := t.findSteadyHarm(ctx, f)
	f.detection.Runs = append(f.detection.Runs, runs...)

	return f, err
}

// step adds the changes to incidents that follow from f to the draft. It returns the findings that it has used.
func (t *taskRun) step(ctx context.Context, f findings) (_ findings, err error) {
	state := t.state

	wasRead := state.harmed

	// An analysis that finds new harm is repeated, so that its incident has a baseline and a cohort.
	state.harmed = harmedServices(f.detection)
	state.attributesSince = attributesStart(f.detection.Runs)

	lacksService := slices.ContainsFunc(state.harmed, func(id string) bool { return !slices.Contains(wasRead, id) })
	lacksAttributes := state.attributesSince != 0 && f.Snapshot.AttributesSince == 0

	if lacksService || lacksAttributes {
		if f, err = t.find(ctx); err != nil {
			return f, err
		}
	}

	return f, t.apply(ctx, f, t.explainer(ctx, f.detection))
}

// apply passes the detected harm of f through the alerts, their groups and the dispatcher, into the draft.
func (t *taskRun) apply(ctx context.Context, f findings, explain func([]rca.Part, bool) (*rca.Finding, error)) error {
	task, state := t.task, t.state

	near := f.Snapshot.Range
	for _, i := range f.detection.Runs {
		near.Start = min(near.Start, i.Window.Fault.Start)
	}

	stored, err := t.storedNear(append(lifecycle.RemediatedRanges(f.Snapshot), near)...)
	if err != nil {
		return err
	}

	updates, due := lifecycle.Step(lifecycle.Pass{
		Snapshot: f.Snapshot, Detection: f.detection, Explain: explain,
		Stored: stored, IDs: t.view.IDs(), Replayed: t.replayed, Written: task.Written,
		Provisional: task.Provisional, Truncated: state.coverage.Continues(near.End), WriteTime: task.WriteTime,
		Streams: state.streams.endsAt(task.WriteTime), Now: t.deps.Now(), Rules: t.view.Rules,
	})
	t.addUpdates(updates, f)

	t.decisionDue = due
	t.messageDue, err = t.dispatch(ctx, updates, f.Snapshot.Range.End)

	return err
}

// conclude stores the changes to incidents and service states that follow from f.
func (t *taskRun) conclude(ctx context.Context, f findings) (outcome schedule.Outcome, err error) {
	task, state := t.task, t.state

	f, err = t.step(ctx, f)
	if err != nil {
		return outcome, err
	}

	hasChanged, err := t.commit(ctx)
	if err != nil {
		return outcome, err
	}

	healthDue := hasChanged || !task.Provisional || t.deps.Now().Sub(state.assessed) >= healthInterval
	if healthDue {
		t.assess(state, f)
	}

	deferred := t.decisionDue != 0
	outcome = schedule.Outcome{
		Unsettled: task.Range.End.Sub(f.Snapshot.Complete), Partial: f.Snapshot.Partial, Sparse: f.points <= sparsePoints, IsUndecided: deferred,
	}

	isWaiting := deferred || t.messageDue != 0
	if isWaiting || !healthDue {
		outcome.Unsettled = task.Range.Duration()
	}

	state.wakeTime = time.Time{}

	if !isWaiting && !hasActiveIncident(f.detection.Runs) {
		outcome.Wait = healthyInterval(f.Snapshot)
		state.wakeTime = t.started.Add(max(outcome.Wait/anomalySpeedup, eventtime.Step))
	}

	return outcome, nil
}

// healthyInterval returns the time between analyses of a healthy system, given its snapshot.
func healthyInterval(s *evidence.Snapshot) time.Duration {
	n := len(s.Series)
	for i := range s.Entries {
		n += len(s.Entries[i].Charges)
	}

	return min(time.Duration(n)*waitPerSeries, schedule.MaxWait)
}

// hasActiveIncident reports whether any run is ongoing. It ignores a chronic bad state, which has
// no baseline and changes slowly.
func hasActiveIncident(runs []rca.Run) bool {
	for _, i := range runs {
		if i.Ongoing && len(i.Window.Baseline) > 0 {
			return true
		}
	}
	return false
}

// harmedServices returns the IDs of the entities that have an open alert or a run. They may repeat.
func harmedServices(d *rca.Detection) (ids []string) {
	for _, a := range d.State.Alerts {
		if a.Status != detect.Resolved {
			ids = append(ids, servicesOf(a)...)
		}
	}

	for _, r := range d.Runs {
		ids = append(ids, r.Impact.Entities...)
	}

	return ids
}

// servicesOf returns the owner and the harmed services of an alert.
func servicesOf(a *detect.Alert) []string {
	ids := []string{entity.Identified(a.Owner)}

	for _, m := range a.Members {
		if !slices.Contains(ids, m.Service) {
			ids = append(ids, m.Service)
		}
	}

	return ids
}

// attributesStart returns the start of the baseline of the earliest harm in the request ledger, or 0 if there is none.
func attributesStart(runs []rca.Run) (start evidence.Time) {
	for _, r := range runs {
		if own := r.Window.Fault.Start.Add(-collect.HarmBaseline); r.Episodes[0].Harm != "" {
			start = min(cmp.Or(start, own), own)
		}
	}

	return start
}

// prepare returns the state of a tenant, after discarding what it holds of deleted telemetry.
func (m *Monitor) prepare(name string, view store.View) *tenantState {
	m.mu.Lock()
	defer m.mu.Unlock()

	state := m.state(name)
	if state.redactions != view.Redactions {
		m.deps.Source.Forget(name)
		clear(state.windows)
		state.comparisons.forget(evidence.Range{End: math.MaxInt64})

		state.redactions, state.health = view.Redactions, HealthReport{Services: state.health.Services}
		state.assessed = time.Time{}
	}
	return state
}

func mostPoints(s *evidence.Snapshot, r evidence.Range) (most int) {
	for i := range s.Series {
		from, to := s.Series[i].Bounds(r)
		most = max(most, to-from)
	}

	for i := range s.Entries {
		most = max(most, len(r.Select(s.Entries[i].Times)))
	}
	return most
}

// assess updates the service states if f has the latest telemetry, not counting future timestamps.
func (m *Monitor) assess(state *tenantState, f findings) {
	s, now := f.Snapshot, m.deps.Now()
	if _, ok := state.following(s.Range.End, now); ok || s.Range.Start.UTC().After(now) {
		return
	}

	assessment := assessHealth(s, f.detection, now)

	m.mu.Lock()
	defer m.mu.Unlock()

	state.health = assessment
	state.assessed = now
}

// store stores and announces updates.
func (m *Monitor) store(ctx context.Context, view store.View, updates []lifecycle.Update) error {
	if err := m.deps.Store.Commit(tenant.FromContext(ctx), view, updates); err != nil {
		return err
	}

	for _, u := range updates {
		m.Announce(ctx, report.Public(u.Old), report.Public(u.New))
	}
	return nil
}
