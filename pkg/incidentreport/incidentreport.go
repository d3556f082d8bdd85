// Package incidentreport formats an incident or a diagnosis as GitHub Flavored Markdown, for tickets,
// postmortems and AI agents.
package incidentreport

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/opinion"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// InconclusivePrefix precedes the title of an inconclusive incident that an older version has stored.
const InconclusivePrefix = "Possible cause: "

// NoBaselineTitle is the title of the diagnosis of a time range in which nothing can be compared with a baseline.
const NoBaselineTitle = "Too little telemetry in or before this time range"

// FrequentErrorShare is the share of the errors of an incident from which a group of them matters.
const FrequentErrorShare = 0.1

//go:embed report.md.tmpl
var source string

var report = template.Must(template.New("report").Funcs(template.FuncMap{
	"text": escape, "word": EnumWord, "time": FormatTime, "service": entity.ServiceName, "withoutEvidence": withoutEvidence,
	"disposition": DispositionPhrase, "nextSteps": NextSteps, "nextStepsTitle": NextStepsTitle, "otherErrors": OtherErrors, "messages": Messages,
	"periods": DescribePeriods, "firstFacts": FirstFacts, "code": codeSpan, "conclusion": opinion.Conclusion,
	"contains": strings.Contains, "join": strings.Join, "trimSuffix": strings.TrimSuffix,
	"verdict": Verdict, "tieNote": TieNote, "witnesses": Witnesses, "candidates": Candidates,
	"duration": func(from, to *timestamppb.Timestamp) time.Duration {
		return to.AsTime().Sub(from.AsTime()).Round(time.Second)
	},
}).Parse(source))

var (
	// invisible matches line breaks, control characters and format characters.
	invisible = regexp.MustCompile(`[\p{C}\p{Z}]+`)
	// markup matches the characters of inline Markdown and HTML. An underscore within a word is text.
	markup = regexp.MustCompile("[\\\\`*\\[\\]<|~&]|\\b_|_\\b")
)

// Markdown returns the report of i. Times are in UTC. Text from telemetry cannot add lines, images or
// HTML to it, or hide the target of a link.
func Markdown(i *diagnosisv1.Incident) string {
	var b strings.Builder
	if err := report.Execute(&b, i); err != nil {
		fmt.Fprintf(&b, "\nThe report is incomplete: %v\n", err)
	}
	return strings.TrimSpace(b.String()) + "\n"
}

// PlansHeading starts the result of Plans. Text from telemetry cannot contain it.
const PlansHeading = "\n## Remediation plans\n\n"

// Plans returns the section of a report that lists the plans of its incident, or "" if there is nothing to say.
func Plans(list *remediationv1.ListRemediationsResponse) string {
	var b strings.Builder
	for _, p := range list.GetRemediations() {
		state := strings.ReplaceAll(EnumWord(p.GetState()), "_", " ")
		if p.GetState() == remediationv1.RemediationState_REMEDIATION_STATE_PLANNED && p.GetMode() == remediationv1.Mode_MODE_APPROVAL {
			state = "awaiting approval"
		}

		fmt.Fprintf(&b, "- %s: %s (%s)\n", FormatTime(p.GetCreateTime()), escape(p.GetTitle()), state)
	}

	if reason := list.GetNoPlanReason(); reason != "" {
		fmt.Fprintf(&b, "- No current plan: %s\n", escape(reason))
	}

	if b.Len() == 0 {
		return ""
	}
	return PlansHeading + b.String()
}

// withoutEvidence removes the statements of evidence from text.
func withoutEvidence(evidence []*diagnosisv1.Evidence, text string) string {
	for _, e := range evidence {
		text = strings.ReplaceAll(text, e.GetStatement(), "")
	}
	return strings.TrimSpace(text)
}

// escape returns s as one line of literal text.
func escape(s string) string {
	return markup.ReplaceAllString(strings.TrimSpace(invisible.ReplaceAllString(s, " ")), `\$0`)
}

// codeSpan returns s as one line of code, in which not even an address becomes a link.
func codeSpan(s string) string {
	return "`" + strings.ReplaceAll(invisible.ReplaceAllString(s, " "), "`", "'") + "`"
}

// DispositionPhrase returns "a false alarm" or "a duplicate of ID", or "" if d is nil.
func DispositionPhrase(d *diagnosisv1.Disposition) string {
	switch d.GetKind() {
	case diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM:
		return "a false alarm"
	case diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE:
		return "a duplicate of " + d.GetDuplicateOf()
	default:
		return ""
	}
}

// Verdict returns the verdict of i as a word, with a note if its first cause is tied with another.
func Verdict(i *diagnosisv1.Incident) string {
	if len(i.GetCauses()) == 0 {
		return EnumWord(i.GetVerdict())
	}
	return EnumWord(i.GetVerdict()) + TieNote(i.GetCauses()[0])
}

// TieNote returns " (tied)" if the evidence does not distinguish c from another cause, and otherwise "".
func TieNote(c *diagnosisv1.Cause) string {
	if c.GetTied() {
		return " (tied)"
	}
	return ""
}

// Witnesses returns the statements of the witnesses of c.
func Witnesses(c *diagnosisv1.Cause) (statements []string) {
	for _, w := range c.GetWitnesses() {
		statements = append(statements, w.GetStatement())
	}
	return statements
}

// OtherErrors returns the patterns of the frequent errors of i to which its typical error does not belong.
func OtherErrors(i *diagnosisv1.Incident) (patterns []string) {
	for _, group := range i.GetImpact().GetErrors() {
		if !group.GetTypical() && group.GetShare() >= FrequentErrorShare {
			patterns = append(patterns, group.GetPattern())
		}
	}
	return patterns
}

// RecoveryPrefix precedes the title of a plan in the timeline event about its verified recovery.
const RecoveryPrefix = "Recovery verified: "

// NextStepsTitle returns the heading of the next steps. After a verified recovery, they must not ask for the fix again.
func NextStepsTitle(i *diagnosisv1.Incident) string {
	isRecovery := func(e *diagnosisv1.TimelineEvent) bool {
		return e.GetKind() == diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_REMEDIATION && strings.HasPrefix(e.GetDescription(), RecoveryPrefix)
	}

	if i.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED && slices.ContainsFunc(i.GetTimeline(), isRecovery) {
		return "If it returns"
	}

	return "Next steps"
}

// NextSteps returns the checks and mitigations for the cause that a user stated, or else for the first cause.
func NextSteps(i *diagnosisv1.Incident) (steps []string) {
	isCorrected := i.GetFeedback() != nil && !i.GetFeedback().GetConfirmed()
	if !isCorrected && len(i.GetCauses()) > 0 {
		return i.GetCauses()[0].GetNextSteps()
	}

	for _, step := range i.GetFeedback().GetSteps() {
		steps = append(steps, step.GetText())
	}
	return steps
}

// FormatTime formats t in UTC and RFC 3339 format.
func FormatTime(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }

// EnumWord returns the name of an enum value in lower case, without the prefix of its type. It returns
// "" for the zero value, whose name must be that prefix followed by UNSPECIFIED.
func EnumWord(value protoreflect.Enum) string {
	if value.Number() == 0 {
		return ""
	}

	zero := value.Descriptor().Values().ByNumber(0)
	prefix := strings.TrimSuffix(string(zero.Name()), "UNSPECIFIED")
	return strings.ToLower(strings.TrimPrefix(fmt.Sprint(value), prefix))
}

// OutrankingOperation returns the operation that determines the severity because it is more important than the one
// with the worst harm, or nil.
func OutrankingOperation(in *diagnosisv1.Incident) *diagnosisv1.HarmedOperation {
	all := in.GetHarmedOperations()

	for _, op := range all {
		isWorst := op.GetServiceId() == in.GetImpact().GetServiceId() && op.GetOperation() == in.GetImpact().GetOperation()
		if isWorst && op.GetImportance() != in.GetImportance() && all[0].GetSummary() != "" {
			return all[0]
		}
	}
	return nil
}
