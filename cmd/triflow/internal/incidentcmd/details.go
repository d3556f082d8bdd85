package incidentcmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// FormatIncident returns the view of an incident, followed by its details, timeline and messages.
func (f ViewFlags) FormatIncident(i *diagnosisv1.Incident) string {
	return cli.Join("\n",
		f.FormatView(i),
		cli.Section("Second opinion", secondOpinion(i.GetSecondOpinion())),
		cli.Section("Details", details(i)),
		cli.Section("Earlier incidents", earlierIncidents(i.GetHistory())),
		cli.Section("Timeline", timeline(i.GetTimeline())),
		cli.Section("Messages", f.messages(i)))
}

// FormatDiagnosis returns an on-demand diagnosis and the concurrent faults.
func (f ViewFlags) FormatDiagnosis(r *diagnosisv1.DiagnoseResponse) string {
	parts := []string{f.FormatIncident(r.GetDiagnosis())}
	for _, i := range r.GetConcurrent() {
		parts = append(parts, "Concurrent fault:\n"+f.FormatIncident(i))
	}
	return cli.Join("\n", parts...)
}

// details returns the state of an incident, what users have done to it, and its changes.
func details(i *diagnosisv1.Incident) (t cli.Table) {
	t.Field("ID:", i.GetId())
	t.Field("Start:", onset(i).Format(time.RFC3339))
	t.Field("Duration:", duration(i))
	t.Field("Acknowledged:", formatUserAction(i.GetAcknowledgement()))
	t.Field("Resolved:", formatUserAction(i.GetManualResolution()))
	if m := i.GetMute(); m != nil {
		t.Field("Muted:", fmt.Sprintf("until %s by %s: %s", incidentreport.FormatTime(m.GetEndTime()), m.GetActor(), m.GetReason()))
	}
	t.Field("Marked as:", formatDisposition(i.GetDisposition()))
	t.Field("Reopened:", i.GetReopenReason())
	if d := i.GetDowngrade(); d != nil {
		t.Field("Lowered:", "from "+incidentreport.EnumWord(d.GetOriginalSeverity())+", because an identical incident was a false alarm",
			"To reverse this, run: triflow incidents mark "+d.GetFalseAlarmId()+" --remove")
	}
	t.Field("Importance:", i.GetImportance(), i.GetImportanceReason())
	t.Field("Team:", i.GetTeam(), i.GetTeamReason())
	t.Field("Other teams:", strings.Join(i.GetOtherTeams(), ", "))
	t.Field("Environment:", i.GetEnvironment())
	t.Field("Services:", serviceLabels(i.GetServiceIds()))

	if f := i.GetFeedback(); f != nil {
		t.Field("Feedback:", append([]string{formatFeedback(f), f.GetComment()}, lessonsOf(f)...)...)
	}
	if causes := i.GetCauses(); len(causes) > 0 {
		t = append(t, causeDetails(causes[0])...)
	}
	t.Field("Less likely:", incidentreport.OtherCandidates(i, incidentview.Of(i))...)

	for _, c := range i.GetChanges() {
		subject := fmt.Sprintf("%s %s (%s)", incidentreport.FormatTime(c.GetTime()), cli.ServiceLabel(c.GetServiceId()), incidentreport.EnumWord(c.GetKind()))
		t.Field("Change:", cli.Join(": ", subject, changeDetails(c)))
		t.Field("", editLines(c)...)
	}
	t.Field("History:", i.GetHistory().GetSummary())
	t.Field("Warnings:", i.GetWarnings()...)
	return t
}

// causeDetails returns the values by which playbooks and corrections refer to a cause, and an example trace.
func causeDetails(c *diagnosisv1.Cause) (t cli.Table) {
	t.Field("Diagnosed:", causeName(c.GetServiceId(), c.GetFaultType()))
	if o := c.GetObject(); o != nil {
		t.Field("Object:", o.GetKind()+" "+cli.Join("/", o.GetNamespace(), o.GetName()))
	}
	t.Field("Field:", c.GetField())
	t.Field("Candidates:", incidentreport.Candidates(c)...)
	t.Field("Instances:", strings.Join(c.GetInstances(), ", "))
	t.Field("Version:", c.GetVersion())
	t.Field("Node:", c.GetNode())
	t.Field("Cluster:", c.GetCluster())

	var trace string
	for _, e := range c.GetEvidence() {
		trace = cmp.Or(trace, e.GetTrace().GetTraceId())
	}

	t.Field("Example trace:", trace)
	return t
}

// editLines returns the other objects of an implicated edit, and the changed lines of its files.
func editLines(c *diagnosisv1.Change) (lines []string) {
	if !c.GetImplicated() {
		return nil
	}

	var others []string
	for _, e := range c.GetOtherEdits() {
		others = append(others, incidentreport.Object(e.GetObject()).String())
	}
	if len(others) > 0 {
		lines = append(lines, "Also changed: "+strings.Join(others, ", "))
	}

	for _, f := range c.GetFields() {
		if f.GetLine() == 0 {
			continue
		}

		lines = append(lines, incidentreport.FieldName(f)+":")
		for line := range strings.Lines(f.GetBefore()) {
			lines = append(lines, "- "+strings.TrimRight(line, "\r\n"))
		}

		for line := range strings.Lines(f.GetAfter()) {
			lines = append(lines, "+ "+strings.TrimRight(line, "\r\n"))
		}
	}
	return lines
}

func serviceLabels(ids []string) (text string) {
	for _, id := range ids {
		text = cli.Join(", ", text, cli.ServiceLabel(id))
	}
	return text
}

func timeline(events []*diagnosisv1.TimelineEvent) (t cli.Table) {
	for _, e := range events {
		t.Row(incidentreport.FormatTime(e.GetTime()), e.GetDescription())
	}
	return t
}

func (f ViewFlags) messages(i *diagnosisv1.Incident) (t cli.Table) {
	for _, m := range incidentreport.Messages(i) {
		t.Row(incidentreport.FormatTime(m.SendTime()), m.Label()+", "+incidentreport.EnumWord(m.GetSeverity()))

		if f.All {
			t.Field("", strings.Split(m.GetText(), "\n")...)
		}
	}
	return t
}
