package run

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

var errLost = errors.New("connection lost")

// simulation is the store, the peers and the targets of a deterministic history. Its targets detect
// repeated calls by key. The tests of each action check that the real targets do so too.
type simulation struct {
	action.Action
	t         *testing.T
	rand      *rand.Rand
	faultRate float64

	now, electionEnd time.Time
	// While crashed is set, no call or write has an effect.
	crashed, stopped  bool
	plans             map[string]*remediationv1.Remediation
	recovery          map[string]diagnosisv1.Recovery
	checked, reported map[string]bool // by plan
	leases            map[string]lease
	changes           map[string]remediationv1.StepState // by idempotency key
	repeats           int
}

type lease struct {
	holder string
	end    time.Time
}

func (s *simulation) fault() bool { return s.rand.Float64() < s.faultRate }

// call runs f unless the process crashes or the request is lost. It may also lose the response.
func (s *simulation) call(f func() error) error {
	if s.crashed = s.crashed || s.fault(); s.crashed || s.fault() {
		return errLost
	}
	if err := f(); !s.fault() {
		return err
	}
	return errLost
}

func (s *simulation) Unfinished() (plans []*remediationv1.Remediation) {
	for _, id := range planIDs {
		if !plan.IsFinal(s.plans[id].GetState()) {
			plans = append(plans, s.plans[id])
		}
	}
	return plans
}

func (s *simulation) Get(_, id string) *remediationv1.Remediation { return s.plans[id] }

func (s *simulation) StopSwitch() *remediationv1.StopSwitch {
	return &remediationv1.StopSwitch{Stopped: s.stopped}
}

func (s *simulation) Update(_, id string, change func(*remediationv1.Remediation) (store.Event, error)) (*remediationv1.Remediation, error) {
	p := proto.CloneOf(s.plans[id])
	return p, s.call(func() error {
		_, err := change(p)
		require.NoError(s.t, cmp.Or(err, plan.CheckTransition(s.plans[id].GetState(), p.GetState())))
		p.UpdateTime, s.plans[id] = timestamppb.New(s.now), p
		return nil
	})
}

func (s *simulation) AcquireLease(_ context.Context, in *samplingv1.AcquireLeaseRequest, _ ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error) {
	return nil, s.call(func() error {
		if l := s.leases[in.GetName()]; s.now.Before(s.electionEnd) || l.holder != in.GetHolder() && s.now.Before(l.end) {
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

func (s *simulation) change(c action.Call, result remediationv1.StepState) (string, error) {
	return "", s.call(func() error {
		s.requireLeases(c.Plan)
		require.True(s.t, s.checked[c.Plan.GetId()] && !s.stopped, "change without preflight or while stopped")
		if result == stepApplied {
			require.Equal(s.t, stepStarted, s.plans[c.Plan.GetId()].Steps[c.Index].GetState())
			require.NotEqual(s.t, stepUndone, s.changes[c.Key()], "applied twice")
		}
		if s.fault() {
			return action.ErrTargetChanged
		}
		if s.changes[c.Key()] == result {
			s.repeats++
		}
		s.changes[c.Key()] = result
		return nil
	})
}

func (s *simulation) Apply(_ context.Context, c action.Call) (string, error) {
	return s.change(c, stepApplied)
}

func (s *simulation) Undo(_ context.Context, c action.Call) (string, error) {
	require.True(s.t, c.Step().GetUndoable())
	return s.change(c, stepUndone)
}

func (s *simulation) Progress(context.Context, action.Call) (p action.Progress, err error) {
	err = s.call(func() error { p.Done = !s.fault(); return nil })
	return p, err
}

func (s *simulation) ReportAction(context.Context, *diagnosisv1.ReportActionRequest, ...grpc.CallOption) (*diagnosisv1.ReportActionResponse, error) {
	return nil, s.call(func() error { return nil })
}

func (s *simulation) CheckRecovery(_ context.Context, in *diagnosisv1.CheckRecoveryRequest, _ ...grpc.CallOption) (*diagnosisv1.CheckRecoveryResponse, error) {
	out := &diagnosisv1.CheckRecoveryResponse{Recovery: diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED}
	if s.now.Sub(in.GetStartTime().AsTime()) >= in.GetStableFor().AsDuration() {
		out.Recovery = s.recovery[in.GetIncidentId()]
	}
	return out, s.call(func() error { return nil })
}

func (s *simulation) ReportOutcome(_ context.Context, in *diagnosisv1.ReportOutcomeRequest, _ ...grpc.CallOption) (*diagnosisv1.ReportOutcomeResponse, error) {
	require.Equal(s.t, s.recovery[in.GetIncidentId()] == diagnosisv1.Recovery_RECOVERY_RECOVERED, in.GetRecovered())
	return nil, s.call(func() error { s.reported[in.GetRemediationId()] = true; return nil })
}
