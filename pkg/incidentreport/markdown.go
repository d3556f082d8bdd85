package incidentreport

import (
	"cmp"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/opinion"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

//go:embed report.md.tmpl
var source string

var reportTemplate = template.Must(template.New("report").Funcs(template.FuncMap{
	"text": escape, "code": codeSpan, "verbatim": verbatimSpan, "word": EnumWord, "time": FormatTime, "join": strings.Join, "trimSuffix": strings.TrimSuffix,
	"disposition": DispositionPhrase, "messages": Messages, "periods": DescribePeriods, "conclusion": opinion.Conclusion,
	"candidateLabel": CandidateLabel, "candidateTitle": CandidateTitle, "candidates": Candidates, "otherCandidates": OtherCandidates,
	"path": DescribePath, "stepLabel": StepLabel, "row": RowOf, "describeRow": DescribeRow, "values": describeValues,
	"clock": func(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.TimeOnly) },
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

// report is the data of the template.
type report struct {
	*diagnosisv1.Incident
	View   *diagnosisv1.IncidentView
	Start  *timestamppb.Timestamp
	Groups []*diagnosisv1.FactGroup
	// OmittedFacts counts the facts that Groups lacks because of a limit.
	OmittedFacts int32
	// HasSentences selects the sentences of facts instead of their rows.
	HasSentences bool
}

func newReport(i *diagnosisv1.Incident) report {
	view := incidentview.Of(i)

	return report{
		Incident: cmp.Or(i, new(diagnosisv1.Incident)), View: view, Start: timestamppb.New(Onset(i, view)),
		Groups: view.GetGroups(), OmittedFacts: view.GetOmittedFacts(),
	}
}

// Markdown returns the report of i in GitHub Flavored Markdown. Times are in UTC. Text from telemetry cannot add lines,
// images or HTML to it, or hide the target of a link.
func Markdown(i *diagnosisv1.Incident) string { return newReport(i).render() }

// AgentMarkdown is like Markdown, for a language model. Its facts are sentences, which have more details than rows, and
// it includes the notable facts that the view has merged into others.
func AgentMarkdown(i *diagnosisv1.Incident) string {
	r := newReport(i)
	r.HasSentences = true

	isListed := map[string]bool{}

	for _, group := range r.Groups {
		for _, f := range group.GetFacts() {
			isListed[f.GetText()] = true
		}
	}

	further := &diagnosisv1.FactGroup{Label: "Further notable facts"}
	r.OmittedFacts = i.GetDifference().GetOmittedFacts()

	for _, f := range i.GetDifference().GetFacts() {
		switch {
		case isListed[f.GetText()]:
		case f.GetNotable():
			further.Facts = append(further.Facts, f)
		default:
			r.OmittedFacts++
		}
	}

	if len(further.GetFacts()) > 0 {
		r.Groups = append(slices.Clip(r.Groups), further)
	}

	return r.render()
}

func (r report) render() string {
	var b strings.Builder
	if err := reportTemplate.Execute(&b, r); err != nil {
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

// escape returns s as one line of literal text.
func escape(s string) string {
	return markup.ReplaceAllString(strings.TrimSpace(invisible.ReplaceAllString(s, " ")), `\$0`)
}

// codeSpan returns s as one line of code, in which not even an address becomes a link.
func codeSpan(s string) string {
	return "`" + strings.ReplaceAll(invisible.ReplaceAllString(s, " "), "`", "'") + "`"
}

// verbatimSpan returns a code span that keeps all characters of a line, which must be printable.
func verbatimSpan(s string) string {
	fence := "`"
	for strings.Contains(s, fence) {
		fence += "`"
	}

	if fence == "`" {
		return fence + s + fence
	}
	return fence + " " + s + " " + fence
}
