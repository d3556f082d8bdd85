package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestEveryBuiltInFaultTypeHasAKind(t *testing.T) {
	for _, f := range knowledge.Default().Faults {
		require.Equal(t, f.Kind, FaultType(CauseKind(f.Kind)))
		require.NotZero(t, CauseKind(f.Kind), f.Kind)
	}
	require.Equal(t, diagnosisv1.CauseKind_CAUSE_KIND_CUSTOM, CauseKind("slow"))
	require.Empty(t, FaultType(diagnosisv1.CauseKind_CAUSE_KIND_CUSTOM))
}

func TestConstantsHaveTheNamesOfAPIValues(t *testing.T) {
	for _, v := range []result.Verdict{result.Inconclusive, result.Likely, result.Confirmed} {
		require.NotZero(t, enumValue[int32](diagnosisv1.Verdict_value, "VERDICT_", v), v)
	}

	for _, k := range []evidence.ChangeKind{evidence.Deploy, evidence.Config, evidence.Flag, evidence.Restart, evidence.Scale, evidence.Event} {
		require.Equal(t, k, ChangeType(enumValue[diagnosisv1.ChangeKind](diagnosisv1.ChangeKind_value, "CHANGE_KIND_", k)))
	}
}

func TestChartShowsEmptyWindowsAndOmitsIncompleteOnes(t *testing.T) {
	s := &evidence.Snapshot{Complete: 20, Series: []evidence.Series{
		{Source: evidence.Logs, Signal: evidence.LogRecords, Times: []evidence.Time{15, 20, 25}, Values: []float64{7, 8, 1}},
		{Source: evidence.Spans, Signal: evidence.Items, Times: []evidence.Time{5, 10, 15, 20, 25}},
	}}
	var values []float64
	for _, p := range newConverter(s, evidence.Range{Start: 10, End: 25}).chart(&s.Series[0]).GetPoints() {
		values = append(values, p.GetValue())
	}
	require.Equal(t, []float64{0, 0, 7, 8}, values)
}

func TestTextOmitsSecrets(t *testing.T) {
	require.Equal(t, "app:xxxxx@tcp(db:3306)/s jdbc:oracle:thin:app/xxxxx@db", text("app:example@tcp(db:3306)/s jdbc:oracle:thin:app/example@db"))
	require.Equal(t, `Get "https://s3/a?v=xxxxx&X-Amz-Signature=xxxxx": EOF`, text(`Get "https://s3/a?v=2&X-Amz-Signature=example": EOF`))
	require.Equal(t, "Host=pg;Password=xxxxx; user=app password=xxxxx", text("Host=pg;Password=example; user=app password='an example'"))
	require.Equal(t, "dial postgres://app:xxxxx@pg/shop and redis://:xxxxx@cache", text("dial postgres://app:example@pg/shop and redis://:example@cache"))
	require.Equal(t, "GET http://cart:8080/users/a@b", text("GET http://cart:8080/users/a@b"))
}

func TestRedactRemovesAttributeValues(t *testing.T) {
	i := Diagnosis(&evidence.Snapshot{}, result.Diagnosis{
		Causes:  []result.Cause{{Entity: "cart", Cohort: &result.Cohort{Key: "customer.id", Value: "acme"}}},
		Changes: []result.Change{{Change: evidence.Change{Kind: evidence.Flag, Description: "plan began to evaluate to acme"}}},
	})
	require.Equal(t, "acme", FirstCause(i).GetCohort().GetValue())

	i.Alerts = []*diagnosisv1.IncidentAlert{{Error: "unknown customer acme"}}
	i.Messages = []*diagnosisv1.IncidentMessage{{Text: "Error: unknown customer acme", Errors: []string{"unknown customer acme"}}}
	FirstCause(i).Evidence = []*diagnosisv1.Evidence{{Statement: "queue{customer=acme} goes from 1 to 50.", Chart: &diagnosisv1.Chart{Title: "queue"}}}

	Redact(i)
	require.NotContains(t, i.String(), "acme")
}

func TestEditKeepsHarmlessURLParameters(t *testing.T) {
	const url = "http://api:8080/order?timeout=5s"

	edit := new(evidence.Edit)
	edit.Fields = []kube.FieldChange{{Path: "data.URL", Before: url}, {Path: "data.OTHER", Before: url + "&api_key=hunter2"}}

	fields := change(result.Change{Change: evidence.Change{Edit: edit}}).GetFields()
	require.Equal(t, url, fields[0].GetBefore())
	require.False(t, fields[0].GetRedacted())
	require.Equal(t, url+"&api_key="+kube.Mask, fields[1].GetBefore())
	require.True(t, fields[1].GetRedacted())
}

func TestAdoptedLevelIsNoRecovery(t *testing.T) {
	out := &diagnosisv1.Incident{Adopted: true}

	SetEnd(out, 10_000, false)
	require.Equal(t, "The symptoms continue, and their level is now the usual one", eventsOf(out, resolved)[0].GetDescription())

	SetEnd(out, 11_000, true)
	require.False(t, out.GetAdopted())
}

func TestRevisionKeepsTheMostSpecificError(t *testing.T) {
	const reason, frame = `column "total" does not exist`, "load (/app/orders.js:12)"

	withCause := func(c *diagnosisv1.Cause) *diagnosisv1.Incident {
		return &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{c}}
	}
	before := withCause(&diagnosisv1.Cause{ServiceId: "orders", ErrorText: reason, Frame: frame, PropagationPath: []string{"orders", "web"}})

	tests := map[string]struct {
		service, text       string
		wantText, wantFrame string
	}{
		"no text":         {service: "orders", wantText: reason, wantFrame: frame},
		"only a status":   {service: "orders", text: "HTTP 500", wantText: reason, wantFrame: frame},
		"on the path":     {service: "web", text: "HTTP 500", wantText: reason, wantFrame: frame},
		"another reason":  {service: "orders", text: "currency is missing", wantText: "currency is missing"},
		"another service": {service: "billing", text: "HTTP 500", wantText: "HTTP 500"},
	}

	for name, test := range tests {
		after := withCause(&diagnosisv1.Cause{ServiceId: test.service, ErrorText: test.text})
		KeepDetails(after, before)

		require.Equal(t, test.wantText, FirstCause(after).GetErrorText(), name)
		require.Equal(t, test.wantFrame, FirstCause(after).GetFrame(), name)
	}
}

func TestRedactRemovesTheStepsThatQuoteAnEdit(t *testing.T) {
	const revert, read = `Restore "mode: a".`, "Read the logs."

	i := &diagnosisv1.Incident{
		Changes: []*diagnosisv1.Change{{Object: &diagnosisv1.KubernetesObject{Kind: "ConfigMap", Name: "cart"}}},
		Causes: []*diagnosisv1.Cause{{
			NextSteps: []string{revert, read},
			Steps:     []*diagnosisv1.NextStep{{Text: revert, View: "signals"}, {Text: read, View: "logs"}},
		}},
	}
	Redact(i)

	require.NotContains(t, i.String(), "mode: a")
	require.Equal(t, []string{read}, FirstCause(i).GetNextSteps())
}

func TestRedactRemovesTheCheckThatNeedsTelemetry(t *testing.T) {
	const check, restart = "No traced request shows the fault. Send traces.", "Restart cart."

	i := &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{{
		MissingWitness: check,
		NextSteps:      []string{restart, check},
		Steps:          []*diagnosisv1.NextStep{{Text: restart}, {Text: check}},
	}}}
	Redact(i)

	require.NotContains(t, i.String(), "Send traces")
	require.Equal(t, []string{restart}, FirstCause(i).GetNextSteps())
}

func TestTitleOfLostTelemetryHasWholeNames(t *testing.T) {
	long := strings.Repeat("ledger-", 11)

	for want, services := range map[string][]string{
		"any service":               nil,
		"cart, mail and web":        {"cart", "mail", "web"},
		"cart and 2 other services": {"cart", long, "web"},
	} {
		i := &diagnosisv1.Incident{Services: services, Impact: &diagnosisv1.Impact{}}
		setTelemetryLost(i)

		require.Equal(t, "Triflow is blind: no telemetry from "+want, i.GetTitle())
	}
}

func TestAlertWithoutAServiceAddsNoService(t *testing.T) {
	record := &diagnosisv1.IncidentRecord{Incident: &diagnosisv1.Incident{ServiceIds: []string{"web"}}}
	SetOwnAlerts(record, []*diagnosisv1.IncidentAlert{{Severity: diagnosisv1.Severity_SEVERITY_WARNING}})

	require.Equal(t, []string{"web"}, record.GetIncident().GetServiceIds())
}
