package anomaly

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const newTemplateKind = anomalyv1.AnomalyKind_ANOMALY_KIND_NEW_TEMPLATE

// fakeLogs holds templates by tenant. It fails for other tenants.
type fakeLogs map[string][]*logsv1.LogTemplate

func (f *fakeLogs) ListTemplates(ctx context.Context, _ *logsv1.ListTemplatesRequest, _ ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error) {
	if templates := (*f)[tenant.FromContext(ctx)]; templates != nil {
		return &logsv1.ListTemplatesResponse{Templates: templates}, nil
	}
	return nil, errors.New("unavailable")
}

func newTemplate(service string, window int) *anomalyv1.Anomaly {
	return &anomalyv1.Anomaly{
		Kind: newTemplateKind, ServiceId: service, StartTime: timestamppb.New(windowEnd(window)),
		Series: &anomalyv1.Series{Name: "new", Labels: map[string]string{"template_id": "t1"}},
	}
}

func (h *harness) reportAnomalies(in *anomalyv1.ReportAnomaliesRequest) {
	_, err := h.ReportAnomalies(tenant.NewContext(h.t.Context(), h.tenant), in)
	require.NoError(h.t, err)
}

func TestReportedAnomaliesAreReplacedPerTenant(t *testing.T) {
	h := newHarness(t, nil)
	all := []*anomalyv1.Anomaly{newTemplate("cart", 1), newTemplate("cart", 2), newTemplate("cart", 3), newTemplate("pay", 4)}
	all[2].Kind = anomalyv1.AnomalyKind_ANOMALY_KIND_VANISHED_TEMPLATE
	for _, h.tenant = range []string{"a", "b"} {
		h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Anomalies: all})
	}
	h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Anomalies: all[:1], Replaced: []*anomalyv1.AnomalySelector{{Kind: newTemplateKind, ServiceId: "cart"}}})
	require.Equal(t, []string{"cart new 1-", "cart new 3-", "pay new 4-"}, h.anomalies())
	h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Replaced: []*anomalyv1.AnomalySelector{{Kind: newTemplateKind}}})
	require.Equal(t, []string{"cart new 3-"}, h.anomalies())
	h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Replaced: []*anomalyv1.AnomalySelector{{Kind: all[2].GetKind()}}})
	require.Empty(t, h.anomalies())
	h.tenant = "a"
	require.Len(t, h.anomalies(), len(all))
}

func TestTemplateTextIsNotStored(t *testing.T) {
	h := newHarness(t, nil)
	h.templates = fakeLogs{h.tenant: {{Id: "t0", MergedIds: []string{"t1"}, Template: "lost <*>", Example: "lost 3"}}}
	h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Anomalies: []*anomalyv1.Anomaly{newTemplate("cart", 1)}})
	a := h.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies()[0]
	require.Equal(t, `cart logged "lost <*>" for the first time.`, a.GetDescription())
	require.Equal(t, &anomalyv1.LogTemplate{Id: "t0", Text: "lost <*>", Example: "lost 3"}, a.GetLogTemplate())

	h.templates = nil
	got, err := h.GetAnomaly(tenant.NewContext(t.Context(), h.tenant), &anomalyv1.GetAnomalyRequest{Id: a.GetId()})
	require.NoError(t, err)
	require.Equal(t, "cart logged template t1 (text unavailable) for the first time.", got.GetAnomaly().GetDescription())
	require.Nil(t, got.GetAnomaly().GetLogTemplate())
}

func TestTemplateTextIsMasked(t *testing.T) {
	h := newHarness(t, nil)
	padding := strings.Repeat(".", 470) // puts the end of the password beyond the limit
	h.templates = fakeLogs{h.tenant: {{
		Id: "t1", Template: "dial redis://:hunter2@cache <*>", Example: padding + " redis://:" + strings.Repeat("hunter2", 5) + "@cache",
	}}}
	h.reportAnomalies(&anomalyv1.ReportAnomaliesRequest{Anomalies: []*anomalyv1.Anomaly{newTemplate("cart", 1)}})

	listed := h.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies()[0]
	got, err := h.GetAnomaly(tenant.NewContext(t.Context(), h.tenant), &anomalyv1.GetAnomalyRequest{Id: listed.GetId()})
	require.NoError(t, err)

	for _, a := range []*anomalyv1.Anomaly{listed, got.GetAnomaly()} {
		require.Equal(t, `cart logged "dial redis://:xxxxx@cache <*>" for the first time.`, a.GetDescription())
		require.Equal(t, "dial redis://:xxxxx@cache <*>", a.GetLogTemplate().GetText())
		require.Equal(t, padding+" redis://:xxxxx@cache", a.GetLogTemplate().GetExample())
	}
}

// logRecords returns records of the templates t1, t2 and so on.
func logRecords(window int, counts ...float64) (loads []load) {
	for i, n := range counts {
		loads = append(loads, load{window: window, service: "cart", severity: "info", template: fmt.Sprint("t", i+1), ok: n})
	}
	return loads
}

func TestOnlyUnmergedTemplatesVanishOrBurst(t *testing.T) {
	for _, history := range []int{60, 300} { // without and with points that are final
		h := newHarness(t, nil)
		h.replay(-history, 0, func(n int) []load { return logRecords(n, 20, 200, 20, 200) })
		h.live(1, 4, func(n int) []load { return logRecords(n, 20, 200, 20, 200) })
		_, err := h.series.AddIncrements(tenant.NewContext(t.Context(), h.tenant), &anomalyv1.AddIncrementsRequest{
			Source: "logs", Sequence: 1, Relabels: []*anomalyv1.Relabel{{Name: "triflow_log_records_total", Label: "template_id", From: "t2", To: "t1"}},
		})
		require.NoError(t, err)
		h.live(5, 20, func(n int) []load { return logRecords(n, 220, 0, 220, 0) })
		var got []string
		for _, a := range h.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies() {
			got = append(got, fmt.Sprint(a.GetSeries().GetLabels()["template_id"], " ", a.GetKind()))
		}
		require.ElementsMatch(t, []string{"t3 ANOMALY_KIND_BURSTING_TEMPLATE", "t4 ANOMALY_KIND_VANISHED_TEMPLATE"}, got)
		require.Empty(t, h.ledger().GetUnevaluatedLogPoints())
	}
}
