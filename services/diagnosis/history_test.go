package diagnosis

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	falseAlarm = diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM
	duplicate  = diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE
)

func (h *harness) mark(req *diagnosisv1.SetDispositionRequest) {
	h.t.Helper()

	_, err := h.server.SetDisposition(auth.WithActor(h.t.Context(), "ann"), req)
	require.NoError(h.t, err)
}

func TestNotesSurviveRevisionsAndAppearInTheNextIncident(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 6)})
	h.stream(0, 4)
	id, ctx := h.latest().GetId(), auth.WithActor(t.Context(), "ann")

	for _, comment := range []string{"checking", "checking", "it is the cache", "it is the cache"} {
		_, err := h.server.AcknowledgeIncident(ctx, &diagnosisv1.AcknowledgeIncidentRequest{Id: id, Comment: comment})
		require.NoError(t, err)
	}

	h.stream(4, 20)
	_, err := h.server.AddNote(ctx, &diagnosisv1.AddNoteRequest{Id: id, Comment: "Flush the cache"})
	require.NoError(t, err)
	require.Len(t, h.latest().GetNotes(), 2)
	require.Contains(t, fmt.Sprint(h.latest().GetTimeline()), "Note by ann: it is the cache")

	h.crash()
	h.slow["cart"] = minutes(21, 99)
	h.stream(20, 23)
	require.Equal(t, "Seen once before. Last note: Flush the cache.", h.list().GetIncidents()[0].GetHistory().GetSummary())

	earlier := h.latest().GetHistory().GetIncidents()
	require.Len(t, earlier, 1)
	require.Equal(t, id, earlier[0].GetId())
	require.Len(t, earlier[0].GetNotes(), 3)
}

func TestNotesAreValidatedAndBounded(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 6)})
	h.send(0, 10)
	id := h.latest().GetId()

	add := func(name, comment string) codes.Code {
		_, err := h.server.AddNote(tenant.NewContext(t.Context(), name), &diagnosisv1.AddNoteRequest{Id: id, Comment: comment})
		return status.Code(err)
	}

	require.Equal(t, codes.InvalidArgument, add(tenant.Default, " "))
	require.Equal(t, codes.NotFound, add("other", "note"))

	for n := range 100 {
		require.Equal(t, codes.OK, add(tenant.Default, fmt.Sprint(n)))
	}
	require.Equal(t, codes.ResourceExhausted, add(tenant.Default, "one more"))
}

func TestFalseAlarmLowersTheNextIncidentReversibly(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 7)})
	h.stream(0, 5)
	first := h.latest()
	require.Equal(t, diagnosisv1.Severity_SEVERITY_WARNING, first.GetSeverity())

	h.mark(&diagnosisv1.SetDispositionRequest{Id: first.GetId(), Kind: falseAlarm, Comment: "Load test"})
	h.stream(5, 6)
	h.expect("cart 3-5 RESOLVED")

	h.stream(6, 9)
	h.crash()
	h.slow["cart"] = minutes(9, 99)
	h.stream(9, 11)
	require.Len(t, h.list().GetIncidents(), 2)
	require.Equal(t, diagnosisv1.Severity_SEVERITY_INFO, h.list().GetIncidents()[0].GetSeverity())
	require.Equal(t, first.GetId(), h.latest().GetDowngrade().GetFalseAlarmId())

	h.mark(&diagnosisv1.SetDispositionRequest{Id: first.GetId()})
	require.Equal(t, diagnosisv1.Severity_SEVERITY_WARNING, h.latest().GetSeverity())
	require.Nil(t, h.latest().GetDowngrade())
}

func TestMarkedIncidentReopens(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 99)})
	h.stream(0, 4)
	id := h.latest().GetId()

	h.mark(&diagnosisv1.SetDispositionRequest{Id: id, Kind: falseAlarm})
	h.mark(&diagnosisv1.SetDispositionRequest{Id: id})
	h.expect("cart 3-4 OPEN")

	h.mark(&diagnosisv1.SetDispositionRequest{Id: id, Kind: falseAlarm})
	h.addedSeconds = 4
	h.stream(4, 6)
	h.expect("cart 3-6 OPEN")
	require.Nil(t, h.latest().GetDisposition())

	h.stream(6, 7)
	require.Contains(t, fmt.Sprint(h.latest().GetTimeline()), "No longer marked as a false alarm, because its ")
	require.Contains(t, h.list().GetIncidents()[0].GetReopenReason(), "It was marked as a false alarm, but its delay")
}

func TestDuplicateNeedsAnotherIncident(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7), "mail": minutes(10, 12)})
	h.send(0, 15)
	a, b := h.list().GetIncidents()[0].GetId(), h.list().GetIncidents()[1].GetId()

	h.mark(&diagnosisv1.SetDispositionRequest{Id: a, Kind: duplicate, DuplicateOf: b})
	require.Equal(t, b, h.latest().GetDisposition().GetDuplicateOf())

	for want, req := range map[string]*diagnosisv1.SetDispositionRequest{
		"is required":           {Kind: duplicate},
		"must be another":       {Kind: duplicate, DuplicateOf: b},
		"does not exist":        {Kind: duplicate, DuplicateOf: "typo"},
		"is itself a duplicate": {Kind: duplicate, DuplicateOf: a},
		"is allowed only":       {Kind: falseAlarm, DuplicateOf: a},
		"unknown":               {Kind: 9},
	} {
		req.Id = b
		_, err := h.server.SetDisposition(t.Context(), req)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}
}

func TestDiagnosisOfAnOpenIncidentHasItsLoweredVerdict(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 6)})
	h.stream(0, 20)

	_, err := h.server.SubmitFeedback(t.Context(), &diagnosisv1.SubmitFeedbackRequest{Id: h.latest().GetId(), Service: "nas-1", FaultType: "disk"})
	require.NoError(t, err)

	h.slow["cart"] = minutes(21, 99)
	h.stream(20, 23)

	confirm := func(r *diagnosisv1.IncidentRecord) error {
		r.Incident.Verdict = diagnosisv1.Verdict_VERDICT_CONFIRMED
		return nil
	}
	require.NoError(t, h.store.Edit(tenant.Default, h.latest().GetId(), h.now, confirm))

	out, err := h.server.Diagnose(t.Context(), &diagnosisv1.DiagnoseRequest{Service: "cart"})
	require.NoError(t, err)
	require.Equal(t, diagnosisv1.Verdict_VERDICT_INCONCLUSIVE, out.GetDiagnosis().GetVerdict())
}

func TestCorrectionHasItsOwnSteps(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7)})
	h.send(0, 10)

	out, err := h.server.SubmitFeedback(t.Context(), &diagnosisv1.SubmitFeedbackRequest{Id: h.latest().GetId(), Service: "nas-1", FaultType: "disk"})
	require.NoError(t, err)

	f := out.GetIncident().GetFeedback()
	require.True(t, f.GetWithoutTelemetry())
	require.Equal(t, "Check the free space and I/O limits of the volumes of nas-1.", f.GetSteps()[0].GetText())
	require.Equal(t, "signals", f.GetSteps()[0].GetView())
}
