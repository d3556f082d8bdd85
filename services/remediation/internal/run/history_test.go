package run

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// newSimulation approves three plans on two targets.
func newSimulation(t *testing.T, seed uint64, faultRate float64) *simulation {
	s := &simulation{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), faultRate: faultRate, now: time.Unix(1e9, 0),
		plans: map[string]*remediationv1.Remediation{}, recovery: map[string]diagnosisv1.Recovery{}, leases: map[string]lease{}, changes: map[string]remediationv1.StepState{},
		checked: map[string]bool{}, reported: map[string]bool{},
	}
	for _, id := range planIDs {
		p := &remediationv1.Remediation{Id: id, IncidentId: id, State: plan.Approved, Verification: &remediationv1.Verification{
			StableFor: durationpb.New(5 * time.Second), Timeout: durationpb.New(15 * time.Second),
		}}
		for range 1 + s.rand.IntN(2) {
			p.Steps = append(p.Steps, &remediationv1.Step{State: stepPending, Undoable: s.rand.IntN(4) > 0, Target: &remediationv1.Target{Lease: fmt.Sprint(s.rand.IntN(2))}})
		}
		s.plans[id], s.recovery[id] = p, diagnosisv1.Recovery(1+s.rand.IntN(3))
	}
	return s
}

var planIDs = []string{"a", "b", "c"}

// finish interleaves the runs until all have ended.
func (s *simulation) finish() {
	deps := Deps{
		Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return s.now }, Store: s, Actions: action.Set{0: s},
		Diagnosis: s, Leases: s, StepTimeout: time.Minute,
		Preflight: func(_ context.Context, p *remediationv1.Remediation) error {
			return s.call(func() error { s.requireLeases(p); s.checked[p.GetId()] = true; return nil })
		},
	}
	runs := map[string]*execution{}
	for n := 0; len(s.Unfinished()) > 0; n++ {
		if n == 2000 {
			s.t.Fatalf("runs are stuck: %v", s.Unfinished())
		}
		p := s.Unfinished()[s.rand.IntN(len(s.Unfinished()))]
		if runs[p.GetId()] == nil {
			runs[p.GetId()] = &execution{Deps: deps, starting: new(sync.Mutex)}
		}
		e := runs[p.GetId()]
		e.plan, s.stopped = p, s.fault()
		if err := e.advance(s.t.Context()); err != nil {
			s.now = s.now.Add(retryInterval)
		} else if plan.IsFinal(s.plans[p.GetId()].GetState()) {
			e.release(s.t.Context())
		}
		if s.crashed {
			clear(runs)
			s.crashed, s.now = false, s.now.Add(time.Duration(s.rand.ExpFloat64()*float64(20*time.Second)))
		}
		if s.fault() {
			s.electionEnd = s.now.Add(5 * time.Second)
		}
	}
}

// checkResult compares a finished plan with what happened to its targets.
func (s *simulation) checkResult(p *remediationv1.Remediation) error {
	reverted := p.GetState() == plan.Failed || p.GetState() == plan.NotRecovered
	for i, step := range p.GetSteps() {
		actual := s.changes[action.Call{Plan: p, Index: i}.Key()]
		switch state := step.GetState(); {
		case !reverted && state != stepApplied,
			state == stepApplied && actual != stepApplied,
			actual == stepApplied && (state == stepPending || state == stepFailed || state == stepUndone),
			actual == stepApplied && reverted && step.GetUndoable() && state != stepUndoFailed,
			state == stepUndoFailed && p.GetState() != plan.Failed:
			return fmt.Errorf("step %d is actually %v", i+1, actual)
		}
	}
	want := map[diagnosisv1.Recovery]remediationv1.RemediationState{
		diagnosisv1.Recovery_RECOVERY_RECOVERED: plan.Recovered, diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED: plan.NotRecovered, diagnosisv1.Recovery_RECOVERY_UNKNOWN: plan.Inconclusive,
	}[s.recovery[p.GetId()]]
	conclusive := p.GetState() == plan.Recovered || p.GetState() == plan.NotRecovered
	if p.GetState() != want && (conclusive || s.faultRate == 0) {
		return fmt.Errorf("want state %v", want)
	}
	if conclusive && !s.reported[p.GetId()] {
		return errors.New("the outcome was not reported")
	}
	return nil
}

// The simulation checks the preconditions of every change. Every eleventh history has no faults.
func TestHistories(t *testing.T) {
	states, repeats := map[remediationv1.RemediationState]int{}, 0
	for seed := range uint64(1100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSimulation(t, seed, 0.005*float64(seed%11))
			s.finish()
			for _, p := range s.plans {
				require.NoError(t, s.checkResult(p), p)
				states[p.GetState()]++
			}
			repeats += s.repeats
		})
	}
	t.Logf("%v, %d repeated calls", states, repeats)
	require.Len(t, states, 4)
	require.Greater(t, repeats, 100)
}
