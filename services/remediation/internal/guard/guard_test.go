package guard

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func restart(id string) *remediationv1.Remediation {
	return &remediationv1.Remediation{
		Id: id, Tenant: "acme", IncidentId: id, Playbook: id, FaultType: "memory", Verification: &remediationv1.Verification{},
		Steps: []*remediationv1.Step{{
			Kind: remediationv1.ActionKind_ACTION_KIND_RESTART, Target: &remediationv1.Target{Namespace: "shop", Lease: "cart"},
		}},
	}
}

// ran adds a restart for another incident that reached state some minutes ago.
func ran(in *Input, state remediationv1.RemediationState, minutes int) *remediationv1.Remediation {
	p := restart("earlier")
	p.State, p.StartTime = state, timestamppb.New(in.Now.Add(-time.Duration(minutes)*time.Minute))
	p.UpdateTime = p.StartTime
	in.History = append(in.History, p)
	return p
}

func setReplicas(in *Input, total, ready, left int32) {
	in.Plan.Steps[0].BlastRadius = &remediationv1.BlastRadius{TotalReplicas: total, ReadyReplicas: ready, MinReadyReplicas: left}
}

func scaledWithoutEffect(in *Input) {
	p := ran(in, plan.NotRecovered, 1)
	p.IncidentId, p.Steps[0].Kind = in.Plan.IncidentId, remediationv1.ActionKind_ACTION_KIND_SCALE
}

func TestEvaluate(t *testing.T) {
	for _, tc := range []struct {
		name, failed string
		change       func(*Input)
	}{
		{"stopped", "stop_switch", func(in *Input) { in.Stopped = true }},
		{"old symptom", "fresh_evidence", func(in *Input) { in.Now = in.Now.Add(6 * time.Minute) }},
		{"already recovered", "fresh_evidence", func(in *Input) { in.Recovered = true }},
		{"namespace of another tenant", "allowed_namespace", func(in *Input) { in.Plan.Tenant = "other" }},
		{"run on the target", "lease", func(in *Input) { ran(in, plan.Verifying, 1) }},
		{"run on another target", "", func(in *Input) { ran(in, plan.Verifying, 1).Steps[0].Target.Lease = "ads" }},
		{"in cooldown", "cooldown", func(in *Input) { ran(in, plan.Recovered, 9) }},
		{"after cooldown", "", func(in *Input) { ran(in, plan.Recovered, 10) }},
		{"after a rejection", "", func(in *Input) { ran(in, plan.Rejected, 1).StartTime = nil }},
		{"after collecting evidence", "", func(in *Input) { in.MaxRunsPerHour = 1; ran(in, plan.Completed, 1).Verification = nil }},
		{"second fix", "", scaledWithoutEffect},
		{"automatic second fix", "cooldown", func(in *Input) { scaledWithoutEffect(in); in.Plan.Mode = remediationv1.Mode_MODE_AUTOMATIC }},
		{"at the rate limit", "rate_limit", func(in *Input) { ran(in, plan.Recovered, 20); ran(in, plan.Failed, 59) }},
		{"below the rate limit", "", func(in *Input) { ran(in, plan.Recovered, 20); ran(in, plan.Failed, 60) }},
		{"half remain ready", "", func(in *Input) { setReplicas(in, 4, 4, 2) }},
		{"too few remain ready", "min_healthy_share", func(in *Input) { setReplicas(in, 4, 2, 1) }},
		{"degraded without further loss", "", func(in *Input) { setReplicas(in, 4, 1, 1) }},
		{"none is ready", "", func(in *Input) { setReplicas(in, 4, 0, 0) }},
		{"ready but down", "", func(in *Input) { setReplicas(in, 1, 1, 0); in.Plan.CauseKind = diagnosisv1.CauseKind_CAUSE_KIND_DOWN }},
		{"ready but silent", "min_healthy_share", func(in *Input) {
			setReplicas(in, 2, 1, 0)
			in.Plan.CauseKind, in.Plan.SilenceOnly = diagnosisv1.CauseKind_CAUSE_KIND_DOWN, true
		}},
		{"did not help recently", "no_repeat", func(in *Input) { ran(in, plan.NotRecovered, 30) }},
		{"did not help long ago", "", func(in *Input) { ran(in, plan.NotRecovered, 90) }},
		{"did not help in this incident", "no_repeat", func(in *Input) { ran(in, plan.NotRecovered, 90).IncidentId = in.Plan.IncidentId }},
		{"did not help with another fault", "", func(in *Input) { ran(in, plan.NotRecovered, 30).FaultType = "cpu" }},
		{"other parameters", "", func(in *Input) { ran(in, plan.NotRecovered, 30).Steps[0].Parameters = map[string]string{"url": "b"} }},
		{"other message", "no_repeat", func(in *Input) {
			ran(in, plan.NotRecovered, 30).Steps[0].Parameters = map[string]string{"message": "b"}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			now := time.Unix(1e9, 0)
			in := Input{
				Limits: Limits{Cooldown: 10 * time.Minute, MaxRunsPerHour: 2, MinHealthyShare: 0.5, MaxEvidenceAge: 5 * time.Minute},
				Now:    now, LastSymptom: now, Plan: restart("next"),
				AllowsNamespace: func(tenant, namespace string) bool { return tenant == "acme" && namespace == "shop" },
			}
			tc.change(&in)
			results, failed := Evaluate(in), ""
			for _, r := range results {
				if !r.GetPassed() {
					failed += r.GetName()
				}
			}
			require.Equal(t, tc.failed, failed)
			require.Equal(t, tc.failed == "", Err(&remediationv1.Remediation{Guards: results}) == nil)
			absolute := slices.Contains([]string{"stop_switch", "allowed_namespace", "lease"}, failed)
			require.Equal(t, absolute, Err(&remediationv1.Remediation{Guards: results, OverriddenGuards: []string{failed}}) != nil)
		})
	}
}

func TestCooldownNamesTheLatestPlan(t *testing.T) {
	in := Input{Limits: Limits{Cooldown: 10 * time.Minute}, Now: time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC), Plan: restart("next")}
	ran(&in, plan.Recovered, 2).Id = "latest"
	ran(&in, plan.Recovered, 9)

	require.Regexp(t, `^plan latest has .* ends at 2026-01-05T12:08:00Z$`, in.checkCooldown().Error())
}
