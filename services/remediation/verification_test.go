package remediation

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

func TestSlowRolloutIsUndoneOnlyIfStuck(t *testing.T) {
	withService(t, "approval", func(t *testing.T, f *fixture) {
		f.do(func() { f.cure, f.rollingOut = rollback, true })
		require.NoError(t, f.approve(f.expect(time.Second, "first planned")))

		for range 5 {
			f.do(func() { f.updated++ })
			f.expect(25*time.Second, "first verifying")
		}

		for i := range 4 { // a replica that crashes repeatedly is not progress
			f.do(func() { f.updated = 4 + i%2 })
			advance(5 * time.Second)
		}
		f.expect(0, "first not_recovered", "second planned")
	})
}

func TestWorseningIsUndoneBeforeTheTimeout(t *testing.T) {
	// The progress of the rollout keeps moving the timeout. Without ready replicas, it causes the outage.
	for replicas, want := range map[int32][]string{0: {"first not_recovered", "second planned"}, 1: {"first verifying"}} {
		withService(t, "approval", func(t *testing.T, f *fixture) {
			f.do(func() { f.cure, f.rollingOut = rollback, true })
			f.do(func() { f.worsened, f.replicas = true, replicas })
			require.NoError(t, f.approve(f.expect(time.Second, "first planned")))
			f.expect(25*time.Second, "first verifying")
			f.do(func() { f.updated++ })
			f.expect(10*time.Second, want...)
			require.Len(t, f.undone, len(want)-1)
		})
	}
}

func TestImprovementIsNotUndone(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.cure, f.improved = rollback, true })
		require.Contains(t, f.expect(time.Minute, "second planned", "first inconclusive").GetReason(), "nothing was undone")
		require.Empty(t, f.undone)
	})
}

func TestPlanIsCreditedOnlyIfHarmFellWhenItTookEffect(t *testing.T) {
	for name, tt := range map[string]struct {
		rollout, propagation, fall time.Duration
		wantReason                 string
	}{
		"at once":              {fall: 10 * time.Second},
		"after the rollout":    {rollout: 20 * time.Second, fall: 45 * time.Second},
		"after the volume":     {propagation: 90 * time.Second, fall: 77 * time.Second},
		"much later":           {fall: 77 * time.Second, wantReason: "the symptoms continued for 1m17s after the last step"},
		"long after a rollout": {rollout: 20 * time.Second, fall: 77 * time.Second, wantReason: "the symptoms continued for 1m17s"},
		"earlier":              {fall: -20 * time.Second, wantReason: "the symptoms had ended 20s before the first step"},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, "approval", func(t *testing.T, f *fixture) {
				p := f.expect(time.Second, "first planned")
				f.do(func() {
					f.cure = rollback
					f.fall = time.Now().Add(tt.fall)
					f.rollingOut = tt.rollout > 0
					f.propagation = tt.propagation
				})
				require.NoError(t, f.approve(p))

				advance(tt.rollout)
				f.do(func() { f.rollingOut = false })
				f.expect(3*time.Second, "first verifying")

				// A restart must not move the time of the effect.
				f.stop()
				advance(time.Minute)

				f.recovered = true
				f.symptomAge = time.Hour
				f.start()

				if tt.wantReason == "" {
					f.expect(5*time.Second, "first recovered")
					require.Equal(t, 1, f.outcomes)
					return
				}

				require.Contains(t, f.expect(5*time.Second, "first inconclusive").GetReason(), tt.wantReason)
				require.Zero(t, f.outcomes)
				require.Empty(t, f.undone)
			})
		})
	}
}

func TestDelayedUndoUsesCurrentState(t *testing.T) {
	for want, change := range map[string]func(*world){
		"first recovered": func(w *world) { w.recovered, w.symptomAge = true, time.Hour },
		"first inconclusive": func(w *world) {
			w.incident.State, w.incident.ManualResolution = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, &diagnosisv1.UserAction{Actor: "ann"}
		},
	} {
		withService(t, "automatic", func(t *testing.T, f *fixture) {
			f.do(func() { f.cure = rollback })
			f.expect(time.Second, "first verifying")
			f.setStopped(true)
			f.expect(time.Minute, "first verifying")
			f.do(func() { change(f.world) })
			f.setStopped(false)
			f.expect(5*time.Second, want)
			require.Empty(t, f.undone)
		})
	}
}

func TestEndOfBadStateIsRecovery(t *testing.T) {
	for want, manual := range map[string]*diagnosisv1.UserAction{"first recovered": nil, "first inconclusive": {Actor: "ann"}} {
		withService(t, "automatic", func(t *testing.T, f *fixture) {
			f.do(func() { f.stateOnly = true })
			f.expect(15*time.Second, "first verifying")

			f.do(func() {
				f.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
				f.incident.EndTime = timestamppb.Now()
				f.incident.ManualResolution = manual
			})
			f.expect(5*time.Second, "first verifying")
			f.expect(time.Minute, want)
		})
	}
}

func TestLateEndOfBadStateIsNotCredited(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.stateOnly = true })
		f.expect(5*time.Second, "first verifying")

		f.stop()
		advance(2 * time.Minute)

		f.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
		f.incident.EndTime = timestamppb.New(time.Now().Add(-time.Minute))
		f.start()

		require.Contains(t, f.expect(5*time.Second, "first inconclusive").GetReason(), "does not count as the fix")
	})
}

func TestStepFailsOnceItsPodsCannotStart(t *testing.T) {
	for name, tc := range map[string]struct {
		cure   remediationv1.ActionKind
		want   string
		undone []remediationv1.ActionKind
	}{
		"no effect":  {want: "first failed", undone: []remediationv1.ActionKind{restart}},
		"has helped": {cure: restart, want: "first inconclusive"},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, "automatic", func(t *testing.T, f *fixture) {
				f.do(func() { f.cure, f.rollingOut = tc.cure, true })
				f.expect(15*time.Second, "first verifying")
				f.do(func() { f.progressErr = fmt.Errorf("%w: no such image", action.ErrCannotStart) })
				advance(3 * time.Second)

				plans := f.list().GetRemediations()
				p := plans[len(plans)-1]
				require.Equal(t, tc.want, p.GetPlaybook()+" "+plan.Name(p.GetState()))
				require.Equal(t, "pods cannot start: no such image", p.GetSteps()[0].GetError())
				require.Equal(t, tc.undone, f.undone)
			})
		})
	}
}

func TestForeignChangeIsNoSuccess(t *testing.T) {
	withService(t, "automatic", func(t *testing.T, f *fixture) {
		f.do(func() { f.progressErr = action.ErrTargetChanged })
		f.expect(time.Minute, "first inconclusive")
		require.Empty(t, f.undone)

		out, err := f.api.ListPlaybooks(f.ctx, nil)
		require.NoError(t, err)
		require.Nil(t, out.Playbooks[1].SuccessRate)
	})
}
