package incidenttext

import (
	"fmt"
	"strings"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Details returns the summary of an incident, followed by its reasoning and timeline.
func Details(i *diagnosisv1.Incident) string {
	var first *diagnosisv1.Cause
	if len(i.GetCauses()) > 0 {
		first = i.GetCauses()[0]
	}
	return join("\n",
		section(SingleLine(i.GetTitle()), summary(i, first)),
		section("Why-chain", whyChain(first)),
		section("Evidence", evidence(first)),
		section("Ranked causes", ranked(i.GetCauses())),
		section("Rejected alternatives", rejected(i.GetRejectedCauses())),
		section("Timeline", timeline(i.GetTimeline())))
}

// Diagnosis returns the details of an on-demand diagnosis and of the concurrent faults.
func Diagnosis(r *diagnosisv1.DiagnoseResponse) string {
	parts := []string{Details(r.GetDiagnosis())}
	for _, i := range r.GetConcurrent() {
		parts = append(parts, "Concurrent fault: "+Details(i))
	}
	return join("\n", parts...)
}

func section(title string, t table) string {
	if len(t) == 0 {
		return ""
	}
	return title + "\n" + t.format("  ")
}

func summary(i *diagnosisv1.Incident, first *diagnosisv1.Cause) (t table) {
	t.field("ID:", i.GetId())
	t.field("Start:", timestamp(i.GetStartTime()))
	t.field("Duration:", duration(i))
	t.field("Severity:", enumWord(i.GetSeverity()))
	t.field("Affected:", strings.Join(i.GetServiceIds(), ", "))
	t.field("Impact:", i.GetImpact().GetSummary())
	if first == nil {
		t.field("Cause:", "none identified")
	} else {
		t.field("Cause:", causeName(first.GetServiceId(), first.GetFaultType()), first.GetExplanation())
		t.field("Verdict:", enumWord(i.GetVerdict())+", confidence "+confidenceOf(first))
	}
	if f := i.GetFeedback(); f != nil {
		t.field("Feedback:", Feedback(f), f.GetComment())
	}
	t.field("Instances:", strings.Join(first.GetInstances(), ", "))
	t.field("Version:", first.GetVersion())
	t.field("Node:", first.GetNode())
	t.field("Error:", first.GetErrorText())
	if path := first.GetPropagationPath(); len(path) > 1 {
		t.field("Propagation:", strings.Join(path, " -> "))
	}
	for _, c := range i.GetChanges() {
		subject := fmt.Sprintf("%s %s (%s)", timestamp(c.GetTime()), c.GetServiceId(), enumWord(c.GetKind()))
		t.field("Change:", join(": ", subject, changeDetails(c)), c.GetAssessment())
	}
	t.field("Next steps:", first.GetNextSteps()...)
	t.field("Warnings:", i.GetWarnings()...)
	return t
}

func whyChain(c *diagnosisv1.Cause) (t table) {
	for n, step := range c.GetWhyChain() {
		t.field(fmt.Sprintf("%d.", n+1), step.GetQuestion(), step.GetAnswer())
		if s := step.GetEvidence().GetStatement(); !strings.Contains(step.GetAnswer(), s) {
			t.row("", s)
		}
	}
	return t
}

func evidence(c *diagnosisv1.Cause) (t table) {
	detail := func(label, value string) {
		if value != "" {
			t.row("", label+": "+value)
		}
	}
	for _, e := range c.GetEvidence() {
		t.row("-", e.GetStatement())
		detail("Error", e.GetErrorText())
		if template := e.GetLogTemplate().GetTemplate(); !strings.Contains(e.GetStatement(), template) {
			detail("Log template", template)
		}
		detail("Trace", e.GetTrace().GetTraceId())
	}
	return t
}

func ranked(causes []*diagnosisv1.Cause) (t table) {
	for n, c := range causes {
		t.row(fmt.Sprintf("%d.", n+1), causeName(c.GetServiceId(), c.GetFaultType()), confidenceOf(c))
	}
	return t
}

func rejected(causes []*diagnosisv1.RejectedCause) (t table) {
	for _, c := range causes {
		t.row(causeName(c.GetServiceId(), c.GetFaultType()), c.GetReason())
	}
	return t
}

func timeline(events []*diagnosisv1.TimelineEvent) (t table) {
	for _, e := range events {
		t.row(timestamp(e.GetTime()), e.GetDescription())
	}
	return t
}
