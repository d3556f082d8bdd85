package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

type faults = map[string]evidence.Range

func TestLiveIncidentLifecycle(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7), "mail": minutes(7, 99)})
	h.send(0, 5)
	h.expect()
	h.send(5, 6)
	h.expect("cart 5-6 OPEN")
	first := h.latest()
	require.Len(t, first.GetAnomalies(), 1)
	require.Equal(t, "a1", first.GetCauses()[0].GetEvidence()[0].GetSeries().GetId())
	require.NotEmpty(t, first.GetCauses()[0].GetEvidence()[0].GetChart().GetPoints())

	h.crash()

	for minute := 6.0; minute < 9; minute += 0.25 {
		h.send(minute, minute+0.25)
	}
	h.expect("mail 7-9 OPEN", "cart 5-7 RESOLVED")
	require.Equal(t, first.GetId(), h.list().GetIncidents()[1].GetId())
	require.Equal(t, 2, strings.Count(h.log.String(), "incident opened"))
	require.Equal(t, 1, strings.Count(h.log.String(), "incident resolved"))

	h.run(2 * time.Minute)
	h.expect("mail 7-9 OPEN", "cart 5-7 RESOLVED")
}

func TestListsSelectTimeRange(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(28, 38), "mail": minutes(60, 63)})
	h.send(0, 80)

	stamp := func(minute float64) *timestamppb.Timestamp { return timestamppb.New(at(minute).UTC()) }
	for _, minute := range []float64{30, 60} {
		_, err := h.server.ReportChange(t.Context(), &diagnosisv1.ReportChangeRequest{Service: "other", Kind: diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG, Time: stamp(minute)})
		require.NoError(t, err)
	}

	for _, c := range []struct {
		start, end         float64
		incidents, changes int
	}{{0, 20, 0, 0}, {31, 35, 1, 0}, {30, 61, 2, 2}, {40, 59, 0, 0}, {60, 80, 1, 1}} {
		incidents, err := h.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{StartTime: stamp(c.start), EndTime: stamp(c.end)})
		require.NoError(t, err)
		require.Len(t, incidents.GetIncidents(), c.incidents, "%v", c)
		changes, err := h.server.ListChanges(t.Context(), &diagnosisv1.ListChangesRequest{StartTime: stamp(c.start), EndTime: stamp(c.end)})
		require.NoError(t, err)
		require.Len(t, changes.GetChanges(), c.changes, "%v", c)
	}
}

func TestLongOutageKeepsItsBaseline(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(10, 120)})
	for minute := 0.0; minute < 120; minute += 4 {
		h.send(minute, minute+4)
	}
	h.expect("cart 10-120 OPEN")
	h.crash()
	h.send(120, 135)
	h.expect("cart 10-120 RESOLVED")
}

func TestIncidentSurvivesOutageOfTheAnomalyService(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7), "mail": minutes(18, 99)})
	h.send(0, 15)
	h.expect("cart 5-7 RESOLVED")

	h.err = status.Error(codes.Unavailable, "down")
	sent := h.now
	h.send(15, 20)
	require.Len(t, h.latest().GetAnomalies(), 1)
	require.True(t, h.list().GetAnalyzedTime().AsTime().Before(sent))

	h.err = nil
	h.run(5 * time.Second)
	h.expect("mail 18-20 OPEN", "cart 5-7 RESOLVED")
	require.True(t, h.list().GetAnalyzedTime().AsTime().After(sent))
}

func TestFeedbackIsKeptAndLearned(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7)})
	h.send(0, 10)
	incidentID := h.latest().GetId()
	for _, invalid := range []*diagnosisv1.SubmitFeedbackRequest{
		{Service: "typo"}, {FaultType: "typo"}, {Kind: diagnosisv1.CauseKind_CAUSE_KIND_CUSTOM}, {Kind: diagnosisv1.CauseKind_CAUSE_KIND_DOWN, FaultType: "cpu"},
	} {
		invalid.Id = incidentID
		_, err := h.server.SubmitFeedback(t.Context(), invalid)
		require.Equal(t, codes.InvalidArgument, status.Code(err), invalid)
	}

	out, err := h.server.SubmitFeedback(auth.WithActor(t.Context(), "ann"), &diagnosisv1.SubmitFeedbackRequest{Id: incidentID})
	require.NoError(t, err)
	require.Equal(t, "ann", out.GetIncident().GetFeedback().GetActor())
	require.Contains(t, fmt.Sprint(out.GetIncident().GetTimeline()), "Cause confirmed by ann: cart")
	require.True(t, out.GetIncident().GetFeedback().GetConfirmed())
	out, err = h.server.SubmitFeedback(t.Context(), &diagnosisv1.SubmitFeedbackRequest{Id: incidentID, Kind: diagnosisv1.CauseKind_CAUSE_KIND_CPU})
	require.NoError(t, err)
	require.False(t, out.GetIncident().GetFeedback().GetConfirmed())

	h.crash()
	h.expect("cart 5-7 RESOLVED")

	examples := func(name string) []cause.Example { return h.store.View(name).Model(nil).Examples }
	require.Empty(t, examples("other"))
	learned := examples(tenant.Default)
	require.Len(t, learned, 1)
	require.Equal(t, knowledge.CPU, learned[0].Kind)
}

func TestFeedbackChangesOnlyItsIncident(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7), "mail": minutes(10, 12)})
	h.send(0, 15)
	want, other := h.latest(), h.list().GetIncidents()[1]
	submit := func(faultType string) string {
		out, err := h.server.SubmitFeedback(t.Context(), &diagnosisv1.SubmitFeedbackRequest{Id: other.GetId(), FaultType: faultType})
		require.NoError(t, err)
		return out.GetIncident().GetTitle()
	}
	require.Equal(t, "Corrected cause: cart (cpu)", submit("cpu"))

	h.crash()
	h.run(15 * time.Second)
	require.Equal(t, want.String(), h.latest().String(), "after a restart")
	h.send(15, 16)
	require.Equal(t, want.String(), h.latest().String(), "after another analysis")
	require.Equal(t, "Corrected cause: cart (cpu)", h.list().GetIncidents()[1].GetTitle())
	require.Equal(t, "Corrected cause: cart (cpu)", submit(""), "a confirmation keeps the correction")
	require.Equal(t, report.FirstCause(other).GetTitle(), submit(report.FirstCause(other).GetFaultType()))
}

func TestDelayedAnalysisIsLogged(t *testing.T) {
	h := newHarness(t, nil)
	h.send(0, 1)

	h.err = status.Error(codes.Unavailable, "down")
	h.run(30 * time.Second)
	require.NotContains(t, h.log.String(), "falling behind")
	h.run(40 * time.Second)

	h.err = nil
	h.run(5 * time.Second)
	require.Equal(t, 1, strings.Count(h.log.String(), "falling behind"))
	require.Equal(t, 1, strings.Count(h.log.String(), "caught up"))
}

func TestBundleReproducesIncident(t *testing.T) {
	file := filepath.Join(t.TempDir(), "faults.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`faults: [{kind: cold_cache, title: cold, why: cold, prior: 10, required: [[self_time]]}]`), 0o600))
	h := newHarness(t, faults{"mail": minutes(3, 4), "cart": minutes(7, 9)}, file)
	h.send(0, 12)
	require.Equal(t, "cold_cache", h.latest().GetCauses()[0].GetFaultType())

	want := h.latest()

	req := &diagnosisv1.ExportEvidenceRequest{IncidentId: want.GetId()}
	exported, err := h.server.ExportEvidence(t.Context(), req)
	require.NoError(t, err)
	got, err := AnalyzeBundle(Config{}, exported.GetBundle())
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.Equal(t, want.GetId(), got[0].GetId())
	require.Equal(t, want.GetImpact().String(), got[0].GetImpact().String())
	require.Equal(t, "cold_cache", report.FirstCause(got[0]).GetFaultType(), "the bundle has the knowledge files")

	require.NoError(t, os.WriteFile(file, []byte(`faults: [{kind: warm_cache, title: warm, why: warm, prior: 100, required: [[self_time]]}]`), 0o600))
	got, err = AnalyzeBundle(Config{KnowledgeFiles: []string{file}}, exported.GetBundle())
	require.NoError(t, err)
	require.Equal(t, "warm_cache", report.FirstCause(got[0]).GetFaultType(), "the causes are ranked again")

	_, err = h.server.DeleteEvidence(t.Context(), &diagnosisv1.DeleteEvidenceRequest{})
	require.NoError(t, err)
	_, err = h.server.ExportEvidence(t.Context(), req)
	require.Equal(t, codes.NotFound, status.Code(err))
}

func TestDiagnoseOnDemand(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 8), "mail": minutes(10, 15)})
	h.send(0, 15)

	for service, end := range map[string]*timestamppb.Timestamp{"cart": timestamppb.New(at(8).UTC()), "mail": nil} {
		out, err := h.server.Diagnose(t.Context(), &diagnosisv1.DiagnoseRequest{Service: service, EndTime: end})
		require.NoError(t, err)
		require.Equal(t, service, report.FirstCause(out.GetDiagnosis()).GetService())
	}

	_, err := h.server.Diagnose(t.Context(), &diagnosisv1.DiagnoseRequest{Service: "typo"})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = h.server.Diagnose(t.Context(), &diagnosisv1.DiagnoseRequest{StartTime: timestamppb.New(at(16).UTC())})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestDiagnoseReturnsTheAnswerOfTheOpenIncident(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 5), "mail": minutes(10, 99)})
	h.send(0, 15)

	diagnose := func(service string, from, to float64) *diagnosisv1.DiagnoseResponse {
		out, err := h.server.Diagnose(t.Context(), &diagnosisv1.DiagnoseRequest{
			Service: service, StartTime: timestamppb.New(at(from).UTC()), EndTime: timestamppb.New(at(to).UTC()),
		})
		require.NoError(t, err)
		return out
	}

	_, err := h.server.SubmitFeedback(t.Context(), &diagnosisv1.SubmitFeedbackRequest{Id: h.latest().GetId(), FaultType: "cpu"})
	require.NoError(t, err)

	const corrected = "Corrected cause: mail (cpu)"
	out := diagnose("mail", -10, 15)
	require.Equal(t, corrected, out.GetDiagnosis().GetTitle())
	require.Equal(t, at(10).UTC(), out.GetDiagnosis().GetStartTime().AsTime())
	require.Len(t, out.GetConcurrent(), 1)

	require.Equal(t, corrected, diagnose("mail", 12, 13).GetDiagnosis().GetTitle())
	require.NotEqual(t, corrected, diagnose("mail", 6, 9.5).GetDiagnosis().GetTitle())
	require.NotEqual(t, corrected, diagnose("cart", -10, 15).GetDiagnosis().GetTitle())
	require.Equal(t, "cart", report.FirstCause(diagnose("cart", -10, 5).GetDiagnosis()).GetService())
}

func TestVerifiedRemediationConfirmsTheCauseOfAResolvedIncident(t *testing.T) {
	for name, test := range map[string]struct {
		service              string
		recovered, confirmed bool
		faultEnd             float64
	}{
		"verified":           {service: "cart", recovered: true, faultEnd: 7, confirmed: true},
		"did not help":       {service: "cart", faultEnd: 7},
		"another cause":      {service: "mail", recovered: true, faultEnd: 7},
		"symptoms continued": {service: "cart", recovered: true, faultEnd: 10},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, faults{"cart": minutes(5, test.faultEnd)})
			h.stream(0, 7)

			i := h.latest()
			require.NotEqual(t, diagnosisv1.Verdict_VERDICT_CONFIRMED, i.GetVerdict())

			_, err := h.server.ReportOutcome(t.Context(), &diagnosisv1.ReportOutcomeRequest{
				IncidentId: i.GetId(), RemediationId: "p1", Title: "Roll back", Recovered: test.recovered,
				ServiceId: test.service, FaultType: report.FirstCause(i).GetFaultType(),
			})
			require.NoError(t, err)
			require.Equal(t, i.GetVerdict(), h.latest().GetVerdict(), "an open incident can get automatic plans")

			h.stream(7, 13)
			require.False(t, report.IsOpen(h.latest()))
			require.Equal(t, test.confirmed, h.latest().GetVerdict() == diagnosisv1.Verdict_VERDICT_CONFIRMED)
		})
	}
}

func TestListIncidentsPagesAndEvicts(t *testing.T) {
	h := newHarness(t, nil)
	var updates []lifecycle.Update

	for _, name := range "abcdefghijkl" {
		updates = append(updates, lifecycle.Update{New: &diagnosisv1.IncidentRecord{Incident: &diagnosisv1.Incident{Id: string(name), ServiceIds: []string{"cart"}}}})
	}
	require.NoError(t, h.store.Commit(tenant.Default, store.View{}, updates))

	req, got := &diagnosisv1.ListIncidentsRequest{PageSize: 4, Service: "cart"}, ""
	for range 3 {
		page, err := h.server.ListIncidents(t.Context(), req)
		require.NoError(t, err)

		for _, i := range page.GetIncidents() {
			got += i.GetId()
		}

		req.PageToken = page.GetNextPageToken()
	}
	require.Equal(t, "lkjihgfedc", got)
	require.Empty(t, req.GetPageToken())

	require.NoError(t, h.store.Redact(tenant.Default))
	require.ErrorIs(t, h.store.Commit(tenant.Default, store.View{}, updates), store.ErrConflict)
}

func TestMultivariateAnomalyIsEvidence(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(15, 17)})
	anomaly := func(service string, minute float64) *anomalyv1.Anomaly {
		return &anomalyv1.Anomaly{
			Id: fmt.Sprint(service, minute), Kind: anomalyv1.AnomalyKind_ANOMALY_KIND_MULTIVARIATE, ServiceId: service,
			StartTime: timestamppb.New(at(minute).UTC()), Description: fmt.Sprint(service, " at ", minute),
		}
	}
	h.anomalies = []*anomalyv1.Anomaly{anomaly("cart", 1), anomaly("cart", 14.5), anomaly("mail", 15)}
	h.send(0, 20)
	var statements []string
	for _, e := range h.latest().GetCauses()[0].GetEvidence() {
		if e.GetSeries() != nil {
			statements = append(statements, e.GetStatement())
		}
	}
	require.Equal(t, []string{"cart at 14.5"}, statements)
}
