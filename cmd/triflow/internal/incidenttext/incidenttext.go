// Package incidenttext formats incidents, diagnoses and changes for a terminal. Times are in UTC.
// Control characters in telemetry are replaced with spaces.
package incidenttext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// List returns a table with one row per incident.
func List(incidents []*diagnosisv1.Incident) string {
	if len(incidents) == 0 {
		return "No incidents.\n"
	}
	t := table{{"ID", "START", "DURATION", "SEVERITY", "VERDICT", "CONFIDENCE", "TITLE"}}
	for _, i := range incidents {
		confidence, title := "-", i.GetTitle()
		if causes := i.GetCauses(); len(causes) > 0 {
			confidence = confidenceOf(causes[0])
		}
		if f := i.GetFeedback(); f != nil {
			title += "; " + Feedback(f)
		}
		t.row(i.GetId(), timestamp(i.GetStartTime()), duration(i), enumWord(i.GetSeverity()), enumWord(i.GetVerdict()), confidence, title)
	}
	return t.format("")
}

// Changes returns a table with one row per change.
func Changes(changes []*diagnosisv1.Change) string {
	if len(changes) == 0 {
		return "No changes.\n"
	}
	t := table{{"TIME", "SERVICE", "KIND", "DETAILS"}}
	for _, c := range changes {
		t.row(timestamp(c.GetTime()), cmp.Or(c.GetServiceId(), c.GetService()), enumWord(c.GetKind()), changeDetails(c))
	}
	return t.format("")
}

// Feedback returns a phrase such as "corrected to cart (cpu)".
func Feedback(f *diagnosisv1.Feedback) string {
	action := "corrected to "
	if f.GetConfirmed() {
		action = "confirmed as "
	}
	return SingleLine(action + causeName(f.GetServiceId(), f.GetFaultType()))
}

// changeDetails returns the description of a change, followed by the details that it does not mention.
func changeDetails(c *diagnosisv1.Change) string {
	mentioned := func(s string) bool { return strings.Contains(c.GetDescription(), s) }
	var versions string
	if !mentioned(c.GetPreviousVersion()) || !mentioned(c.GetVersion()) {
		versions = join(" -> ", c.GetPreviousVersion(), c.GetVersion())
	}
	details := slices.DeleteFunc([]string{versions, c.GetInstance(), c.GetReason()}, mentioned)
	return join("; ", c.GetDescription(), join("; ", details...))
}

func causeName(serviceID, faultType string) string {
	if faultType == "" || faultType == "unknown" {
		return serviceID
	}
	return serviceID + " (" + faultType + ")"
}

func confidenceOf(c *diagnosisv1.Cause) string {
	text := fmt.Sprintf("%.0f%%", 100*c.GetConfidence())
	if text == "0%" {
		text = "<1%"
	}
	if c.GetTied() {
		text += " (tied)"
	}
	return text
}

func duration(i *diagnosisv1.Incident) string {
	if i.GetEndTime() == nil {
		return "ongoing"
	}
	return i.GetEndTime().AsTime().Sub(i.GetStartTime().AsTime()).Round(time.Second).String()
}

func timestamp(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }

// enumWord returns the last word of an enum value in lower case, or "" if it is unspecified.
func enumWord(value fmt.Stringer) string {
	name := strings.TrimSuffix(value.String(), "UNSPECIFIED")
	return strings.ToLower(name[strings.LastIndex(name, "_")+1:])
}

// join joins the parts that are not empty.
func join(separator string, parts ...string) string {
	var kept []string
	for _, p := range parts {
		if p != "" {
			kept = append(kept, p)
		}
	}
	return strings.Join(kept, separator)
}

// SingleLine replaces each run of control characters with a space.
func SingleLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, unicode.IsControl), " ")
}

// table holds rows of cells.
type table [][]string

func (t *table) row(cells ...string) { *t = append(*t, cells) }

// field adds a row for each value that is not empty, with the label in the first row.
func (t *table) field(label string, values ...string) {
	for _, v := range values {
		if v != "" {
			t.row(label, v)
			label = ""
		}
	}
}

func (t *table) format(indent string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range *t {
		cells := make([]string, len(row))
		for n, cell := range row {
			cells[n] = SingleLine(cell)
		}
		fmt.Fprintln(w, indent+strings.Join(cells, "\t"))
	}
	_ = w.Flush() // writes to a strings.Builder cannot fail
	return b.String()
}
