package remediation

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

func TestApprovedPlanRunsOnce(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		p := f.expect(time.Second, "first planned")
		require.InDelta(t, 0.25, p.Steps[0].GetBlastRadius().GetTrafficShare(), 1e-9)
		require.Len(t, p.GetVerification().GetSignals(), 1)
		require.Empty(t, p.Steps[0].GetSnapshot())
		require.ErrorContains(t, f.approve(&remediationv1.Remediation{Id: p.GetId(), PlanHash: "other"}), "plan_hash")
		require.Equal(t, p.GetUpdateTime().AsTime(), f.expect(time.Minute, "first planned").GetUpdateTime().AsTime())
		require.Empty(t, f.applied)

		require.NoError(t, f.approve(p))
		require.NoError(t, f.approve(p), "an approval can be repeated")
		require.Equal(t, "ann (unverified)", f.expect(time.Minute, "first recovered").GetDecidedBy())
		require.Equal(t, []remediationv1.ActionKind{restart}, f.applied)

		f.openIncident("b", "cart")
		require.ErrorContains(t, f.approve(f.expect(time.Second, "first planned")), "cooldown")
		require.NoError(t, f.approve(f.expect(2*time.Minute, "first planned")))
	})
}

func TestOverrideAppliesToNamedGuardsOfOnePlan(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		override := func(p *remediationv1.Remediation, reason string, guards ...string) error {
			_, err := f.api.ApproveRemediation(f.ctx, &remediationv1.ApproveRemediationRequest{
				Id: p.GetId(), PlanHash: p.GetPlanHash(), Approver: "ann", OverrideGuards: guards, OverrideReason: reason,
			})
			return err
		}
		require.NoError(t, f.approve(f.expect(time.Second, "first planned")))
		f.expect(time.Minute, "first recovered")
		f.openIncident("b", "cart")
		p := f.expect(time.Second, "first planned")
		for _, name := range []string{"stop_switch", "allowed_namespace", "lease", "unknown"} {
			require.Equal(t, codes.InvalidArgument, status.Code(override(p, "outage", name)), name)
		}
		require.ErrorContains(t, override(p, " ", "cooldown"), "override_reason")
		require.ErrorContains(t, override(p, "outage", "rate_limit"), "guard cooldown failed")
		f.setStopped(true)
		require.ErrorContains(t, override(p, "outage", "cooldown"), "guard stop_switch failed")
		f.setStopped(false)
		require.ErrorContains(t, f.approve(p), "guard cooldown failed", "a failed approval overrides nothing")

		require.NoError(t, override(p, "outage", "cooldown", "rate_limit"))
		require.Equal(t, []string{"cooldown"}, f.expect(time.Minute, "first recovered").GetOverriddenGuards())
		out, err := f.api.GetRemediation(f.ctx, &remediationv1.GetRemediationRequest{Id: p.GetId()})
		require.NoError(t, err)

		approval := out.GetAudit()[1]
		require.Equal(t, "ann (unverified)", approval.GetActor())
		require.Regexp(t, `^overrode cooldown \(.*\), with the reason: outage;`, approval.GetDetail())

		f.openIncident("c", "cart")
		require.ErrorContains(t, f.approve(f.expect(time.Second, "first planned")), "guard cooldown failed")
	})
}

func TestChangeBeforeApproval(t *testing.T) {
	replaced := []string{"first void", "first planned"}
	for message, tc := range map[string]struct {
		change func(*world)
		want   []string
	}{
		"target has changed":    {func(w *world) { w.generation++ }, replaced},
		"diagnosis has changed": {func(w *world) { w.incident.Causes[0].Version = "3" }, replaced},
		"incident has ended":    {func(w *world) { w.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED }, replaced[:1]},
		"older than":            {func(w *world) { w.symptomAge = time.Hour }, replaced[1:]},
		"already recovered":     {func(w *world) { w.recovered = true }, replaced[1:]},
	} {
		withService(t, "approval", func(t *testing.T, f *fixture) {
			p := f.expect(time.Second, "first planned")
			f.do(func() { tc.change(f.world) })
			require.ErrorContains(t, f.approve(p), message)
			f.expect(time.Second, tc.want...)
			require.Empty(t, f.applied)
		})
	}
}

func TestChangeWhileWaitingForLease(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.leaseErr = status.Error(codes.Unavailable, "no leader") })
		f.expect(time.Second, "first approved")
		f.do(func() { f.leaseErr, f.incident.Verdict = nil, diagnosisv1.Verdict_VERDICT_LIKELY })
		f.expect(time.Minute, "first void", "first planned")
		require.Empty(t, f.applied)
	})
}

func TestUnstableTargetCausesFewPlans(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		for range 150 {
			f.do(func() { f.generation++ })
			advance(time.Second)
		}
		require.InDelta(t, 7, len(f.list().GetRemediations()), 1)
	})
}

func TestExpiryAndRejection(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		expired := f.expect(time.Second, "first planned")
		p := f.expect(200*time.Second, "first expired", "first planned")
		require.ErrorContains(t, f.approve(expired), "approval timeout")
		_, err := f.api.RejectRemediation(f.ctx, &remediationv1.RejectRemediationRequest{Id: p.GetId()})
		require.NoError(t, err)
		f.expect(time.Second, "first expired", "first rejected", "second planned")
	})
}

func TestDryRunErrors(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() { f.dryRunErrors = map[remediationv1.ActionKind]error{restart: errors.New("connection reset")} })
		f.expect(time.Second)
		require.Contains(t, f.list().GetNoPlanReason(), "connection reset")
		f.do(func() {
			f.dryRunErrors = map[remediationv1.ActionKind]error{restart: action.ErrRefused, rollback: fmt.Errorf("%w: there is no workload", action.ErrNotApplicable)}
		})
		f.expect(time.Minute, "first refused")
		require.Contains(t, f.list().GetNoPlanReason(), "playbook first was skipped (refused); playbook second does not apply, because there is no workload")
		f.do(func() { f.dryRunErrors = nil })
		f.expect(10*time.Second, "first refused", "first planned")
	})
}

func TestEvidenceDoesNotBlockFix(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() { f.incident.Causes[0].FaultType = "slow_code" })
		require.NoError(t, f.approve(f.expect(time.Second, "first planned", "evidence planned")))
		require.NoError(t, f.approve(f.expect(10*time.Second, "evidence completed", "first planned")))
		f.expect(time.Minute, "evidence completed", "first recovered")
	})
}

func TestNoPlanReasonOmitsEvidencePlaybooks(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() {
			f.incident.Causes[0].FaultType = "slow_code"
			f.dryRunErrors = map[remediationv1.ActionKind]error{}

			for kind := range remediationv1.ActionKind_name {
				f.dryRunErrors[remediationv1.ActionKind(kind)] = action.ErrNotApplicable
			}
		})
		f.expect(time.Second)
		require.Contains(t, f.list().GetNoPlanReason(), "playbook first")
		require.NotContains(t, f.list().GetNoPlanReason(), "evidence")
	})
}

func TestRecommendationCannotBeApproved(t *testing.T) {
	withService(t, "recommend", func(t *testing.T, f *fixture) {
		require.ErrorContains(t, f.approve(f.expect(time.Second, "first planned")), "only recommends")
	})
}

func TestReplayedIncidentGetsNoPlan(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.incident.Live = false })
		f.expect(time.Minute)
		require.Contains(t, f.list().GetNoPlanReason(), "historical")
	})
}

func TestChronicIncidentGetsNoPlan(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.incident.Chronic = true })
		f.expect(time.Minute)
		require.Contains(t, f.list().GetNoPlanReason(), "since it was first seen")
	})
}

func TestAutomaticRequiresConfirmedCause(t *testing.T) {
	for reason, change := range map[string]func(*diagnosisv1.Incident){
		"not confirmed": func(i *diagnosisv1.Incident) { i.Verdict = diagnosisv1.Verdict_VERDICT_LIKELY },
		"tied":          func(i *diagnosisv1.Incident) { i.Causes[0].Tied = true },
		"corrected": func(i *diagnosisv1.Incident) {
			i.Feedback = &diagnosisv1.Feedback{ServiceId: "web", FaultType: "bad_deploy"}
		},
	} {
		withService(t, "automatic", func(t *testing.T, f *fixture) {
			f.do(func() { change(f.incident) })
			require.Contains(t, f.expect(time.Minute, "first planned").GetReason(), reason)
			f.openIncident("a", "cart")
			f.expect(time.Minute, "first void", "first recovered")
		})
	}
}

func TestUnsuccessfulPlaybookFallsBackToApproval(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.cure = rollback })
		require.NoError(t, f.approve(f.expect(time.Minute, "first not_recovered", "second planned")))
		f.expect(time.Minute, "first not_recovered", "second recovered")
		require.Equal(t, []remediationv1.ActionKind{restart}, f.undone)

		f.stop()
		f.cure = restart
		f.start()
		f.openIncident("b", "cart")
		f.expect(time.Second, "second planned") // the restart is not repeated, and the cooldown applies
		f.openIncident("c", "web")
		p := f.expect(time.Minute, "first planned")
		require.Contains(t, p.GetReason(), "unsuccessful")
		require.NoError(t, f.approve(p))
		f.expect(time.Minute, "first recovered")
		out, err := f.api.ListPlaybooks(f.ctx, nil)
		require.NoError(t, err)
		require.InDelta(t, 0.5, out.Playbooks[1].GetSuccessRate(), 1e-9)
		f.openIncident("d", "ads")
		f.expect(time.Minute, "first recovered")
	})
}

func TestStopSwitch(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.setStopped(true)
		f.stop()
		f.start()
		require.ErrorContains(t, f.approve(f.expect(time.Minute, "first planned")), "stop_switch")
		require.NotContains(t, f.list().String(), "migration")
		f.setStopped(false)
		f.expect(time.Minute, "first recovered")
	})
}

func TestRunsAreParallelAndResumeAfterRestart(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.rollingOut = true })
		f.expect(5*time.Second, "first verifying")
		f.openIncident("b", "web")
		f.expect(5*time.Second, "first verifying")
		out, err := f.api.ListRemediations(f.ctx, &remediationv1.ListRemediationsRequest{State: remediationv1.RemediationState_REMEDIATION_STATE_VERIFYING})
		require.NoError(t, err)
		require.Len(t, out.GetRemediations(), 2)
		f.stop()
		f.rollingOut = false
		f.start()
		f.expect(5*time.Second, "first recovered")
		require.Len(t, f.applied, 2)
	})
}

func TestBlastRadiusFollowsTarget(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		before := f.expect(time.Second, "first planned")
		f.do(func() { f.replicas = 10 })
		radius := f.expect(10*time.Second, "first planned").Steps[0].GetBlastRadius()
		require.EqualValues(t, 10, radius.GetTotalReplicas())
		require.InDelta(t, 0.025, radius.GetTrafficShare(), 1e-9)
		require.NoError(t, f.approve(before))
	})
}

func deployOf(version string) *diagnosisv1.Change {
	return &diagnosisv1.Change{Time: timestamppb.Now(), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, ServiceId: "cart", Version: version}
}

func versionOf(name string) *assemblyv1.Entity {
	return &assemblyv1.Entity{Name: name, ServiceIds: []string{"cart"}, FirstSeenTime: timestamppb.Now(), LastSeenTime: timestamppb.Now()}
}

func TestWebhookPlanNeedsHarmAfterAnotherDeploy(t *testing.T) {
	const playbooks = `playbooks: [{name: hook, match: {tenants: [acme]}, steps: [{webhook: {url: "https://hooks.example"}}]}, {name: last, steps: []}]`

	for source, deployFix := range map[string]func(*world){
		"incident":  func(w *world) { w.incident.Changes = append(w.incident.Changes, deployOf("3")) },
		"report":    func(w *world) { w.reported = append(w.reported, deployOf("3")) },
		"telemetry": func(w *world) { w.versions = append(w.versions, versionOf("3")) },
	} {
		t.Run(source, func(t *testing.T) {
			withService(t, "approval", func(t *testing.T, f *fixture) {
				f.stop()
				require.NoError(t, os.WriteFile(f.cfg.Playbooks, []byte(playbooks), 0o600))

				f.cfg.Webhook.Allow = []string{"hooks.example"}
				f.cfg.Webhook.Secret = "secret"
				f.incident.StartTime = timestamppb.Now()
				f.incident.Changes = []*diagnosisv1.Change{deployOf("2")}
				f.versions = []*assemblyv1.Entity{versionOf("2")}
				f.start()
				f.expect(time.Minute, "hook planned")

				// The faulty version reaches another instance.
				f.do(func() { f.incident.Changes = append(f.incident.Changes, deployOf("2")) })
				p := f.expect(10*time.Second, "hook planned")

				f.do(func() { deployFix(f.world) })
				require.ErrorContains(t, f.approve(p), "cart was changed at")
				f.expect(40*time.Second, "hook void")
				require.Contains(t, f.list().GetNoPlanReason(), "cart was changed during the incident")

				// A bad state keeps the incident open, but requests are no longer harmed.
				f.do(func() { f.recovered = true })
				f.expect(time.Minute, "hook void")

				f.do(func() { f.recovered = false })
				f.expect(20*time.Second, "hook void", "hook planned")
			})
		})
	}
}

func TestImmediateFixDelaysWebhookPlan(t *testing.T) {
	const playbooks = `playbooks: [{name: hook, match: {tenants: [acme]}, steps: [{webhook: {url: "https://hooks.example"}}]}]`

	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.stop()
		require.NoError(t, os.WriteFile(f.cfg.Playbooks, []byte(playbooks), 0o600))

		f.cfg.Webhook.Allow = []string{"hooks.example"}
		f.cfg.Webhook.Secret = "secret"
		f.incident.StartTime = timestamppb.Now()
		f.reported = []*diagnosisv1.Change{deployOf("2")}

		advance(10 * time.Second)

		f.reported = append(f.reported, deployOf("3"))
		f.start()
		f.expect(20 * time.Second)
		require.Contains(t, f.list().GetNoPlanReason(), "cart was changed during the incident")
	})
}

func TestRestartBecomesVoidIfFaultIsConfinedToOneCustomer(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.expect(time.Second, "first planned")
		f.do(func() {
			f.incident.Causes[0].Cohort = &diagnosisv1.Cohort{Key: "customer.id", Value: "initech", ServiceId: "cart"}
			f.dryRunErrors = map[remediationv1.ActionKind]error{restart: action.ErrNotApplicable}
		})
		f.expect(10*time.Second, "first void", "second planned")
	})
}

func TestEditedPlaybookVoidsPlan(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.expect(time.Second, "first planned")

		edit := func(from, to string) {
			text, err := os.ReadFile(f.cfg.Playbooks)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(f.cfg.Playbooks, bytes.Replace(text, []byte(from), []byte(to), 1), 0o600))
		}
		edit("ties: true", "min_confidence: 0.9")
		f.do(func() { f.incident.Causes[0].Confidence = 0.8 })
		f.expect(30*time.Second, "first planned")

		edit("restart: {}", "scale: {add: 1}")
		f.do(func() { f.incident.Causes[0].Confidence = 0.95 })
		require.Equal(t, "the playbook was edited", f.expect(30*time.Second, "first planned", "first void").GetReason())

		f.do(func() { f.incident.Causes[0].Confidence = 0.7 })
		require.Contains(t, f.expect(30*time.Second, "second planned", "first void", "first void").GetReason(), "confidence")
	})
}

func TestChangedTargetDelaysEveryFix(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() { f.dryRunErrors = map[remediationv1.ActionKind]error{restart: action.ErrAwaitingEvidence} })
		f.expect(time.Minute)
		require.Equal(t, "waiting for new evidence", f.list().GetNoPlanReason())

		f.do(func() { f.dryRunErrors = nil })
		f.expect(10*time.Second, "first planned")
	})
}

func TestUndoneRevertIsNotOfferedAgain(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() { f.dryRunErrors = map[remediationv1.ActionKind]error{restart: action.ErrNotApplicable} })
		f.expect(time.Second, "second planned")

		f.do(func() {
			f.incident.Changes = []*diagnosisv1.Change{{
				ServiceId: "cart", Manager: "operator", UndoneRevertTime: timestamppb.Now(),
				Object: &diagnosisv1.KubernetesObject{Kind: "Deployment", Namespace: "shop", Name: "cart"},
			}}
		})
		f.expect(time.Minute, "second void")
		require.Contains(t, f.list().GetNoPlanReason(), "operator undid the revert of Deployment shop/cart")
	})
}
