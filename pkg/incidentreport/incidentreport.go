// Package incidentreport formats an incident or a diagnosis as GitHub Flavored Markdown, for tickets,
// postmortems and AI agents.
package incidentreport

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// minConfidence is the probability from which an alternative cause is listed.
const minConfidence = 0.01

var (
	// invisible matches line breaks, control characters and format characters.
	invisible = regexp.MustCompile(`[\p{C}\p{Z}]+`)
	// markup matches the characters of inline Markdown and HTML. An underscore within a word is text.
	markup = regexp.MustCompile("[\\\\`*\\[\\]<|~&]|\\b_|_\\b")
)

// Markdown returns the report of i. Times are in UTC. Text from telemetry cannot add lines, images or
// HTML to it, or hide the target of a link.
func Markdown(i *diagnosisv1.Incident) string {
	var r report
	fmt.Fprintf(&r, "# %s\n\n", escape(i.GetTitle()))
	r.summary(i)
	var first *diagnosisv1.Cause
	var others []string
	for n, c := range i.GetCauses() {
		if n == 0 {
			first = c
		} else if c.GetConfidence() >= minConfidence {
			others = append(others, escape(c.GetTitle())+", "+confidence(c))
		}
	}
	if first != nil {
		r.cause(i, first)
	}
	r.list("Changes", changes(i, first))
	r.list("Timeline", timeline(i))
	r.list("Evidence", evidence(first))
	r.list("Other possible causes", others)
	r.list("Next steps", escapeAll(first.GetNextSteps()))
	r.list("Warnings", escapeAll(i.GetWarnings()))
	return r.String()
}

type report struct{ strings.Builder }

// field writes a list item, unless its value is empty.
func (r *report) field(name, value string) {
	if value != "" {
		fmt.Fprintf(r, "- **%s:** %s\n", name, escape(value))
	}
}

// list writes a section, unless it has no items. The items are Markdown.
func (r *report) list(title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(r, "\n## %s\n\n- %s\n", title, strings.Join(items, "\n- "))
	}
}

func (r *report) summary(i *diagnosisv1.Incident) {
	r.field("Incident", i.GetId())
	r.field("Start", formatTime(i.GetStartTime()))
	if end := i.GetEndTime(); end != nil {
		r.field("End", fmt.Sprintf("%s, after %v", formatTime(end), end.AsTime().Sub(i.GetStartTime().AsTime()).Round(time.Second)))
	} else {
		r.field("End", "ongoing")
	}
	r.field("Severity", EnumWord(i.GetSeverity()))
	r.field("Impact", i.GetImpact().GetSummary())
	r.field("Services", strings.Join(i.GetServices(), ", "))
	r.field("Namespace", i.GetNamespace())
	r.field("Cluster", i.GetCluster())
	r.field("Muted", i.GetMute().GetReason())
}

func (r *report) cause(i *diagnosisv1.Incident, c *diagnosisv1.Cause) {
	fmt.Fprintf(r, "\n## Diagnosis\n\n")
	if !strings.Contains(i.GetTitle(), c.GetTitle()) { // a user has corrected it
		r.field("Diagnosed cause", c.GetTitle())
	}
	r.field("Verdict", EnumWord(i.GetVerdict())+", "+confidence(c))
	r.field("Comment", i.GetFeedback().GetComment())
	r.field("Explanation", withoutEvidence(c.GetExplanation(), c))
	r.field("Version", c.GetVersion())
	r.field("Instances", strings.Join(c.GetInstances(), ", "))
	r.field("Node", c.GetNode())
	var path []string
	for _, id := range c.GetPropagationPath() {
		path = append(path, entity.ServiceName(id))
	}
	if len(path) > 1 {
		r.field("Propagation", strings.Join(path, " → "))
	}
	r.field("Error", c.GetErrorText())
}

// withoutEvidence removes the statements that the evidence of c has from text.
func withoutEvidence(text string, c *diagnosisv1.Cause) string {
	for _, e := range c.GetEvidence() {
		text = strings.ReplaceAll(text, e.GetStatement(), "")
	}
	return strings.TrimSpace(text)
}

func changes(i *diagnosisv1.Incident, first *diagnosisv1.Cause) (items []string) {
	for _, c := range i.GetChanges() {
		item := escape(fmt.Sprintf("%s, %s of %s: %s", formatTime(c.GetTime()), EnumWord(c.GetKind()), c.GetService(), describe(c)))
		if c.GetUrl() != "" {
			item += fmt.Sprintf(" ([commit](%s))", c.GetUrl()) // built from validated parts
		}
		items = append(items, strings.TrimSpace(item+". "+escape(withoutEvidence(c.GetAssessment(), first))))
	}
	return items
}

func describe(c *diagnosisv1.Change) string {
	return strings.TrimSuffix(cmp.Or(c.GetDescription(), c.GetVersion(), c.GetReason(), "no details"), ".")
}

func timeline(i *diagnosisv1.Incident) (items []string) {
	for _, e := range i.GetTimeline() {
		items = append(items, formatTime(e.GetTime())+": "+escape(e.GetDescription()))
	}
	return items
}

func evidence(c *diagnosisv1.Cause) (items []string) {
	for _, e := range c.GetEvidence() {
		item := escape(e.GetStatement())
		if text := e.GetErrorText(); text != "" && text != c.GetErrorText() {
			item += "\n  - Error: " + escape(text)
		}
		if id := e.GetTrace().GetTraceId(); id != "" {
			item += "\n  - Trace: `" + id + "`"
		}
		items = append(items, item)
	}
	return items
}

func confidence(c *diagnosisv1.Cause) string {
	text := fmt.Sprintf("confidence %.0f%%", 100*c.GetConfidence())
	if c.GetTied() {
		text += " (tied)"
	}
	return text
}

// escape returns s as one line of literal text.
func escape(s string) string {
	return markup.ReplaceAllString(strings.TrimSpace(invisible.ReplaceAllString(s, " ")), `\$0`)
}

func escapeAll(texts []string) (escaped []string) {
	for _, s := range texts {
		escaped = append(escaped, escape(s))
	}
	return escaped
}

func formatTime(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }

// EnumWord returns the last word of an enum value in lower case, or "" if it is unspecified.
func EnumWord(value fmt.Stringer) string {
	name := strings.TrimSuffix(value.String(), "UNSPECIFIED")
	return strings.ToLower(name[strings.LastIndex(name, "_")+1:])
}
