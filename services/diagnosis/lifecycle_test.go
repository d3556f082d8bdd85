package diagnosis

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// stream sends each minute of a range when it ends, on a clock that is ahead by lag.
func (h *harness) stream(from, to float64, lag time.Duration) {
	for minute := from; minute < to; minute++ {
		h.now = at(minute + 1).UTC().Add(lag)
		h.send(minute, minute+1)
	}
}

func TestOnlyCurrentFaultsInHistoryAreLive(t *testing.T) {
	for name, tc := range map[string]struct {
		faultEnd, now float64
		live          bool
	}{
		"continues into the present": {99, 32, true},
		"ends during the fault":      {99, 35, false},
		"already over":               {31, 31, false},
		"future":                     {99, 24, false},
	} {
		h := newHarness(t, faults{"cart": minutes(28, tc.faultEnd)})
		h.now = at(tc.now).UTC()
		h.send(0, 31.5)
		h.run(15 * time.Second)
		require.Equal(t, tc.live, h.latest().GetLive(), name)
	}
}

func TestStreamIsLiveDespiteClockSkew(t *testing.T) {
	for lag, live := range map[time.Duration]bool{
		0: true, 3 * time.Minute: true, -9 * time.Minute: true, 10 * time.Minute: true, 9 * time.Hour: true, 48 * time.Hour: false, -time.Hour: false,
	} {
		h := newHarness(t, faults{"cart": minutes(3, 6)})
		h.stream(0, 6, lag)
		require.Equal(t, at(6).UTC(), h.latest().GetLastTime().AsTime())
		h.crash()
		h.stream(6, 7, lag)
		h.expect("cart 3-6 RESOLVED")
		require.Equal(t, live, h.latest().GetLive(), lag)
		out, err := h.server.ListTenants(t.Context(), nil)
		require.NoError(t, err)
		require.Equal(t, live, len(out.GetTenants()) == 1, lag)
	}
}

func TestDelayedStreamIsLiveAfterRestart(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 6)})
	h.stream(0, 5, 20*time.Minute)
	h.crash()
	h.stream(5, 6, 20*time.Minute)

	h.expect("cart 5-6 OPEN")
	require.True(t, h.latest().GetLive())
}

func TestSlowReplayOfABacklogDoesNotDelayThePage(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(6, 8), "mail": minutes(10, 99)})
	h.hasLedger = true
	h.slowAgain = faults{"cart": minutes(12, 13)}
	h.stream(0, 5, 0)

	h.now = at(16).UTC()
	h.crash()

	// The machine is so busy that a replay is slower than its telemetry.
	h.beforeCollect = func(context.Context, collect.Request) error {
		h.now = h.now.Add(10 * time.Second)
		return nil
	}

	h.written = append(h.written, minutes(5, 16))

	for len(h.list().GetIncidents()) == 0 {
		h.now = h.now.Add(time.Second)
		h.monitor.Step(t.Context())
	}

	require.Less(t, h.now.Sub(at(16).UTC()), time.Minute)

	for _, i := range h.list().GetIncidents() {
		require.Equal(t, report.FirstCause(i).GetService() == "mail", i.GetLive(), i.GetTitle())
	}
}

func TestRecordingThatIsSentSlowlyIsNotLive(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(20, 99)})
	h.now = at(120).UTC()

	for minute := range 30 {
		h.send(float64(minute), float64(minute+1))
		h.run(15 * time.Second)
	}

	h.expect("cart 20-30 OPEN")
	require.False(t, h.latest().GetLive())
}

func TestSenderFromTheFutureDoesNotMoveTheLiveAnalysis(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 99)})
	h.stream(0, 3, 0)

	var analyzed evidence.Time

	h.beforeCollect = func(_ context.Context, req collect.Request) error {
		analyzed = max(analyzed, req.Range.End)
		return nil
	}

	for minute := 3.0; minute < 8; minute++ {
		h.written = append(h.written, minutes(minute+5, minute+6))
		h.stream(minute, minute+1, 0)
		require.Equal(t, at(minute+1), analyzed)
	}

	require.True(t, h.latest().GetLive())

	h.run(2 * time.Minute)
	require.Equal(t, at(13), analyzed, "the rest is analyzed once the other senders stop")
}

func TestStreamIsLiveWhileAnalysisFallsBehind(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 99)})
	for minute := range 7 {
		lag := time.Minute + time.Duration(minute)*20*time.Second
		h.stream(float64(minute), float64(minute+1), lag)
	}
	require.True(t, h.latest().GetLive())
}

func TestOngoingHarmIsLiveHoweverLateItIsAnalyzed(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 99)})
	h.stream(0, 3, 0)

	h.collectErr = status.Error(codes.DeadlineExceeded, "overloaded")
	h.stream(3, 5, 0)
	h.run(10 * time.Minute)

	h.collectErr = nil
	h.run(time.Minute)

	// The telemetry has stopped meanwhile, which is a later incident.
	all := h.list().GetIncidents()
	require.NotEmpty(t, all)

	first := all[len(all)-1]
	require.Equal(t, "cart", report.FirstCause(first).GetService())
	require.True(t, first.GetLive())
}

func TestBacklogBecomesLiveWhenItReachesThePresent(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 99)})
	h.now = at(10).UTC()
	for minute := range 8 {
		h.send(float64(minute), float64(minute+1))
	}
	require.False(t, h.latest().GetLive())
	h.crash()
	h.send(8, 10.5)
	require.True(t, h.latest().GetLive())
}

func TestUserActionsSurviveAnalysisAndRestart(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 7)})
	h.stream(0, 4, 0)
	ack := &diagnosisv1.AcknowledgeIncidentRequest{Id: h.latest().GetId(), Comment: "checking"}
	for _, actor := range []string{"ann", "bob"} {
		_, err := h.server.AcknowledgeIncident(auth.WithActor(t.Context(), actor), ack)
		require.NoError(t, err)
	}
	h.stream(4, 5, 0)

	for _, actor := range []string{"bob", "ann"} {
		_, err := h.server.ResolveIncident(auth.WithActor(t.Context(), actor), &diagnosisv1.ResolveIncidentRequest{Id: ack.GetId()})
		require.NoError(t, err)
	}
	h.crash()
	h.stream(5, 7, 0)
	h.expect("cart 3-5 RESOLVED")
	require.Contains(t, h.latest().String(), "Acknowledged by ann: checking")
	require.Contains(t, h.latest().String(), "Resolved by bob")
	_, err := h.server.AcknowledgeIncident(t.Context(), ack)
	require.Equal(t, codes.FailedPrecondition, status.Code(err))

	h.stream(7, 9, 0)
	h.slow["cart"] = minutes(9, 99)
	h.stream(9, 10, 0)
	h.expect("cart 9-10 OPEN", "cart 3-5 RESOLVED")
	require.Equal(t, 1, strings.Count(h.log.String(), "incident acknowledged"))
	require.Equal(t, 1, strings.Count(h.log.String(), "incident resolved"))
}

func TestImpactChartContinuesThroughRecovery(t *testing.T) {
	for name, fixed := range map[string]float64{"short": 7, "longer than a snapshot": 60} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, faults{"cart": minutes(5, fixed)})
			h.send(0, 6)

			for minute := 6.0; minute < fixed+5; minute++ {
				h.send(minute, minute+1)
				h.run(time.Minute)
			}

			chart := h.latest().GetImpact().GetChart()
			require.Equal(t, "cart: latency", chart.GetTitle())
			require.InDelta(t, 0.02, chart.GetBaseline(), 0.001)
			points := chart.GetPoints()
			require.LessOrEqual(t, len(points), 120)
			require.InDelta(t, 0.02, points[0].GetValue(), 0.001)
			require.True(t, slices.ContainsFunc(points, func(p *diagnosisv1.ChartPoint) bool { return p.GetValue() > 0.5 }))
			require.InDelta(t, 0.02, points[len(points)-1].GetValue(), 0.001)
			require.Equal(t, at(fixed+3).UTC(), points[len(points)-1].GetTime().AsTime())
			require.Nil(t, h.list().GetIncidents()[0].GetImpact().GetChart())
		})
	}
}

func TestCheckRecovery(t *testing.T) {
	for _, fixed := range []float64{8, 60} {
		h := newHarness(t, faults{"cart": minutes(5, fixed)})
		h.send(0, fixed)
		req := &diagnosisv1.CheckRecoveryRequest{IncidentId: h.latest().GetId()}
		expect := func(want diagnosisv1.Recovery) {
			t.Helper()
			out, err := h.server.CheckRecovery(t.Context(), req)
			require.NoError(t, err)
			require.Equal(t, want, out.GetRecovery(), out.String())
			require.InDelta(t, 0.02, out.GetSignals()[0].GetBaseline(), 0.001)
			require.InDelta(t, 0.52, out.GetSignals()[0].GetDuring(), 0.001)
		}
		expect(diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED)

		req.StartTime = timestamppb.New(at(fixed).UTC())
		expect(diagnosisv1.Recovery_RECOVERY_UNKNOWN)
		h.send(fixed, fixed+1)
		require.NotNil(t, h.latest().GetEndTime())
		expect(diagnosisv1.Recovery_RECOVERY_RECOVERED)
		h.run(time.Minute)
		expect(diagnosisv1.Recovery_RECOVERY_UNKNOWN)

		_, err := h.server.CheckRecovery(tenant.NewContext(t.Context(), "other"), req)
		require.Equal(t, codes.NotFound, status.Code(err))
	}
}

func TestRemediationKeepsTheCauseAndIsLearned(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(5, 7)})
	h.send(0, 6)
	incidentID := h.latest().GetId()
	_, err := h.server.ReportAction(t.Context(), &diagnosisv1.ReportActionRequest{IncidentId: incidentID, RemediationId: "r1"})
	require.NoError(t, err)

	h.slow = faults{}
	h.send(0, 9)
	h.expect("cart 5-6 RESOLVED")

	for _, id := range []string{"r1", "r2", "r2", "r1"} {
		_, err = h.server.ReportOutcome(t.Context(), &diagnosisv1.ReportOutcomeRequest{
			IncidentId: incidentID, RemediationId: id, ServiceId: "cart", FaultType: "slow_code", Recovered: id == "r2",
		})
		require.NoError(t, err)
	}
	h.crash()
	require.Equal(t, 3, strings.Count(h.latest().String(), "KIND_REMEDIATION"))
	exported, err := h.server.ExportEvidence(t.Context(), &diagnosisv1.ExportEvidenceRequest{})
	require.NoError(t, err)
	in, err := analysis.Decode(exported.GetBundle())
	require.NoError(t, err)
	model, err := in.Model()
	require.NoError(t, err)
	require.Equal(t, []cause.Outcome{{Entity: "cart", Kind: knowledge.SlowCode, Recovered: true}}, model.Outcomes)
}

func TestOutageOfAllTelemetryIsReportedAsLost(t *testing.T) {
	h := newHarness(t, nil)
	h.now = at(0).UTC()
	stream := func(from, to float64) {
		for m := from; m < to; m += 0.25 {
			h.run(10 * time.Second)
			h.send(m, m+0.25)
		}
	}
	stream(0, 5)
	h.run(time.Minute)
	h.expect()

	h.run(4 * time.Minute)
	h.expect(" 5-10 OPEN")
	require.Equal(t, "Triflow is blind: no telemetry from cart, mail", h.latest().GetTitle())
	require.True(t, h.latest().GetLive())
	h.expectStates("UNKNOWN", "UNKNOWN")

	stream(10, 12)
	h.expect(" 5-10 RESOLVED")
	h.expectStates("HEALTHY", "HEALTHY")
}
