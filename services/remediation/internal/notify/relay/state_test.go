package relay

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// history applies snapshots of one incident.
type history struct {
	Transition
	Snapshot
	incident *diagnosisv1.Incident
}

func newHistory() *history {
	in := &diagnosisv1.Incident{
		Id: "i1", Live: true, State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, Severity: diagnosisv1.Severity_SEVERITY_WARNING,
		Causes: []*diagnosisv1.Cause{{Service: "cart"}, {Service: "db"}},
	}
	return &history{Transition{now: time.Unix(1e9, 0)}, Snapshot{Incidents: []*diagnosisv1.Incident{in}}, in}
}

func (h *history) after(d time.Duration) (types []event.Type) {
	dispatch.Send(h.incident, h.now.Add(d), false)

	h.Transition = h.State.Next(h.Snapshot, h.now.Add(d))
	for _, e := range h.Events {
		types = append(types, e.Type)
	}
	return types
}

func (h *history) firing() (alerts []string) {
	for _, a := range h.State.Alerts {
		if a.EndTime.IsZero() {
			alerts = append(alerts, a.Labels.Name+" "+a.Labels.Fault.Service+" "+a.Labels.Severity)
		}
	}
	return alerts
}

func (h *history) resolve() {
	h.incident.State, h.incident.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, timestamppb.New(h.now)
}

func (h *history) swapCauses() {
	c := h.incident.GetCauses()
	c[0], c[1] = c[1], c[0]
}

func (h *history) addPlan(mode remediationv1.Mode) *remediationv1.Remediation {
	p := &remediationv1.Remediation{Id: fmt.Sprint(len(h.Plans)), IncidentId: "i1", Mode: mode, State: remediationv1.RemediationState_REMEDIATION_STATE_PLANNED}
	h.Plans = append(h.Plans, p)
	return p
}

func TestEachEventIsReportedOnce(t *testing.T) {
	h := newHistory()
	expect := func(want ...event.Type) {
		t.Helper()
		require.Equal(t, want, h.after(time.Second))
		require.True(t, h.Changed)
		h.incident.Title += "."
		require.Empty(t, h.after(time.Second))
		require.False(t, h.Changed)
	}
	h.addPlan(remediationv1.Mode_MODE_RECOMMEND)
	manual, automatic := h.addPlan(remediationv1.Mode_MODE_APPROVAL), h.addPlan(remediationv1.Mode_MODE_AUTOMATIC)
	expect(event.Opened, event.ApprovalRequired)
	require.Equal(t, []string{"TriflowIncident cart warning", "TriflowApprovalRequired cart warning"}, h.firing())

	manual.State = remediationv1.RemediationState_REMEDIATION_STATE_EXECUTING
	expect()

	manual.State = remediationv1.RemediationState_REMEDIATION_STATE_NOT_RECOVERED
	expect(event.PlanFinished)
	require.Equal(t, []string{"TriflowIncident cart warning", "TriflowPlanUnsuccessful cart warning"}, h.firing())
	h.resolve()
	expect(event.Resolved)
	require.Empty(t, h.firing())

	automatic.State = remediationv1.RemediationState_REMEDIATION_STATE_RECOVERED
	expect(event.PlanFinished)

	h.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	expect(event.Opened)
}

func TestCohortIsReportedOnce(t *testing.T) {
	for isKnownAtFirst, want := range map[bool][]event.Type{true: nil, false: {event.CohortFound}} {
		h := newHistory()
		cause := h.incident.GetCauses()[0]

		if isKnownAtFirst {
			cause.Cohort = &diagnosisv1.Cohort{Statement: "9 of 9"}
		}
		require.Equal(t, []event.Type{event.Opened}, h.after(time.Second))

		cause.Cohort = &diagnosisv1.Cohort{Statement: "20 of 20"}
		require.Equal(t, want, h.after(time.Second))

		cause.Cohort = &diagnosisv1.Cohort{Statement: "30 of 30"}
		require.Empty(t, h.after(time.Second))
	}
}

func TestMutedIncidentIsReportedOnlyIfItOutlastsTheMute(t *testing.T) {
	for name, test := range map[string]struct {
		next func(*history)
		want []event.Type
	}{
		"continues": {func(*history) {}, []event.Type{event.Opened}},
		"resolves":  {(*history).resolve, nil},
		"withdrawn": {func(h *history) { h.Incidents = nil }, nil},
	} {
		h := newHistory()
		h.incident.Mute = new(diagnosisv1.Mute)
		require.Empty(t, h.after(time.Second), name)
		require.True(t, h.Changed, "a restart must know that the incident was held")
		require.Empty(t, h.firing(), name)
		h.incident.Mute = nil
		test.next(h)
		require.Equal(t, test.want, h.after(time.Second), name)
		require.Empty(t, h.after(time.Second), name)
		require.Len(t, h.firing(), len(test.want), name)
	}
}

func TestMuteHoldsAnIncidentThatOpenedInABacklog(t *testing.T) {
	for endsAfterMute, want := range map[bool][]event.Type{false: {event.Opened}, true: {event.Opened, event.Resolved}} {
		h := newHistory()
		h.incident.Live = false
		require.Empty(t, h.after(time.Second))

		h.incident.Live = true
		h.incident.Mute = new(diagnosisv1.Mute)
		require.Empty(t, h.after(time.Second))
		require.Empty(t, h.firing())

		h.incident.Mute = nil
		if endsAfterMute {
			h.resolve()
		}

		require.Equal(t, want, h.after(time.Second))
	}
}

func TestSecondOpinionThatPrecedesTheFirstSnapshotIsRelayed(t *testing.T) {
	h := newHistory()
	h.incident.SecondOpinion = &diagnosisv1.SecondOpinion{Answer: &diagnosisv1.ModelAnswer{Model: "fast", Entity: "db"}}
	dispatch.Send(h.incident, h.now, false)
	dispatch.SendOpinion(h.incident, h.now)

	require.Equal(t, []event.Type{event.Opened, event.SecondOpinion}, h.after(time.Second))
	require.Empty(t, h.Events[0].Opinion)
	require.Equal(t, "db", h.Events[1].Opinion.Entity)
	require.Equal(t, []string{"TriflowIncident cart warning"}, h.firing())
	require.Empty(t, h.after(time.Second))
}

func TestMuteHoldsUpdatesOfReportedIncident(t *testing.T) {
	h := newHistory()
	h.after(0)
	h.incident.Mute, h.incident.Severity = new(diagnosisv1.Mute), diagnosisv1.Severity_SEVERITY_CRITICAL
	h.swapCauses()
	require.Empty(t, h.after(time.Hour))
	require.Empty(t, h.after(time.Hour))
	require.Equal(t, []string{"TriflowIncident cart warning"}, h.firing(), "the end of an alert would report a recovery")
	h.incident.Mute = nil
	require.Equal(t, []event.Type{event.Escalated}, h.after(time.Second))
	h.incident.Mute = new(diagnosisv1.Mute)
	h.resolve()
	require.Equal(t, []event.Type{event.Resolved}, h.after(time.Second))
	h.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	require.Empty(t, h.after(time.Second))
}

func TestAutomaticRunIsReportedWhileIncidentsAreUnavailable(t *testing.T) {
	h := newHistory()
	p := h.addPlan(remediationv1.Mode_MODE_AUTOMATIC)
	require.Equal(t, []event.Type{event.Opened}, h.after(0))
	h.Incidents, h.PlansOnly = nil, true
	p.State = remediationv1.RemediationState_REMEDIATION_STATE_VERIFYING
	p.StartTime, p.Verification = timestamppb.New(h.now), new(remediationv1.Verification)
	require.Equal(t, []event.Type{event.PlanStarted}, h.after(time.Second))

	p.Verification.Worsened = true
	require.Equal(t, []event.Type{event.PlanWorsened}, h.after(time.Second))
	require.Equal(t, []string{"TriflowIncident cart warning", "TriflowPlanRunning cart warning", "TriflowPlanWorsened cart warning"}, h.firing())

	p.State = remediationv1.RemediationState_REMEDIATION_STATE_INCONCLUSIVE
	require.Equal(t, []event.Type{event.PlanFinished}, h.after(time.Second))
	require.NotContains(t, h.firing(), "TriflowPlanRunning cart warning")
}

func TestReplayedIncidentIsIgnored(t *testing.T) {
	h := newHistory()
	h.incident.Live = false
	h.addPlan(remediationv1.Mode_MODE_APPROVAL)
	require.Empty(t, h.after(0))
	require.Empty(t, h.State.Alerts)
	h.resolve()
	require.Empty(t, h.after(0))
}

func TestMissedIncidentIsReportedUntilMaxAge(t *testing.T) {
	for delay, want := range map[time.Duration][]event.Type{MaxAge: {event.Opened, event.Resolved}, MaxAge + 1: nil} {
		h := newHistory()
		dispatch.Send(h.incident, h.now, false)
		h.resolve()
		require.Equal(t, want, h.after(delay))
		require.Empty(t, h.after(MaxAge))
	}
}

func TestWithdrawnIncidentIsResolvedAndRemoved(t *testing.T) {
	h := newHistory()
	h.after(0)
	h.Incidents = nil
	require.Equal(t, []event.Type{event.Resolved}, h.after(0))
	require.Equal(t, event.Withdrawn, h.Events[0].Incident.Resolution)
	require.Empty(t, h.after(MaxAge+1))
	require.Empty(t, h.State.Records)
	require.Empty(t, h.State.Alerts)
}

func TestFlappingCauseIsDamped(t *testing.T) {
	for _, tc := range []struct {
		periodSeconds int
		tied          bool
		want          int
	}{{10, false, 10}, {100, false, 10}, {100, true, 0}} {
		h, changes := newHistory(), 0
		h.incident.Causes[1].ServiceId = "db"
		h.incident.Causes[0].Tied, h.incident.Causes[1].Tied = tc.tied, tc.tied
		h.after(0)

		for second := 0; second < 3600; second += 5 {
			if second%tc.periodSeconds == 0 {
				h.swapCauses()
			}

			changes += len(h.after(5 * time.Second))
		}
		require.GreaterOrEqual(t, tc.want, changes, "%+v", tc)
	}
}

func TestLabelsFollowReportedCauseAndPeakSeverity(t *testing.T) {
	h := newHistory()
	h.incident.Causes[1].ServiceId = "db"
	h.after(0)
	h.swapCauses()
	h.incident.Severity = diagnosisv1.Severity_SEVERITY_INFO
	require.Empty(t, h.after(0))
	require.Equal(t, []string{"TriflowIncident cart warning"}, h.firing())
	require.Equal(t, []event.Type{event.CauseChanged}, h.after(time.Minute))
	h.incident.Severity = diagnosisv1.Severity_SEVERITY_CRITICAL
	require.Equal(t, []event.Type{event.Escalated}, h.after(0))
	require.Empty(t, h.after(0))
	require.Equal(t, []string{"TriflowIncident db critical"}, h.firing())
	require.Len(t, h.State.Alerts, 3)
}

func TestCorrectedCauseIsReportedImmediately(t *testing.T) {
	h := newHistory()
	require.Equal(t, []event.Type{event.Opened}, h.after(0))
	h.incident.Causes[0].Tied = true
	h.incident.Feedback = &diagnosisv1.Feedback{Service: "web", ServiceId: "web", FaultType: "bad_config"}
	require.Equal(t, []event.Type{event.CauseChanged}, h.after(time.Second))
	require.Equal(t, []string{"TriflowIncident web warning"}, h.firing())
}

func TestRestoredIncidentIsNotReportedAgain(t *testing.T) {
	h := newHistory()
	h.incident.Restored = true
	h.addPlan(remediationv1.Mode_MODE_APPROVAL).State = remediationv1.RemediationState_REMEDIATION_STATE_COMPLETED
	require.Empty(t, h.after(time.Second))
	require.True(t, h.Changed)
	require.Equal(t, []string{"TriflowIncident cart warning"}, h.firing())
	require.Empty(t, h.after(time.Second))
	h.resolve()
	require.Equal(t, []event.Type{event.Resolved}, h.after(time.Second))

	h.State = State{}
	require.Empty(t, h.after(time.Second), "the incident was resolved before the backup")
}

func TestUndoneRevertIsReportedOnce(t *testing.T) {
	for want, state := range map[event.Type]diagnosisv1.IncidentState{
		event.Opened: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, event.RevertUndone: diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED,
	} {
		h := newHistory()
		p := h.addPlan(remediationv1.Mode_MODE_APPROVAL)
		p.State = remediationv1.RemediationState_REMEDIATION_STATE_RECOVERED
		p.StartTime = timestamppb.New(h.now)
		p.Verification = &remediationv1.Verification{}

		dispatch.Send(h.incident, h.now, false)
		h.resolve()
		h.after(time.Minute)
		require.True(t, h.Events[0].Incident.Fix.IsApplied())

		h.incident.State = state
		h.incident.Changes = []*diagnosisv1.Change{{
			Time: timestamppb.New(h.now), UndoneRevertTime: p.StartTime, Released: true, Source: &diagnosisv1.Source{Tool: "Flux"},
		}}
		require.Equal(t, []event.Type{want}, h.after(time.Second))
		require.Contains(t, h.Events[0].Incident.UndoneRevert, "Flux undid the revert")
		require.Zero(t, h.Events[0].Incident.Fix)
		require.Empty(t, h.after(time.Second))
	}
}

func TestMessagesBetweenTwoSnapshotsAreAllRelayed(t *testing.T) {
	h := newHistory()
	h.after(0)

	h.resolve()
	dispatch.Send(h.incident, h.now, false)

	h.incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	require.Equal(t, []event.Type{event.Resolved, event.Opened}, h.after(time.Minute))
	require.Empty(t, h.after(time.Minute))
}
