package remediation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func TestApprovedPlanBoostsSampling(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9), cause("db", slow, 0.1))
	h.poll(3)
	p := h.last()
	require.Equal(t, []string{"cart PROPOSED"}, h.plans())
	require.Equal(t, "would add policy boost/"+strings.ToLower(p.GetId())+"/1 to epoch 1 (1 policies): keep 100% of the traces of cart for 10m", p.GetSteps()[0].GetDryRun())
	require.Equal(t, []string{"errors"}, h.sampling.names(), "a dry run changes nothing")

	require.NoError(t, h.approve(p))
	require.NoError(t, h.s.run(t.Context(), h.last()))
	p = h.last()
	require.Equal(t, plan.Succeeded, p.GetState())
	require.Equal(t, "ann", p.GetDecidedBy())
	require.Contains(t, p.GetSteps()[0].GetResult(), "epoch 2")
	require.Equal(t, []string{"proposed", "approved", "step_started", "step_succeeded", "succeeded"}, h.events(p))
	policy := h.sampling.set.GetPolicies()[1]
	require.Equal(t, "cart", policy.GetService())
	require.NotNil(t, policy.GetAlways())
	require.Equal(t, h.now.Add(10*time.Minute), policy.GetExpireTime().AsTime())
}

func TestConcurrentApprovalsRunPlanOnce(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	p := h.last()
	ctx, cancel := context.WithCancel(t.Context())
	var done, approvals sync.WaitGroup
	done.Go(func() { s.execute(ctx) })
	var accepted atomic.Int32
	for range 16 {
		approvals.Go(func() {
			err := h.approve(p)
			if err == nil {
				accepted.Add(1)
				return
			}
			if status.Code(err) != codes.FailedPrecondition {
				t.Error(err)
			}
		})
	}
	approvals.Wait()
	require.Eventually(t, func() bool { return plan.IsTerminal(h.last().GetState()) }, 10*time.Second, time.Millisecond)
	cancel()
	done.Wait()
	require.EqualValues(t, 1, accepted.Load())
	require.Equal(t, 1, h.sampling.updates)
	require.Equal(t, []string{"proposed", "approved", "step_started", "step_succeeded", "succeeded"}, h.events(p))
}

func TestApprovalRequiresProposedStateAndHash(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	v := &server{s: s}
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	p := h.last()
	approve := func(id, hash, approver string) error {
		_, err := v.ApproveRemediation(t.Context(), &remediationv1.ApproveRemediationRequest{Id: id, PlanHash: hash, Approver: approver})
		return err
	}
	err := approve(p.GetId(), "", "")
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.Len(t, status.Convert(err).Details()[0].(*errdetails.BadRequest).GetFieldViolations(), 2)
	require.Equal(t, codes.NotFound, status.Code(approve("x", "y", "z")))
	err = approve(p.GetId(), strings.Repeat("0", 64), "ann")
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "plan_hash does not match the current hash "+p.GetPlanHash())

	_, err = v.RejectRemediation(t.Context(), &remediationv1.RejectRemediationRequest{Id: p.GetId(), Approver: "bob", Reason: strings.Repeat("x", 1025)})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	out, err := v.RejectRemediation(t.Context(), &remediationv1.RejectRemediationRequest{Id: p.GetId(), Approver: "bob", Reason: "not now"})
	require.NoError(t, err)
	require.Equal(t, "bob", out.GetRemediation().GetDecidedBy())
	err = approve(p.GetId(), p.GetPlanHash(), "ann")
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "plan is REJECTED and cannot become APPROVED")
	_, err = v.RejectRemediation(t.Context(), &remediationv1.RejectRemediationRequest{Id: p.GetId(), Approver: "eve"})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "plan is REJECTED and cannot become REJECTED")
	require.Zero(t, h.sampling.updates)

	got, err := v.GetRemediation(t.Context(), &remediationv1.GetRemediationRequest{Id: p.GetId()})
	require.NoError(t, err)
	require.Equal(t, "not now", got.GetAudit()[1].GetDetail())
	_, err = v.GetRemediation(t.Context(), &remediationv1.GetRemediationRequest{Id: "x"})
	require.Equal(t, codes.NotFound, status.Code(err))
}

func TestPlanExpiry(t *testing.T) {
	for name, c := range map[string]struct {
		change func(h *harness)
		want   []string
		detail string
	}{
		"approval timeout": {
			func(h *harness) { h.now = h.now.Add(time.Hour); h.poll(1) },
			[]string{"cart EXPIRED"},
			"not approved within 1h0m0s",
		},
		"incident resolved": {
			func(h *harness) { h.diagnosis.resolve("i1"); h.poll(1) },
			[]string{"cart EXPIRED"},
			"the incident ended before approval",
		},
		"incident deleted": {
			func(h *harness) { delete(h.diagnosis.incidents, "i1"); h.poll(1) },
			[]string{"cart EXPIRED"},
			"the incident ended before approval",
		},
		"cause service changed": {
			func(h *harness) { h.diagnosis.set("i1", cause("db", slow, 0.9)); h.poll(causeChangePolls) },
			[]string{"cart EXPIRED", "db PROPOSED"},
			"the top cause changed to SLOW in db",
		},
		"cause kind changed": {
			func(h *harness) { h.diagnosis.set("i1", cause("cart", failing, 0.9)); h.poll(causeChangePolls) },
			[]string{"cart EXPIRED", "cart PROPOSED"},
			"the top cause changed to FAILING in cart",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			s := h.open()
			h.diagnosis.set("i1", cause("cart", slow, 0.9))
			h.poll(1)
			first := h.last()
			c.change(h)
			require.Equal(t, c.want, h.plans())
			trail := s.audit.Entries(first.GetId())
			require.Equal(t, c.detail, trail[len(trail)-1].GetDetail())
			err := h.approve(first)
			require.ErrorContains(t, err, "plan is EXPIRED and cannot become APPROVED")
		})
	}
}

func TestLateApprovalExpiresPlan(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	h.now = h.now.Add(time.Hour)
	require.ErrorContains(t, h.approve(h.last()), "plan is EXPIRED")
	require.Equal(t, []string{"cart EXPIRED"}, h.plans())
}

func TestFlappingCauseKeepsPlan(t *testing.T) {
	h := newHarness(t)
	h.open()
	for range 20 {
		h.diagnosis.set("i1", cause("cart", slow, 0.9))
		h.poll(1)
		h.diagnosis.set("i1", cause("db", slow, 0.9))
		h.poll(causeChangePolls - 1)
	}
	require.Equal(t, []string{"cart PROPOSED"}, h.plans())
}

func TestFeedbackOverridesDiagnosedCause(t *testing.T) {
	top, tied := topCause(&diagnosisv1.Incident{
		Causes: []*diagnosisv1.Cause{{ServiceId: "cart", Tied: true}}, Feedback: &diagnosisv1.Feedback{ServiceId: "db", Kind: failing},
	})
	require.Equal(t, []any{"db", failing, 1.0, false}, []any{top.GetServiceId(), top.GetKind(), top.GetConfidence(), tied})
}

func TestTiedCausesGetNoPlan(t *testing.T) {
	h := newHarness(t)
	h.open()
	first := cause("cart", slow, 0.46)
	first.Tied = true
	h.diagnosis.set("i1", first, cause("db", slow, 0.44))
	h.diagnosis.set("i2")
	h.poll(3)
	require.Empty(t, h.plans())
}

func TestCooldownLimitsRecurringIncidents(t *testing.T) {
	h := newHarness(t)
	h.open()
	for n := range 240 {
		h.now = h.now.Add(29 * time.Second)
		id := fmt.Sprint("i", n)
		h.diagnosis.set(id, cause("checkout", failing, 0.9))
		h.poll(1)
		if p := h.last(); p.GetState() == plan.Proposed {
			require.NoError(t, h.approve(p))
			require.NoError(t, h.s.run(t.Context(), h.last()))
		}
		h.diagnosis.resolve(id)
	}
	plans := h.s.all()
	require.LessOrEqual(t, len(plans), 12, "two hours at ten minutes each")
	for i, p := range plans[1:] {
		require.GreaterOrEqual(t, p.GetCreateTime().AsTime().Sub(plans[i].GetUpdateTime().AsTime()), h.cfg.Cooldown)
	}
}

func TestMaxPending(t *testing.T) {
	h := newHarness(t)
	h.cfg.MaxPending = 3
	h.open()
	for n := range 20 {
		h.diagnosis.set(fmt.Sprint("i", n), cause(fmt.Sprint("s", n), failing, 0.9))
	}
	h.poll(5)
	require.Len(t, h.plans(), 3)
}

func TestCrashRecoveryRunsEachStepOnce(t *testing.T) {
	for crash := 1; crash <= 12; crash++ {
		t.Run(fmt.Sprint("write ", crash), func(t *testing.T) {
			h := newHarness(t)
			h.open()
			h.diagnosis.set("i1", cause("cart", slow, 0.9))
			h.poll(1)
			p := h.last()
			require.NoError(t, h.approve(p))
			h.crashAfter(crash, p)
			h.open()
			require.NoError(t, h.s.Ready())
			if !plan.IsTerminal(h.last().GetState()) {
				require.NoError(t, h.s.run(t.Context(), h.last()))
			}
			require.Equal(t, plan.Succeeded, h.last().GetState())
			require.Len(t, h.sampling.names(), 2)
			require.Equal(t, 1, h.sampling.updates)
			require.Equal(t, "ann", h.last().GetDecidedBy())
		})
	}
}

// crashAfter performs only the first n writes of the plan's execution.
func (h *harness) crashAfter(n int, p *remediationv1.Remediation) {
	events := []string{"step_started", "step_succeeded", "succeeded"}
	writes := 0
	for i, e := range events {
		if writes++; writes > n {
			return
		}
		if e == "step_succeeded" { // the action runs before this event
			_, err := h.s.actions[remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST].Do(h.Context(), call{plan: p})
			require.NoError(h, err)
			if writes++; writes > n {
				return
			}
		}
		require.NoError(h, h.s.audit.Append(h.now, p, e, systemActor, "step"))
		if writes++; writes > n {
			return // audited but not yet stored
		}
		h.s.mu.Lock()
		next := proto.CloneOf(h.s.plans[p.GetId()])
		next.State, _ = plan.AfterEvent(e)
		if i > 0 {
			next.Steps[0].Result = "done"
		}
		require.NoError(h, h.s.put(next))
		h.s.mu.Unlock()
	}
}

func TestApprovalIsRecoveredFromAuditLog(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	require.NoError(t, s.audit.Append(h.now, h.last(), "approved", "ann", "plan"))
	h.open()
	require.Equal(t, []string{"cart APPROVED"}, h.plans())
	require.Equal(t, "ann", h.last().GetDecidedBy())
	require.Error(t, h.approve(h.last()))
}

func TestExpiredApprovalIsNotResumed(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	require.NoError(t, h.approve(h.last()))
	h.now = h.now.Add(5 * time.Hour)
	h.open()
	require.NoError(t, h.s.run(t.Context(), h.last()))
	require.Equal(t, plan.Failed, h.last().GetState())
	require.Equal(t, "approval expired before this step started", h.last().GetSteps()[0].GetError())
	require.Zero(t, h.sampling.updates)
}

func TestShutdownLeavesStepUnfinished(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.poll(1)
	require.NoError(t, h.approve(h.last()))
	ctx, cancel := context.WithCancel(t.Context())
	h.sampling.before = func(int) error { cancel(); return status.Error(codes.Unavailable, "no leader") }
	require.ErrorIs(t, h.s.run(ctx, h.last()), context.Canceled)
	require.Equal(t, plan.Running, h.last().GetState())
	h.sampling.before = nil
	h.open()
	require.NoError(t, h.s.run(t.Context(), h.last()))
	require.Equal(t, plan.Succeeded, h.last().GetState())
}

func TestFailedStepFailsPlan(t *testing.T) {
	h := newHarness(t)
	h.cfg.WebhookURL = "https://hooks.example.com/x"
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.sampling.fail = errors.New("no such service")
	h.poll(1)
	p := h.last()
	require.Contains(t, p.GetSteps()[0].GetDryRunError(), "no such service")
	require.NoError(t, h.approve(p))
	require.NoError(t, h.s.run(t.Context(), h.last()))
	p = h.last()
	require.Equal(t, plan.Failed, p.GetState())
	require.Contains(t, p.GetSteps()[0].GetError(), "no such service")
	require.Empty(t, p.GetSteps()[1].GetResult(), "the second step must not start")
	require.Equal(t, []string{"proposed", "approved", "step_started", "step_failed", "failed"}, h.events(p))
}

func TestBoostRetriesAndRemovesExpiredBoosts(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	old := &samplingv1.Policy{Name: "boost/old/1", ExpireTime: stamp(h.now.Add(-time.Second))}
	foreign := &samplingv1.Policy{Name: "night", ExpireTime: stamp(h.now.Add(-time.Second))}
	h.sampling.put([]*samplingv1.Policy{old, foreign})
	h.sampling.before = func(update int) error {
		switch update {
		case 1: // concurrent update
			h.sampling.put(append(h.sampling.set.GetPolicies(), &samplingv1.Policy{Name: "new"}))
		case 2:
			return status.Error(codes.Unavailable, "no leader")
		}
		return nil
	}
	c := call{plan: &remediationv1.Remediation{Id: "P", Steps: []*remediationv1.Step{{
		Kind: remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST, Parameters: map[string]string{"service": "cart", "ratio": "0.5", "for": "5m"},
	}}}}
	b := s.actions[remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST].(*boost)
	b.retry.base = time.Microsecond
	first, err := b.Do(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, []string{"night", "new", "boost/p/1"}, h.sampling.names())
	require.Equal(t, 0.5, h.sampling.set.GetPolicies()[2].GetProbabilistic().GetRatio())
	updates := h.sampling.updates
	h.now = h.now.Add(time.Minute)
	again, err := b.Do(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, first, again, "repeating the step must not extend the expiry")
	require.Equal(t, updates, h.sampling.updates)
}

func TestListRemediationsPagination(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	for n := range 5 {
		h.diagnosis.set(fmt.Sprint("i", n), cause(fmt.Sprint("s", n), slow, 0.9))
		h.poll(1)
	}
	v, got := &server{s: s}, []string(nil)
	in := &remediationv1.ListRemediationsRequest{PageSize: 2, State: plan.Proposed}
	for {
		out, err := v.ListRemediations(t.Context(), in)
		require.NoError(t, err)
		for _, p := range out.GetRemediations() {
			got = append(got, p.GetService())
		}
		if in.PageToken = out.GetNextPageToken(); in.PageToken == "" {
			break
		}
	}
	require.Equal(t, []string{"s4", "s3", "s2", "s1", "s0"}, got)
	out, err := v.ListRemediations(t.Context(), &remediationv1.ListRemediationsRequest{IncidentId: "i3"})
	require.NoError(t, err)
	require.Len(t, out.GetRemediations(), 1)
	_, err = v.ListRemediations(t.Context(), &remediationv1.ListRemediationsRequest{PageSize: 201, PageToken: "x", State: 77})
	require.Len(t, status.Convert(err).Details()[0].(*errdetails.BadRequest).GetFieldViolations(), 3)
}

func TestRunProposesAndExecutes(t *testing.T) {
	h := newHarness(t)
	h.cfg.PollInterval = 100 * time.Millisecond
	s, err := New(h.cfg, h.deps())
	require.NoError(t, err)
	h.s = s
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	require.Eventually(t, func() bool { return len(s.all()) == 1 }, 10*time.Second, time.Millisecond)
	require.NoError(t, h.approve(h.last()))
	require.Eventually(t, func() bool { return h.last().GetState() == plan.Succeeded }, 10*time.Second, time.Millisecond)
	cancel()
	require.NoError(t, <-ended)
}

func TestPlaybookFile(t *testing.T) {
	h := newHarness(t)
	h.cfg.Playbooks = filepath.Join(t.TempDir(), "playbooks.yaml")
	require.NoError(t, os.WriteFile(h.cfg.Playbooks, []byte("playbooks:\n  - {name: nothing, when: cause.service == 'cart'}\n"), 0o600))
	h.open()
	h.diagnosis.set("i1", cause("cart", slow, 0.9))
	h.diagnosis.set("i2", cause("db", slow, 0.9))
	h.poll(2)
	require.Equal(t, []string{"db PROPOSED"}, h.plans())

	require.NoError(t, os.WriteFile(h.cfg.Playbooks, []byte("playbooks:\n  - {name: x, when: cause.servic == 'cart'}\n"), 0o600))
	_, err := New(h.cfg, h.deps())
	require.ErrorContains(t, err, "line 2: playbooks[0].when")
	h.cfg.Playbooks += "x"
	_, err = New(h.cfg, h.deps())
	require.ErrorContains(t, err, "read playbooks")
}

func TestLeaseExcludesSecondInstance(t *testing.T) {
	one := newHarness(t)
	other := newHarness(t)
	other.sampling, other.cfg.StepTimeout, other.rand = one.sampling, time.Second, 1000
	for _, h := range []*harness{one, other} {
		h.open()
		h.diagnosis.set("i1", cause("cart", slow, 0.9))
		h.poll(1)
		require.NoError(t, h.approve(h.last()))
		require.NoError(t, h.s.run(t.Context(), h.last()))
	}
	require.Equal(t, plan.Succeeded, one.last().GetState())
	require.Equal(t, plan.Failed, other.last().GetState())
	require.Contains(t, other.last().GetSteps()[0].GetError(), "held by "+one.last().GetId())
	require.Equal(t, 1, one.sampling.updates)
}
