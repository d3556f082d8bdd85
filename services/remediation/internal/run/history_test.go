package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/types/known/durationpb"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/triflow/triflow/pkg/remediation/audit"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube"
	"github.com/triflow/triflow/services/remediation/internal/action/webhook"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0),
		recovery: map[string]diagnosisv1.Recovery{}, checked: map[string]bool{}, reported: map[string]bool{}, leases: map[string]lease{},
		objects: map[string]*object{"cart": newObject(), "web": newObject(), "node": newObject()}, webhooks: map[string]string{},
		changes: map[string]remediationv1.StepState{}, reverted: map[string]bool{}, repeats: map[remediationv1.ActionKind]int{},
	}
	s.plans, s.entries = newTable[*remediationv1.Remediation](s), newTable[*remediationv1.AuditEntry](s)
	client, err := rest.UnversionedRESTClientForConfigAndClient(dynamic.ConfigFor(&rest.Config{QPS: -1}), &http.Client{Transport: s})
	require.NoError(t, err)

	s.actions = kube.NewWithClient(kube.Config{Namespaces: []string{"shop"}, NodeTenants: []string{tenant.Default}}, s, client)
	s.actions[remediationv1.ActionKind_ACTION_KIND_WEBHOOK], err = webhook.NewWithTransport(webhook.Config{Allow: []string{"hooks.example"}, Secret: "secret"}, s.clock, s)
	require.NoError(t, err)

	for kind, a := range s.actions {
		s.actions[kind] = trackedAction{a, s}
	}
	s.restart()
	return s
}

func (s *simulation) clock() time.Time { return s.now }

// restart loads the store until that succeeds.
func (s *simulation) restart() {
	for err := errLost; err != nil; {
		require.ErrorIs(s.t, err, errLost)
		s.crashed = false
		s.store, err = store.New(s.plans, s.entries, s.clock, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	}
}

// dryRuns returns steps that are valid at the start of any simulation.
func dryRuns(t *testing.T) (steps []*remediationv1.Step) {
	s := newSimulation(t, 0)
	add := func(kind remediationv1.ActionKind, service string, parameters map[string]string) {
		cause := &diagnosisv1.Cause{Service: service, ServiceId: "service:" + service, Version: "2", Instances: []string{"web-0"}, Node: "node"}
		step, err := s.actions[kind].DryRun(t.Context(), action.Request{Cause: cause, Parameters: parameters})
		require.NoError(t, err, kind)

		step.State = stepPending
		steps = append(steps, step)
	}
	add(remediationv1.ActionKind_ACTION_KIND_ROLLBACK, "cart", nil)
	add(remediationv1.ActionKind_ACTION_KIND_SCALE, "cart", map[string]string{"add": "1"})
	add(remediationv1.ActionKind_ACTION_KIND_RESTART, "web", nil)
	add(remediationv1.ActionKind_ACTION_KIND_EVICT_POD, "web", nil)
	add(remediationv1.ActionKind_ACTION_KIND_CORDON_NODE, "web", nil)
	add(remediationv1.ActionKind_ACTION_KIND_WEBHOOK, "cart", map[string]string{"url": "https://hooks.example"})
	add(remediationv1.ActionKind_ACTION_KIND_WEBHOOK, "cart", map[string]string{"url": "https://hooks.example", "undo_url": "https://hooks.example"})
	return steps
}

// approve stores an approved plan, after which the signals will have the given state.
func (s *simulation) approve(id string, recovery diagnosisv1.Recovery, steps ...*remediationv1.Step) {
	s.recovery[id] = recovery
	_, err := s.store.Create(&remediationv1.Remediation{
		Tenant: tenant.Default, Id: id, IncidentId: id, State: plan.Planned, Steps: steps,
		Verification: &remediationv1.Verification{StableFor: durationpb.New(retryInterval), Timeout: durationpb.New(2 * retryInterval)},
	}, "")
	require.NoError(s.t, err)
	require.NoError(s.t, s.execution(id).setState(plan.Approved, ""))
}

func (s *simulation) execution(id string) *execution {
	return &execution{plan: s.store.Get(tenant.Default, id), starting: semaphore.NewWeighted(1), Deps: Deps{
		Log: slog.New(slog.DiscardHandler), Now: s.clock, Store: s.store, Actions: s.actions,
		Diagnosis: s, Leases: s, StepTimeout: time.Minute, Preflight: s.preflight,
	}}
}

func (s *simulation) preflight(ctx context.Context, p *remediationv1.Remediation) error {
	s.requireLeases(p)

	for i, step := range p.GetSteps() {
		_, err := s.actions[step.GetKind()].Check(ctx, action.Call{Plan: p, Index: i})
		if action.IsPermanent(err) {
			_ = s.execution(p.GetId()).setState(plan.Void, "")
		}
		if err != nil {
			return err
		}
	}

	s.checked[p.GetId()] = true
	return nil
}

// finish interleaves the runs until all have ended.
func (s *simulation) finish() {
	runs := map[string]*execution{}
	for i := range 2000 {
		if i == 1500 {
			s.faultRate = 0 // each crash restarts the retry timeout, so endless crashes can delay a run indefinitely
		}

		unfinished := s.store.Unfinished()
		if len(unfinished) == 0 {
			return
		}
		if stop := s.fault(); stop != s.store.StopSwitch().GetStopped() {
			_, _ = s.store.SetStopSwitch(&remediationv1.StopSwitch{Stopped: stop})
		}

		p := unfinished[s.rand.IntN(len(unfinished))]
		e := cmp.Or(runs[p.GetId()], s.execution(p.GetId()))
		runs[p.GetId()], e.plan = e, p
		if err := e.advance(s.t.Context()); err != nil {
			s.now = s.now.Add(retryInterval)
		} else if plan.IsFinal(s.plans.rows[p.GetId()].GetState()) {
			e.release(s.t.Context())
		}
		if s.crashed {
			clear(runs)

			s.now = s.now.Add(time.Duration(s.rand.ExpFloat64() * float64(20*time.Second)))
			s.restart()
		}
		if s.fault() {
			s.electionEnd = s.now.Add(5 * time.Second)
		}
	}
	s.t.Fatalf("runs are stuck: %v", s.store.Unfinished())
}

// checkAudit verifies the log and checks that it records each change and final state exactly once.
func (s *simulation) checkAudit() {
	s.restart()
	page, _, err := s.store.Audit(tenant.Default, "", 1000)
	require.NoError(s.t, cmp.Or(err, audit.Verify(page)))

	count := func(id, event, detail string) (n int) {
		for _, e := range page.GetEntries() {
			if e.GetRemediationId() == id && e.GetEvent() == event && strings.HasPrefix(e.GetDetail(), detail) {
				n++
			}
		}
		return n
	}
	for id, p := range s.plans.rows {
		require.Equal(s.t, 1, count(id, plan.Name(p.GetState()), ""))

		for i := range p.GetSteps() {
			if _, changed := s.changes[action.Call{Plan: p, Index: i}.Key()]; changed {
				require.Equal(s.t, 1, count(id, "step_started", fmt.Sprintf("step %d:", i+1)))
			}
		}
	}
}

// checkResult compares a finished plan with what happened to its targets.
func (s *simulation) checkResult(p *remediationv1.Remediation) error {
	reverted := p.GetState() == plan.Failed || p.GetState() == plan.NotRecovered
	for i, step := range p.GetSteps() {
		key := action.Call{Plan: p, Index: i}.Key()
		actual := s.changes[key]
		state := step.GetState()
		recordedAsUnapplied := state == stepPending || state == stepFailed || state == stepUndone
		requiresUndo := reverted && step.GetUndoable() && state != stepUndoFailed
		switch {
		case s.reverted[key] && p.GetState() != plan.Recovered:
		case s.reverted[key],
			p.GetState() == plan.Recovered && state != stepApplied,
			!reverted && actual == stepUndone,
			state == stepApplied && actual != stepApplied,
			actual == stepApplied && recordedAsUnapplied,
			actual == stepApplied && requiresUndo,
			state == stepUndoFailed && p.GetState() != plan.Failed:
			return fmt.Errorf("step %d is actually %v", i+1, actual)
		}
	}

	want := map[diagnosisv1.Recovery]remediationv1.RemediationState{
		diagnosisv1.Recovery_RECOVERY_RECOVERED: plan.Recovered, diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED: plan.NotRecovered, diagnosisv1.Recovery_RECOVERY_UNKNOWN: plan.Inconclusive,
	}[s.recovery[p.GetId()]]
	conclusive := p.GetState() == plan.Recovered || p.GetState() == plan.NotRecovered
	undisturbed := s.faultRate == 0 && !s.gitOps && p.GetState() != plan.Void
	isPredictable := conclusive || undisturbed
	if isPredictable && p.GetState() != want {
		return fmt.Errorf("want state %v", want)
	}
	if conclusive && !s.reported[p.GetId()] {
		return errors.New("the outcome was not reported")
	}
	return nil
}

// historyCount is lower with -short, which "make test-race" sets.
func historyCount() uint64 {
	if testing.Short() {
		return 110
	}
	return 1100
}

// The simulation checks the preconditions of every change. Every eleventh history has no faults.
func TestHistories(t *testing.T) {
	all := dryRuns(t)
	states, repeats := map[remediationv1.RemediationState]int{}, map[remediationv1.ActionKind]int{}
	for seed := range historyCount() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, steps := newSimulation(t, seed), slices.Clone(all)
			s.rand.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
			if a, b := steps[1].GetTarget(), steps[2].GetTarget(); a.GetLease() == b.GetLease() && a.GetNamespace() != "" {
				steps[0], steps[1] = steps[1], steps[0] // a plan has only one step for a workload
			}
			s.approve("a", diagnosisv1.Recovery(1+s.rand.IntN(3)), steps[0])
			s.approve("b", diagnosisv1.Recovery(1+s.rand.IntN(3)), steps[1:3]...)
			s.faultRate, s.gitOps, s.repeats = 0.005*float64(seed%11), seed%3 == 0, repeats
			s.finish()
			s.checkAudit()

			for _, p := range s.plans.rows {
				require.NoError(t, s.checkResult(p), p)
				states[p.GetState()]++
			}
		})
	}
	t.Logf("final states: %v; calls repeated after the change: %v", states, repeats)
	require.Len(t, states, 5)
	require.Len(t, repeats, 6)
}

func TestUnknownOutcomeAfterLongOutage(t *testing.T) {
	rollback := dryRuns(t)[0]
	for _, tt := range []struct {
		recovery diagnosisv1.Recovery
		state    remediationv1.RemediationState
		template string
	}{
		{diagnosisv1.Recovery_RECOVERY_RECOVERED, plan.Inconclusive, goodTemplate},
		{diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED, plan.Failed, badTemplate},
		{diagnosisv1.Recovery_RECOVERY_UNKNOWN, plan.Failed, badTemplate},
	} {
		s := newSimulation(t, 0)
		s.approve("a", tt.recovery, rollback)
		e := s.execution("a")
		require.NoError(t, cmp.Or(e.start(t.Context()), e.setStep(0, "step_started", stepStarted, "", nil)))
		_, err := s.actions[rollback.GetKind()].Apply(t.Context(), action.Call{Plan: e.plan})
		require.NoError(t, err)

		s.now = s.now.Add(time.Hour)
		s.finish()
		require.Equal(t, tt.state, s.plans.rows["a"].GetState())
		require.Equal(t, tt.template, s.objects["cart"].fields["/spec/template"])
	}
}

// unstartableAction is an action whose pods cannot start.
type unstartableAction struct{ action.Action }

func (unstartableAction) Progress(context.Context, action.Call) (action.Progress, error) {
	return action.Progress{}, action.ErrCannotStart
}

func TestNextStepDoesNotFollowPodsThatCannotStart(t *testing.T) {
	s, steps := newSimulation(t, 0), dryRuns(t)
	rollback, hook := steps[0], steps[5]
	s.actions[rollback.GetKind()] = unstartableAction{s.actions[rollback.GetKind()]}
	s.approve("a", diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED, rollback, hook)
	s.finish()

	p := s.plans.rows["a"]
	require.Equal(t, plan.Failed, p.GetState())
	require.Equal(t, "pods cannot start", p.GetSteps()[0].GetError())
	require.Equal(t, stepPending, p.GetSteps()[1].GetState())
	require.Equal(t, badTemplate, s.objects["cart"].fields["/spec/template"])
}

func TestRevertedStepIsNotRepeated(t *testing.T) {
	s, rollback := newSimulation(t, 0), dryRuns(t)[0]
	s.approve("a", diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED, rollback)
	e := s.execution("a")
	require.NoError(t, cmp.Or(e.start(t.Context()), e.setStep(0, "step_started", stepStarted, "", nil)))

	s.gitOps = true
	for _, want := range []error{nil, action.ErrTargetChanged} {
		_, err := s.actions[rollback.GetKind()].Apply(t.Context(), action.Call{Plan: e.plan})
		require.ErrorIs(t, err, want)
	}
}

func TestCorruptAuditLogPreventsChanges(t *testing.T) {
	s := newSimulation(t, 0)
	s.approve("a", diagnosisv1.Recovery_RECOVERY_RECOVERED, dryRuns(t)[0])
	e := s.execution("a")
	require.NoError(t, cmp.Or(e.start(t.Context()), e.setStep(0, "step_started", stepStarted, "", nil)))
	clear(s.entries.rows)
	s.restart()
	found, err := s.store.StopIfDamaged(nil)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.ErrorIs(t, s.execution("a").advance(t.Context()), errStopped)
	require.Empty(t, s.changes)
}
