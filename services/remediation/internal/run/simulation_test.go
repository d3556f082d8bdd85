package run

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

var errLost = errors.New("connection lost")

// simulation is the disk, the peers and the targets of a deterministic history. The runner, the store
// and the actions are real.
type simulation struct {
	t         *testing.T
	rand      *rand.Rand
	faultRate float64
	// If gitOps is set, another client immediately reverts each step that changes a Deployment.
	gitOps bool

	now, electionEnd time.Time
	// While crashed is set, no call or write has an effect.
	crashed bool
	store   *store.Store
	plans   *memoryTable[*remediationv1.Remediation]
	entries *memoryTable[*remediationv1.AuditEntry]
	actions action.Set

	recovery          map[string]diagnosisv1.Recovery
	checked, reported map[string]bool // by plan
	leases            map[string]lease
	objects           map[string]*object
	podUID            int
	webhooks          map[string]string // request bodies by idempotency key

	current  change
	changes  map[string]remediationv1.StepState // by step
	reverted map[string]bool                    // by step
	repeats  map[remediationv1.ActionKind]int
}

// change is a call to Apply or Undo.
type change struct {
	action.Call
	result remediationv1.StepState
}

type lease struct {
	holder string
	end    time.Time
}

func (s *simulation) fault() bool { return s.rand.Float64() < s.faultRate }

func (s *simulation) dropRequest() bool {
	s.crashed = s.crashed || s.fault()
	return s.crashed || s.fault()
}

// call runs f unless the process crashes or the request is lost. It may also lose the response.
func (s *simulation) call(f func() error) error {
	if s.dropRequest() {
		return errLost
	}
	if err := f(); !s.fault() {
		return err
	}
	return errLost
}

func (s *simulation) AcquireLease(_ context.Context, in *samplingv1.AcquireLeaseRequest, _ ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error) {
	return nil, s.call(func() error {
		l := s.leases[in.GetName()]
		isHeldByOther := l.holder != in.GetHolder() && s.now.Before(l.end)
		if s.now.Before(s.electionEnd) || isHeldByOther {
			return errors.New("no leader, or the lease is held")
		}

		s.leases[in.GetName()] = lease{in.GetHolder(), s.now.Add(in.GetTtl().AsDuration())}
		return nil
	})
}

func (s *simulation) ReleaseLease(_ context.Context, in *samplingv1.ReleaseLeaseRequest, _ ...grpc.CallOption) (*samplingv1.ReleaseLeaseResponse, error) {
	return nil, s.call(func() error {
		if s.leases[in.GetName()].holder == in.GetHolder() {
			delete(s.leases, in.GetName())
		}
		return nil
	})
}

func (s *simulation) requireLeases(p *remediationv1.Remediation) {
	for _, step := range p.GetSteps() {
		l := s.leases["remediation/"+step.GetTarget().GetLease()]
		require.True(s.t, l.holder == p.GetId() && s.now.Before(l.end), "the lease is not held")
	}
}

func (s *simulation) requireMayChange() {
	c := s.current
	s.requireLeases(c.Plan)
	require.True(s.t, s.checked[c.Plan.GetId()], "change without preflight")
	require.False(s.t, s.store.StopSwitch().GetStopped(), "change while stopped")
	stored := s.plans.rows[c.Plan.GetId()].GetSteps()
	if c.result == stepApplied {
		require.Equal(s.t, stepStarted, stored[c.Index].GetState())
		return
	}
	require.True(s.t, c.Step().GetUndoable())

	for _, later := range stored[c.Index+1:] {
		require.False(s.t, later.GetUndoable() && later.GetState() == stepApplied, "undo out of order")
	}
}

// recordChange is called by a target for each change that it makes.
func (s *simulation) recordChange() {
	s.requireMayChange()
	c := s.current
	if last := s.changes[c.Key()]; last == c.result || last == stepUndone {
		s.t.Fatalf("step %s (%v) changed its target twice", c.Key(), c.Step().GetKind())
	}

	s.changes[c.Key()] = c.result
}

// trackedAction attributes the requests of an action to a step.
type trackedAction struct {
	action.Action
	s *simulation
}

func (a trackedAction) Apply(ctx context.Context, c action.Call) (string, error) {
	if a.s.changes[c.Key()] == stepApplied {
		a.s.repeats[c.Step().GetKind()]++
	}

	a.s.current = change{c, stepApplied}
	return a.Action.Apply(ctx, c)
}

func (a trackedAction) Undo(ctx context.Context, c action.Call) (string, error) {
	a.s.current = change{c, stepUndone}
	return a.Action.Undo(ctx, c)
}

func (s *simulation) GetIncident(context.Context, *diagnosisv1.GetIncidentRequest, ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error) {
	return nil, s.call(func() error { return nil })
}

func (s *simulation) ReportAction(context.Context, *diagnosisv1.ReportActionRequest, ...grpc.CallOption) (*diagnosisv1.ReportActionResponse, error) {
	return nil, s.call(func() error { return nil })
}

func (s *simulation) CheckRecovery(_ context.Context, in *diagnosisv1.CheckRecoveryRequest, _ ...grpc.CallOption) (*diagnosisv1.CheckRecoveryResponse, error) {
	out := &diagnosisv1.CheckRecoveryResponse{Recovery: diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED}
	if s.now.Sub(in.GetStartTime().AsTime()) >= in.GetStableFor().AsDuration() {
		out.Recovery = s.recovery[in.GetIncidentId()]
	}
	if err := s.call(func() error { return nil }); err != nil {
		return nil, err
	}
	return out, nil
}

func (s *simulation) ReportOutcome(_ context.Context, in *diagnosisv1.ReportOutcomeRequest, _ ...grpc.CallOption) (*diagnosisv1.ReportOutcomeResponse, error) {
	require.Equal(s.t, s.recovery[in.GetIncidentId()] == diagnosisv1.Recovery_RECOVERY_RECOVERED, in.GetRecovered())
	return nil, s.call(func() error { s.reported[in.GetRemediationId()] = true; return nil })
}
