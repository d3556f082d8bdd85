package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

func TestListIncidentsFiltersBySeverityAndTeam(t *testing.T) {
	const (
		info     = diagnosisv1.Severity_SEVERITY_INFO
		warning  = diagnosisv1.Severity_SEVERITY_WARNING
		critical = diagnosisv1.Severity_SEVERITY_CRITICAL
	)

	h := newHarness(t, nil)

	var updates []lifecycle.Update
	for _, i := range []*diagnosisv1.Incident{
		{Id: "a", Severity: critical, Team: "payments"},
		{Id: "b", Severity: warning, Team: "payments"},
		{Id: "c", Severity: info, Team: "search"},
		{Id: "d", Severity: info},
		{Id: "e", Severity: info},
		{Id: "f", Severity: critical, Team: "search"},
	} {
		i.ServiceIds = []string{"cart"}
		updates = append(updates, lifecycle.Update{New: &diagnosisv1.IncidentRecord{Incident: i}})
	}
	require.NoError(t, h.store.Commit(tenant.Default, store.View{}, updates))

	for want, req := range map[string]*diagnosisv1.ListIncidentsRequest{
		"fa":  {Severity: []diagnosisv1.Severity{critical}},
		"fba": {Severity: []diagnosisv1.Severity{warning, critical}},
		"ba":  {Team: "payments"},
		"c":   {Team: "search", Severity: []diagnosisv1.Severity{info}},
		"":    {Team: "nobody"},
	} {
		req.PageSize = 1
		got := ""

		for first := true; first || req.PageToken != ""; first = false {
			page, err := h.server.ListIncidents(t.Context(), req)
			require.NoError(t, err)

			for _, i := range page.GetIncidents() {
				got += i.GetId()
			}

			req.PageToken = page.GetNextPageToken()
		}
		require.Equal(t, want, got)
	}

	_, err := h.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{Severity: []diagnosisv1.Severity{9}})
	require.ErrorContains(t, err, "severity: must be INFO, WARNING or CRITICAL, got 9")
}

func TestBasicViewOmitsDetails(t *testing.T) {
	h := newHarness(t, faults{"cart": minutes(28, 38)})
	h.send(0, 40)

	full := h.list().GetIncidents()[0]
	require.NotEmpty(t, full.GetCauses())

	page, err := h.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{View: diagnosisv1.ListView_LIST_VIEW_BASIC})
	require.NoError(t, err)

	basic := page.GetIncidents()[0]
	require.Equal(t, full.GetTitle(), basic.GetTitle())
	require.Equal(t, full.GetSeverity(), basic.GetSeverity())
	require.Empty(t, basic.GetCauses())
	require.Nil(t, basic.GetView())
}
