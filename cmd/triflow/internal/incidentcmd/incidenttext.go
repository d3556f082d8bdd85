package incidentcmd

import (
	"cmp"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// FormatIncidents returns a table with one row per incident.
func FormatIncidents(incidents []*diagnosisv1.Incident) string {
	if len(incidents) == 0 {
		return "No incidents.\n"
	}

	t := cli.Table{{"ID", "START", "DURATION", "STATE", "SEVERITY", "IMPACT", "CAUSE"}}
	for _, i := range incidents {
		cause := incidentreport.DescribeCause(incidentview.Of(i))
		t.Row(i.GetId(), onset(i).Format(time.RFC3339), duration(i), state(i), incidentreport.EnumWord(i.GetSeverity()), impactOf(i), cause)
	}
	return t.Format("")
}

// impactOf returns the title of the view of i, preceded by its environment.
func impactOf(i *diagnosisv1.Incident) string {
	title := incidentview.Of(i).GetImpact().GetTitle()
	if environment := i.GetEnvironment(); environment != "" {
		return "[" + environment + "] " + title
	}
	return title
}

// formatChanges returns a table with one row per change.
func formatChanges(changes []*diagnosisv1.Change) string {
	if len(changes) == 0 {
		return "No changes.\n"
	}

	t := cli.Table{{"TIME", "SERVICE", "KIND", "DETAILS"}}
	for _, c := range changes {
		service := cmp.Or(c.GetServiceId(), c.GetService())
		t.Row(incidentreport.FormatTime(c.GetTime()), cli.ServiceLabel(service), incidentreport.EnumWord(c.GetKind()), changeDetails(c))
	}
	return t.Format("")
}

// formatMutes returns a table with one row per mute.
func formatMutes(mutes ...*diagnosisv1.Mute) string {
	if len(mutes) == 0 {
		return "No active mutes.\n"
	}

	t := cli.Table{{"ID", "SERVICE", "NAMESPACE", "ENVIRONMENT", "UNTIL", "BY", "REASON"}}
	for _, m := range mutes {
		service := cmp.Or(m.GetService(), "*")
		namespace := cmp.Or(m.GetNamespace(), "*")
		environment := cmp.Or(m.GetEnvironment(), "*")
		t.Row(m.GetId(), service, namespace, environment, incidentreport.FormatTime(m.GetEndTime()), m.GetActor(), m.GetReason())
	}
	return t.Format("")
}

// formatFeedback returns a phrase such as "corrected to cart (cpu) by ann".
func formatFeedback(f *diagnosisv1.Feedback) string {
	action := "corrected to "
	if f.GetConfirmed() {
		action = "confirmed as "
	}

	text := cli.Join(" by ", action+causeName(f.GetServiceId(), f.GetFaultType()), f.GetActor())
	if f.GetWithoutTelemetry() {
		text += "; " + f.GetService() + " sent no telemetry"
	}
	return cli.SingleLine(text)
}

// changeDetails returns the description of a change, followed by the details that it does not mention.
func changeDetails(c *diagnosisv1.Change) string {
	mentioned := func(s string) bool { return strings.Contains(c.GetDescription(), s) }
	var versions string
	if !mentioned(c.GetPreviousVersion()) || !mentioned(c.GetVersion()) {
		versions = cli.Join(" -> ", c.GetPreviousVersion(), c.GetVersion())
	}

	var details []string
	for _, detail := range []string{versions, c.GetInstance(), c.GetReason(), c.GetUrl(), c.GetCompareUrl()} {
		if !mentioned(detail) {
			details = append(details, detail)
		}
	}
	if c.GetManager() != "" {
		details = append(details, "by "+c.GetManager())
	}
	if c.GetActor() != "" {
		details = append(details, "reported by "+c.GetActor())
	}
	return cli.Join("; ", c.GetDescription(), cli.Join("; ", details...))
}

func causeName(serviceID, faultType string) string {
	if faultType == "" || faultType == "unknown" {
		return cli.ServiceLabel(serviceID)
	}
	return cli.ServiceLabel(serviceID) + " (" + faultType + ")"
}

func state(i *diagnosisv1.Incident) string {
	text := incidentreport.EnumWord(i.GetState())
	if i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN && i.GetAcknowledgement() != nil {
		text = "acknowledged"
	}
	if text != "" && !i.GetLive() {
		text += " (historical)"
	}
	if i.GetMute() != nil {
		text += " (muted)"
	}
	if d := i.GetDisposition(); d != nil {
		text += " (" + strings.ReplaceAll(incidentreport.EnumWord(d.GetKind()), "_", " ") + ")"
	}
	if i.GetDowngrade() != nil {
		text += " (lowered)"
	}
	return text
}

// formatUserAction returns a phrase such as "by ada at 2026-01-02T10:00:00Z", or "" if a is nil.
func formatUserAction(a *diagnosisv1.UserAction) string {
	if a == nil {
		return ""
	}
	return cli.SingleLine(cli.Join(": ", "by "+a.GetActor()+" at "+incidentreport.FormatTime(a.GetTime()), a.GetComment()))
}

func onset(i *diagnosisv1.Incident) time.Time { return incidentreport.Onset(i, incidentview.Of(i)) }

func duration(i *diagnosisv1.Incident) string {
	if i.GetEndTime() == nil {
		return "ongoing"
	}
	return shortDuration(i.GetEndTime().AsTime().Sub(onset(i)))
}

// shortDuration returns a text such as "35s", "1m" or "1m10s".
func shortDuration(d time.Duration) string {
	text := max(0, d).Round(time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return text
}
