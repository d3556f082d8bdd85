package diagnosis

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

type alertEntry = diagnosisv1.ReceiveAlertsRequest_Entry

func firing(name, service string, minute float64) *alertEntry {
	return &alertEntry{Status: "firing", Labels: map[string]string{"alertname": name, "service": service}, StartsAt: timestamppb.New(at(minute).UTC())}
}

// newAlertHarness has 7 minutes of telemetry, whose alerts the service has not read. cart is slow from minute 5.
func newAlertHarness(t *testing.T) *harness {
	h := newHarness(t, faults{"cart": minutes(5, 99)})
	h.now = at(7).UTC()
	h.write(t, minutes(0, 7), h.now)

	return h
}

func (h *harness) receive(entries ...*alertEntry) {
	_, err := h.server.ReceiveAlerts(h.t.Context(), &diagnosisv1.ReceiveAlertsRequest{Version: "4", Alerts: entries})
	require.NoError(h.t, err)
}

func (h *harness) alertsByName() map[string]*diagnosisv1.Alert {
	out, err := h.server.ListAlerts(h.t.Context(), &diagnosisv1.ListAlertsRequest{})
	require.NoError(h.t, err)

	byName := map[string]*diagnosisv1.Alert{}
	for _, a := range out.GetAlerts() {
		require.NotContains(h.t, byName, a.GetName())
		byName[a.GetName()] = a
	}
	return byName
}

func TestAlertGetsOnlyTheFaultOfItsEntity(t *testing.T) {
	h := newAlertHarness(t)
	watchdog := firing("Watchdog", "cart", 6)
	watchdog.Labels["severity"] = "none"
	h.receive(firing("Slow", "cart", 7), firing("Healthy", "mail", 7), firing("Unknown", "billing", 7), firing("TriflowIncident", "cart", 7), watchdog)
	h.diagnoser.Step(t.Context())
	got := h.alertsByName()
	require.Len(t, got, 3)
	require.Equal(t, "cart", got["Slow"].GetDiagnosis().GetCauses()[0].GetService())
	require.Empty(t, got["Slow"].GetReason())
	require.Nil(t, got["Healthy"].GetDiagnosis())
	require.Contains(t, got["Healthy"].GetReason(), "do not affect")
	require.Nil(t, got["Unknown"].GetDiagnosis())
	require.Contains(t, got["Unknown"].GetReason(), "match no entity")
	h.expect()

	require.NoError(t, h.store.Redact(tenant.Default))
	require.Empty(t, h.alertsByName())
}

func TestAlertIsAttachedToLaterIncident(t *testing.T) {
	h := newAlertHarness(t)
	earlier := firing("Earlier", "cart", 2)
	earlier.Status, earlier.EndsAt = "resolved", timestamppb.New(at(3).UTC())
	h.receive(firing("Slow", "cart", 6), firing("Healthy", "mail", 6), earlier)
	h.diagnoser.Step(t.Context())
	h.diagnoser.Step(t.Context())
	require.Empty(t, h.alertsByName()["Slow"].GetDiagnosis().GetId())
	require.Equal(t, "cart", h.alertsByName()["Earlier"].GetServiceId())

	h.run(5 * time.Second)
	incident := h.latest()
	attached := h.alertsByName()
	require.Nil(t, attached["Healthy"].GetDiagnosis())
	require.Empty(t, attached["Earlier"].GetDiagnosis().GetId())
	require.Equal(t, incident.GetId(), attached["Slow"].GetDiagnosis().GetId())
	var events []string
	for _, e := range incident.GetTimeline() {
		if e.GetKind() == diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_ALERT {
			events = append(events, e.GetDescription())
		}
	}
	require.Equal(t, []string{"Alert Slow fired for cart"}, events)
}

func TestRepeatedAndResolvedAlertsKeepTheirDiagnosis(t *testing.T) {
	h, alert := newAlertHarness(t), firing("Slow", "cart", 7)
	h.receive(alert)
	h.diagnoser.Step(t.Context())

	for _, alert.Status = range []string{"firing", "resolved", "resolved"} {
		alert.EndsAt = timestamppb.New(at(8).UTC())
		h.receive(alert, alert)
		h.diagnoser.Step(t.Context())
		got := h.alertsByName()["Slow"]
		require.NotNil(t, got.GetDiagnosis())
		require.Equal(t, alert.GetStatus() == "resolved", got.GetEndTime() != nil)
	}
	require.Equal(t, 1, h.rangeCalls)
}

func TestAlertStormIsAnalyzedTwice(t *testing.T) {
	h := newAlertHarness(t)
	var storm []*alertEntry

	for i := range 500 {
		storm = append(storm, firing(fmt.Sprint("New", i), "cart", 7-float64(i)/500))
	}
	h.receive(storm...)
	require.Zero(t, h.rangeCalls)

	for _, want := range []int{1, 2, 2} {
		for range 3 {
			h.diagnoser.Step(t.Context())
		}
		require.Equal(t, want, h.rangeCalls)
		h.now = h.now.Add(time.Hour)
		h.crash()
	}

	pending, _, err := h.store.ListAlerts(tenant.Default, "", 1, func(a *diagnosisv1.Alert) bool { return a.GetDiagnosis() == nil })
	require.NoError(t, err)
	require.Empty(t, pending)
}

func TestAlertThatPredatesTheFaultHasNoDiagnosis(t *testing.T) {
	h := newAlertHarness(t)
	other := firing("OtherWorkload", "cart", 7)
	other.Labels["deployment"] = "redis"
	h.receive(firing("Chronic", "cart", -3*24*60), other)
	h.diagnoser.Step(t.Context())
	h.diagnoser.Step(t.Context())

	for name, a := range h.alertsByName() {
		require.Nil(t, a.GetDiagnosis(), name)
		require.NotContains(t, a.GetReason(), "pending", name)
	}
}

func TestFailedAlertAnalysisIsRepeated(t *testing.T) {
	h := newAlertHarness(t)
	h.receive(firing("Slow", "cart", 7))
	h.rangeErr = errors.New("unavailable")
	h.diagnoser.Step(t.Context())
	require.Contains(t, h.alertsByName()["Slow"].GetReason(), "pending")
	h.rangeErr = nil
	h.diagnoser.Step(t.Context())
	require.NotNil(t, h.alertsByName()["Slow"].GetDiagnosis())
}

func (h *harness) listAlerts(in *diagnosisv1.ListAlertsRequest) []*diagnosisv1.Alert {
	out, err := h.server.ListAlerts(h.t.Context(), in)
	require.NoError(h.t, err)

	return out.GetAlerts()
}

func TestAlertsAreFiltered(t *testing.T) {
	h := newAlertHarness(t)

	ended := firing("SlowCart", "cart", 5)
	ended.Status = "resolved"
	ended.EndsAt = timestamppb.New(at(6).UTC())
	ended.Fingerprint = "abc"

	h.receive(ended, firing("SlowMail", "mail", 5.5), firing("Unknown", "billing", 6))
	h.diagnoser.Step(t.Context())

	for want, in := range map[string]*diagnosisv1.ListAlertsRequest{
		"[SlowMail SlowCart]": {Name: "slow"},
		"[SlowMail]":          {Service: "mail"},
		"[Unknown SlowMail]":  {State: diagnosisv1.AlertState_ALERT_STATE_FIRING},
		"[Unknown]":           {Labels: []string{"service=billing"}},
		"[SlowCart]":          {Fingerprint: "abc"},
		"[]":                  {AnalyzedAfter: timestamppb.New(h.now)},
	} {
		var names []string

		for _, a := range h.listAlerts(in) {
			names = append(names, a.GetName())
			require.Equal(t, in.GetFingerprint() != "", a.GetReport().GetView() != nil)
		}

		require.Equal(t, want, fmt.Sprint(names))
	}

	require.Empty(t, h.alertsByName()["Unknown"].GetReportId(), "an unknown entity gets no facts of other services")
	require.Nil(t, h.alertsByName()["Unknown"].GetDifference())
}

func TestAnalyzedAfterSeesEachNewAnalysis(t *testing.T) {
	h := newAlertHarness(t)

	for _, name := range []string{"First", "Second"} {
		in := &diagnosisv1.ListAlertsRequest{Name: name, AnalyzedAfter: timestamppb.New(h.now)}
		h.now = h.now.Add(time.Second)

		h.receive(firing(name, "cart", 2))
		require.Empty(t, h.listAlerts(in))

		h.diagnoser.Step(t.Context())
		require.Len(t, h.listAlerts(in), 1)

		h.diagnoser.Step(t.Context()) // begins a pause
	}
}

func TestAlertWithoutResolutionExpires(t *testing.T) {
	h := newAlertHarness(t)
	first, second := firing("Slow", "cart", 2), firing("Slow", "cart", 6)

	// A silence has withheld the resolution of the first firing.
	h.receive(first, second)
	h.diagnoser.Step(t.Context())

	got := h.listAlerts(nil)
	require.Equal(t, got[0].GetFingerprint(), got[1].GetFingerprint())
	require.True(t, got[1].GetExpired())
	require.Equal(t, second.GetStartsAt().AsTime(), got[1].GetEndTime().AsTime())

	for range 3 {
		h.now = h.now.Add(24 * time.Hour)
		h.diagnoser.Step(t.Context())
		require.Nil(t, h.listAlerts(nil)[0].GetEndTime(), "the alert is repeated every day")
		h.receive(second)
	}

	h.now = h.now.Add(27 * time.Hour)
	h.diagnoser.Step(t.Context())
	require.True(t, h.listAlerts(nil)[0].GetExpired())

	h.receive(second)
	require.False(t, h.listAlerts(nil)[0].GetExpired())
	require.Nil(t, h.listAlerts(nil)[0].GetEndTime())
}

func TestWebhookOfGrafanaIsAccepted(t *testing.T) {
	h := newAlertHarness(t)
	in := new(diagnosisv1.ReceiveAlertsRequest)

	require.NoError(t, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(fmt.Appendf(nil, `{
		"receiver": "triflow", "status": "firing", "orgId": 1, "version": "1", "groupKey": "abc", "state": "alerting",
		"alerts": [{
			"status": "firing", "labels": {"alertname": "Slow", "grafana_folder": "shop", "service": "cart"}, "annotations": {},
			"startsAt": %q, "endsAt": "0001-01-01T00:00:00Z", "fingerprint": "57c6d9296de2ad39", "values": {"B": 44.2}, "silenceURL": ""
		}]
	}`, at(6).UTC().In(time.FixedZone("", 7200)).Format(time.RFC3339)), in))

	_, err := h.server.ReceiveAlerts(t.Context(), in)
	require.NoError(t, err)
	h.diagnoser.Step(t.Context())

	got := h.listAlerts(&diagnosisv1.ListAlertsRequest{Fingerprint: "57c6d9296de2ad39"})
	require.Len(t, got, 1)
	require.Equal(t, "cart", got[0].GetServiceId())
	require.Nil(t, got[0].GetEndTime())

	// This is the SHA-256 of "abc" in FIPS 180-2.
	require.Equal(t, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", got[0].GetGroups()[0].GetKeyHash())
}

func TestInvalidAlertsAreRejected(t *testing.T) {
	h := newAlertHarness(t)

	markup := firing("Slow", "cart", 7)
	markup.Fingerprint = "a|b>"

	for _, in := range []*diagnosisv1.ReceiveAlertsRequest{{Version: "5"}, {Version: "4", Alerts: []*alertEntry{{}}}, {Version: "4", Alerts: []*alertEntry{markup}}} {
		_, err := h.server.ReceiveAlerts(t.Context(), in)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
	}
}
