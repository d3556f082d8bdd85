package incidentcmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// FormatIncident returns the summary of an incident, followed by its reasoning, timeline and messages.
func FormatIncident(i *diagnosisv1.Incident) string {
	var first *diagnosisv1.Cause
	if len(i.GetCauses()) > 0 {
		first = i.GetCauses()[0]
	}

	head := cli.Join("\n",
		cli.Section(i.GetTitle(), summary(i, first)),
		formatDifference(i.GetDifference(), maxIncidentFacts),
		cli.Section("Second opinion", secondOpinion(i.GetSecondOpinion())),
		cli.Section("Earlier incidents", earlierIncidents(i.GetHistory())))
	head = cli.Join("\n", head, cli.Section("Why-chain", whyChain(first, head)))

	return cli.Join("\n",
		head,
		cli.Section("Evidence", evidence(first, head)),
		cli.Section("Ranked causes", ranked(i.GetCauses())),
		cli.Section("Rejected alternatives", rejected(i.GetRejectedCauses())),
		cli.Section("Timeline", timeline(i.GetTimeline())),
		cli.Section("Messages", messages(i)))
}

// FormatDiagnosis returns the details of an on-demand diagnosis and of the concurrent faults.
func FormatDiagnosis(r *diagnosisv1.DiagnoseResponse) string {
	parts := []string{FormatIncident(r.GetDiagnosis())}
	for _, i := range r.GetConcurrent() {
		parts = append(parts, "Concurrent fault: "+FormatIncident(i))
	}
	return cli.Join("\n", parts...)
}

func summary(i *diagnosisv1.Incident, first *diagnosisv1.Cause) (t cli.Table) {
	t.Field("ID:", i.GetId())
	t.Field("Start:", incidentreport.FormatTime(i.GetStartTime()))
	t.Field("Duration:", duration(i))
	t.Field("Acknowledged:", formatUserAction(i.GetAcknowledgement()))
	t.Field("Resolved:", formatUserAction(i.GetManualResolution()))
	if m := i.GetMute(); m != nil {
		t.Field("Muted:", fmt.Sprintf("until %s by %s: %s", incidentreport.FormatTime(m.GetEndTime()), m.GetActor(), m.GetReason()))
	}
	t.Field("Marked as:", formatDisposition(i.GetDisposition()))
	t.Field("Reopened:", i.GetReopenReason())
	t.Field("Severity:", incidentreport.EnumWord(i.GetSeverity()))
	if d := i.GetDowngrade(); d != nil {
		t.Field("Lowered:", "from "+incidentreport.EnumWord(d.GetOriginalSeverity())+", because an identical incident was a false alarm",
			"To reverse this, run: triflow incidents mark "+d.GetFalseAlarmId()+" --remove")
	}
	t.Field("Importance:", i.GetImportance(), i.GetImportanceReason())
	t.Field("Team:", i.GetTeam(), i.GetTeamReason())
	t.Field("Environment:", i.GetEnvironment())
	t.Field("Affected:", serviceLabels(i.GetServiceIds(), ", "))
	t.Field("Impact:", i.GetImpact().GetSummary(), i.GetImpact().GetOtherOperations())
	if first == nil {
		t.Field("Cause:", "none identified")
	} else {
		t.Field("Cause:", causeName(first.GetServiceId(), first.GetFaultType()), first.GetExplanation())
		t.Field("Cohort:", first.GetCohort().GetStatement())
		t.Field("Verdict:", incidentreport.Verdict(i))
		t.Field("Witnesses:", incidentreport.Witnesses(first)...)
	}
	if f := i.GetFeedback(); f != nil {
		t.Field("Feedback:", append([]string{formatFeedback(f), f.GetComment()}, lessonsOf(f)...)...)
	}
	if o := first.GetObject(); o != nil {
		t.Field("Object:", o.GetKind()+" "+cli.Join("/", o.GetNamespace(), o.GetName()))
	}
	t.Field("Field:", first.GetField())
	t.Field("Candidates:", incidentreport.Candidates(first)...)
	t.Field("Instances:", strings.Join(first.GetInstances(), ", "))
	t.Field("Version:", first.GetVersion())
	t.Field("Node:", first.GetNode())
	t.Field("Cluster:", first.GetCluster())
	t.Field("Error:", first.GetErrorText())
	t.Field("Code:", first.GetFrame())
	t.Field("Other errors:", incidentreport.OtherErrors(i)...)
	if path := first.GetPropagationPath(); len(path) > 1 {
		t.Field("Propagation:", serviceLabels(path, " -> "))
	}

	for _, c := range i.GetChanges() {
		subject := fmt.Sprintf("%s %s (%s)", incidentreport.FormatTime(c.GetTime()), cli.ServiceLabel(c.GetServiceId()), incidentreport.EnumWord(c.GetKind()))
		t.Field("Change:", cli.Join(": ", subject, changeDetails(c)), c.GetAssessment())
		t.Field("", editLines(c)...)
	}
	t.Field(incidentreport.NextStepsTitle(i)+":", incidentreport.NextSteps(i)...)
	t.Field("History:", i.GetHistory().GetSummary())
	t.Field("Warnings:", i.GetWarnings()...)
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

func serviceLabels(ids []string, separator string) (text string) {
	for _, id := range ids {
		text = cli.Join(separator, text, cli.ServiceLabel(id))
	}
	return text
}

// whyChain omits the statements that the earlier text has.
func whyChain(c *diagnosisv1.Cause, earlier string) (t cli.Table) {
	for n, step := range c.GetWhyChain() {
		t.Field(fmt.Sprintf("%d.", n+1), step.GetQuestion(), step.GetAnswer())
		if s := step.GetEvidence().GetStatement(); !strings.Contains(step.GetAnswer(), s) && !strings.Contains(earlier, s) {
			t.Row("", s)
		}
	}
	return t
}

// evidence omits the statements and errors that the earlier text has. It ends with one example trace.
func evidence(c *diagnosisv1.Cause, earlier string) (t cli.Table) {
	var trace string

	for _, e := range c.GetEvidence() {
		trace = cmp.Or(trace, e.GetTrace().GetTraceId())

		if strings.Contains(earlier, e.GetStatement()) {
			continue
		}

		t.Row("-", e.GetStatement())

		if text := e.GetErrorText(); !strings.Contains(earlier+e.GetStatement(), text) {
			t.Row("", "Error: "+text)
		}
	}

	if trace != "" {
		t.Row("-", "Example trace: "+trace)
	}

	return t
}

func ranked(causes []*diagnosisv1.Cause) (t cli.Table) {
	for n, c := range causes {
		t.Row(fmt.Sprintf("%d.", n+1), causeName(c.GetServiceId(), c.GetFaultType())+incidentreport.TieNote(c))
	}
	return t
}

func rejected(causes []*diagnosisv1.RejectedCause) (t cli.Table) {
	for _, c := range causes {
		t.Row(causeName(c.GetServiceId(), c.GetFaultType()), c.GetReason())
	}
	return t
}

func timeline(events []*diagnosisv1.TimelineEvent) (t cli.Table) {
	for _, e := range events {
		t.Row(incidentreport.FormatTime(e.GetTime()), e.GetDescription())
	}
	return t
}

func messages(i *diagnosisv1.Incident) (t cli.Table) {
	for _, m := range incidentreport.Messages(i) {
		text := m.Label() + ", " + incidentreport.EnumWord(m.GetSeverity())
		if m.HasNewTitle {
			text += ": " + m.GetTitle()
		}

		t.Row(incidentreport.FormatTime(m.GetTime()), "after "+m.Delay.String(), text)
	}
	return t
}
