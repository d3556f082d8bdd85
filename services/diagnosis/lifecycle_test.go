package diagnosis

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestUserActionsSurviveAnalysisAndRestart(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(3, 7)})
	h.stream(0, 4)
	ack := &diagnosisv1.AcknowledgeIncidentRequest{Id: h.latest().GetId(), Comment: "checking"}
	for _, actor := range []string{"ann", "bob"} {
		_, err := h.server.AcknowledgeIncident(auth.WithActor(t.Context(), actor), ack)
		require.NoError(t, err)
	}
	h.stream(4, 5)

	for _, actor := range []string{"bob", "ann"} {
		_, err := h.server.ResolveIncident(auth.WithActor(t.Context(), actor), &diagnosisv1.ResolveIncidentRequest{Id: ack.GetId()})
		require.NoError(t, err)
	}
	h.crash()
	h.stream(5, 7)
	h.expect("cart 3-5 RESOLVED")
	require.Contains(t, h.latest().String(), "Acknowledged by ann: checking")
	require.Contains(t, h.latest().String(), "Resolved by bob")
	_, err := h.server.AcknowledgeIncident(t.Context(), ack)
	require.Equal(t, codes.FailedPrecondition, status.Code(err))

	h.stream(7, 9)
	h.slow["cart"] = minutes(9, 99)
	h.stream(9, 10)
	h.expect("cart 9-10 OPEN", "cart 3-5 RESOLVED")
	require.Equal(t, 1, strings.Count(h.log.String(), "incident acknowledged"))
	require.Equal(t, 1, strings.Count(h.log.String(), "incident resolved"))
}

func TestImpactChartContinuesThroughRecovery(t *testing.T) {
	for name, fixed := range map[string]float64{"short": 7, "long": 60} {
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
			require.True(t, points[len(points)-1].GetTime().AsTime().After(at(fixed).UTC()))
			require.Nil(t, h.list().GetIncidents()[0].GetImpact().GetChart())
		})
	}
}

func TestCheckRecovery(t *testing.T) {
	for _, fixed := range []float64{8, 60} {
		h := newHarness(t, faults{"cart": minutes(5, fixed)})
		h.stream(0, fixed)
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
		h.stream(fixed, fixed+6)
		require.NotNil(t, h.latest().GetEndTime())
		expect(diagnosisv1.Recovery_RECOVERY_RECOVERED)
		h.run(2 * time.Minute)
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

	h.send(6, 9)
	h.expect("cart 5-7 RESOLVED")

	for _, id := range []string{"r1", "r2", "r2", "r1"} {
		_, err = h.server.ReportOutcome(t.Context(), &diagnosisv1.ReportOutcomeRequest{
			IncidentId: incidentID, RemediationId: id, ServiceId: "cart", FaultType: "slow_code", Recovered: id == "r2",
		})
		require.NoError(t, err)
	}
	h.crash()
	require.Equal(t, 3, strings.Count(h.latest().String(), "KIND_REMEDIATION"))
	require.Equal(t, []cause.Outcome{{Entity: "cart", Kind: knowledge.SlowCode, Recovered: true}}, h.store.View(tenant.Default).Model(nil).Outcomes)
}

func TestIntegrationFailoversSendTheLiveMessages(t *testing.T) {
	t.Parallel()

	db := clickhousetest.New(t).Open(t)
	slow := faults{"cart": minutes(10, 12), "mail": minutes(13, 15)}

	messagesOf := func(h *harness, between func()) (all []string) {
		h.send(0, 9)

		for minute := 9.0; minute < 18; minute++ {
			h.stream(minute, minute+1)
			between()
		}

		for _, i := range h.list().GetIncidents() {
			for _, m := range i.GetMessages() {
				all = append(all, m.GetTime().AsTime().String()+m.GetKind().String()+m.GetServiceId())
			}
		}

		return all
	}

	want := messagesOf(newHarness(t, slow), func() {})
	require.Len(t, want, 4)

	h := newHarness(t, slow)
	h.shared = &table.Shared{DB: db, Log: slog.New(slog.DiscardHandler), OnSuperseded: func(error) {}}
	h.crash()

	failOver := func() {
		h.dir = t.TempDir()
		h.crash()
	}

	require.Equal(t, want, messagesOf(h, failOver))
}
