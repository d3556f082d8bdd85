package kube

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/guard"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/planner"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

const down = diagnosisv1.CauseKind_CAUSE_KIND_DOWN

// planFixture is a planner with one automatic playbook, for the confirmed incident of a fixture.
type planFixture struct {
	*planner.Planner
	f     *fixture
	store *store.Store
}

func newPlanFixture(f *fixture, step string) planFixture {
	return newPlanFixtureWith(f, fmt.Sprintf("playbooks: [{name: fix, mode: automatic, steps: [{%s: {}}]}, {name: last, steps: []}]", step))
}

func newPlanFixtureWith(f *fixture, file string) planFixture {
	playbooks, err := playbook.Parse([]playbook.File{{Name: "test.yaml", Text: []byte(file)}})
	require.NoError(f.t, err)
	s, err := store.Open(nil, f.t.TempDir(), time.Now, func(*remediationv1.Remediation, *remediationv1.AuditEntry) {})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { s.Close() })
	in := f.request.Incident
	in.Id, in.Live, in.LastTime = "incident", true, timestamppb.Now()
	in.State, in.Verdict = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, diagnosisv1.Verdict_VERDICT_CONFIRMED
	in.Causes, f.request.Cause.Confidence = []*diagnosisv1.Cause{f.request.Cause}, 0.95
	cfg := planner.Config{
		Limits: guard.Limits{MaxRunsPerHour: 10, MinHealthyShare: 0.5, MaxEvidenceAge: time.Hour},
	}
	return planFixture{f: f, store: s, Planner: planner.New(cfg, planner.Deps{
		Now: time.Now, Rand: rand.Uint32, Store: s, Playbooks: func() *playbook.Set { return playbooks },
		Actions: f.actions, AllowsNamespace: f.cluster.cfg.AllowsNamespace,
		Diagnosis: diagnosisv1.NewDiagnosisServiceClient(incidentConn{incident: in}),
		Graph:     assemblyv1.NewAssemblyServiceClient(incidentConn{}),
	})}
}

// incidentConn serves an incident, and fails the calls that are optional for a planner.
type incidentConn struct {
	grpc.ClientConnInterface
	incident *diagnosisv1.Incident
}

func (c incidentConn) Invoke(_ context.Context, _ string, _, out any, _ ...grpc.CallOption) error {
	response, ok := out.(*diagnosisv1.GetIncidentResponse)
	if !ok {
		return errors.ErrUnsupported
	}

	response.Incident = proto.CloneOf(c.incident)
	return nil
}

// reconcile returns the plan that it creates.
func (pf planFixture) reconcile() *remediationv1.Remediation {
	t := pf.f.t
	t.Helper()

	known := map[string]bool{}
	for _, p := range pf.store.Plans(tenant.Default) {
		known[p.Id] = true
	}

	reason, err := pf.Reconcile(t.Context(), "incident")
	require.NoError(t, err)

	created := filter(pf.store.Plans(tenant.Default), func(p *remediationv1.Remediation) bool { return !known[p.Id] })
	require.Len(t, created, 1, reason)
	return created[0]
}

func TestIntegrationLostTelemetryDoesNotRestartOnlyPod(t *testing.T) {
	f := newFixture(t, kindStatefulSet)
	f.deploy(v1)
	f.reportResource("", f.ref, "cart-0", "1")
	f.request.Cause.Kind, f.request.Cause.Evidence = down, []*diagnosisv1.Evidence{{Symptom: "silence"}}
	pf := newPlanFixture(f, "restart")
	p := pf.reconcile()
	require.Equal(t, plan.Refused, p.State)
	require.Contains(t, p.Reason, "most calls to it do not fail")

	// Neither a few failed calls nor the errors of other services change that.
	f.request.Cause.Evidence[0] = &diagnosisv1.Evidence{Symptom: "unanswered", FailureRatio: 0.05}
	f.request.Incident.Impact = &diagnosisv1.Impact{FailedRequests: 20}
	require.True(t, f.request.SilenceOnly())

	// If most calls fail, the ready pod does not work.
	f.request.Cause.Evidence[0].FailureRatio = 0.9
	p = pf.reconcile()
	require.NoError(t, pf.Preflight(t.Context(), p))

	f.request.Cause.Evidence[0].FailureRatio = 0.3
	require.ErrorContains(t, pf.Preflight(t.Context(), p), "the diagnosis has changed")
}

func TestIntegrationDiagnosisChangesDuringPlan(t *testing.T) {
	f := newFixture(t, kindDeployment)
	clear(f.entities)
	f.deploy(v2)
	f.blame(f.pods()[0])
	pf := newPlanFixture(f, "restart")
	first := pf.reconcile()
	require.Equal(t, plan.Approved, first.State)
	require.Equal(t, "cart", first.Steps[0].Target.Name)

	f.ref.Name = "canary"
	f.deploy(v2)
	f.blame(f.pods()[0])
	require.ErrorContains(t, pf.Preflight(t.Context(), first), "the diagnosis has changed")
	second := pf.reconcile()
	require.Equal(t, "canary", second.Steps[0].Target.Name)
	require.NoError(t, pf.Preflight(t.Context(), second))
}

func TestIntegrationSingleReplicaRollbackRequiresOverride(t *testing.T) {
	f := newFixture(t, kindStatefulSet)
	f.deploy(v1, v2)
	pf := newPlanFixture(f, "rollback")
	p := pf.reconcile()
	require.Equal(t, remediationv1.Mode_MODE_APPROVAL, p.Mode)
	require.ErrorContains(t, errorOf(pf.Approve(t.Context(), p, p.PlanHash, "ann", planner.Override{})), "min_healthy_share")
	p, err := pf.Approve(t.Context(), p, p.PlanHash, "ann", planner.Override{Guards: []string{"min_healthy_share"}, Reason: "one replica"})
	require.NoError(t, err)
	require.NoError(t, pf.Preflight(t.Context(), p))
	planned{p.Steps[0], f, action.Call{Plan: p}}.run()
	require.Equal(t, "cart:1", f.image())
}
