package grade

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	info     = diagnosisv1.Severity_SEVERITY_INFO
	warning  = diagnosisv1.Severity_SEVERITY_WARNING
	critical = diagnosisv1.Severity_SEVERITY_CRITICAL
)

// newRecord returns an incident with critical harm to the beacons of web, and the given harm to its checkouts.
func newRecord(cause string, checkout diagnosisv1.Severity) *diagnosisv1.IncidentRecord {
	return &diagnosisv1.IncidentRecord{
		Incident: &diagnosisv1.Incident{Severity: critical, Causes: []*diagnosisv1.Cause{{ServiceId: cause}}},
		Operations: []*diagnosisv1.HarmedOperation{
			{ServiceId: "web", Operation: "POST /beacon", Severity: critical},
			{ServiceId: "web", Operation: "POST /checkout", Severity: checkout},
		},
	}
}

func TestSeverityFollowsEachOperation(t *testing.T) {
	beacon := &diagnosisv1.Rule{Route: "/beacon", Importance: rules.Low}
	checkout := &diagnosisv1.Rule{Route: "/checkout", Importance: rules.Critical}

	for name, test := range map[string]struct {
		list           rules.List
		checkout, want diagnosisv1.Severity
		reason         string
	}{
		"no rules":                       {checkout: warning, want: critical, reason: "^$"},
		"minor harm to a critical route": {list: rules.List{beacon, checkout}, checkout: info, want: info, reason: "info instead of critical"},
		"route without a rule":           {list: rules.List{beacon}, checkout: warning, want: warning, reason: "^Rule 1"},
		"critical route":                 {list: rules.List{beacon, checkout}, checkout: warning, want: critical, reason: "^Rule 2.*critical instead of warning"},
		"medium":                         {list: rules.List{{Service: "*", Importance: rules.Medium}}, checkout: info, want: warning, reason: "warning instead of critical"},
		"low backend":                    {list: rules.List{{Service: "orders", Importance: rules.Low}}, checkout: info, want: critical, reason: "but the impact on web"},
		"critical backend":               {list: rules.List{beacon, {Service: "orders", Importance: rules.Critical}}, checkout: warning, want: critical, reason: "gives orders"},
	} {
		got := Of(newRecord("orders", test.checkout), test.list)
		require.Equal(t, test.want, got.GetSeverity(), name)
		require.Regexp(t, test.reason, got.GetImportanceReason(), name)
	}
}

func TestPooledHarmKeepsItsSeverity(t *testing.T) {
	record := newRecord("orders", info)
	record.Operations[0].Severity = info

	require.Equal(t, critical, Of(record, nil).GetSeverity())
}

func TestTeamOfCausePrecedesThatOfOperation(t *testing.T) {
	list := rules.List{
		{Route: "/beacon", Importance: rules.Low, Team: "analytics"},
		{Route: "/checkout", Team: "payments"},
		{Service: "web", Team: "frontend"},
		{Service: "orders", Team: "backend"},
	}

	for cause, want := range map[string]string{"orders": "backend", "db": "payments", "web": "payments", "": "payments"} {
		require.Equal(t, want, Of(newRecord(cause, warning), list).GetTeam(), cause)
	}

	require.Empty(t, Of(newRecord("db", warning), list[:1]).GetTeam(), "analytics must not get the page about checkout")

	corrected := newRecord("db", warning)
	corrected.Incident.Feedback = &diagnosisv1.Feedback{ServiceId: "orders"}
	require.Equal(t, "backend", Of(corrected, list).GetTeam())
}

func TestPreviewReportsOldIncidentsAndUnusedRules(t *testing.T) {
	p := NewPreview(nil, rules.List{{Route: "/beacon", Importance: rules.Low}, {Service: "orders", Importance: rules.Low}}, report.Public)
	p.Add(newRecord("orders", info))
	p.Add(newRecord("orders", critical))
	p.Add(new(diagnosisv1.IncidentRecord))

	got := p.Result()
	require.Len(t, got.GetEffects(), 1)
	require.Equal(t, "Would not page: info instead of critical. Importance low instead of none.", got.GetEffects()[0].GetDescription())
	require.Len(t, got.GetWarnings(), 2)
	require.Contains(t, got.GetWarnings()[0], "1 of 3 incidents cannot be compared")
	require.Contains(t, got.GetWarnings()[1], "Rule 2 applies to no past incident")
}

func TestImpactBeginsWithTheOperationThatDeterminesTheSeverity(t *testing.T) {
	record := newRecord("web", warning)
	record.Incident.Impact = &diagnosisv1.Impact{ServiceId: "web", Operation: "POST /beacon", Summary: "Beacons fail."}
	record.Operations[1].Summary = "Checkouts fail."
	record.Grade = Of(record, rules.List{{Route: "/beacon", Importance: rules.Low}})

	require.Equal(t, "Checkouts fail. Beacons fail.", report.Public(record).GetImpact().GetSummary())
}

func TestCriticalBackendPagesUnlessARuleLowersItsCaller(t *testing.T) {
	record := newRecord("orders", warning)
	record.Resources = map[string]*diagnosisv1.IncidentRecord_Resource{"web": {Criticality: rules.Low}, "orders": {Criticality: rules.Critical}}

	require.Equal(t, critical, Of(record, nil).GetSeverity())
	require.Equal(t, info, Of(record, rules.List{{Service: "web", Importance: rules.Low}}).GetSeverity())
}
