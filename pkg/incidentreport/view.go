package incidentreport

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Onset returns the time at which the figures of a view of i begin.
func Onset(i *diagnosisv1.Incident, view *diagnosisv1.IncidentView) time.Time {
	return cmp.Or(view.GetPeriod().GetStartTime(), i.GetStartTime()).AsTime()
}

// SetFacts gives the diagnosis of a time range the facts of that range, and a view that has them.
func SetFacts(i *diagnosisv1.Incident, d *diagnosisv1.Difference) {
	i.Difference = d
	i.View = incidentview.Build(i)
}

// CandidateTitle returns the title of c, with the time of its change in UTC if it has one.
func CandidateTitle(c *diagnosisv1.Candidate) string {
	if c.GetChangeTime() == nil {
		return c.GetTitle()
	}

	verb := "changed"
	if c.GetFaultType() == "bad_deploy" {
		verb = "deployed"
	}

	return fmt.Sprintf("%s (%s at %s)", c.GetTitle(), verb, c.GetChangeTime().AsTime().Format(time.TimeOnly))
}

// OtherFaultLabel precedes each of IncidentView.other_faults.
const OtherFaultLabel = "Also"

// CandidateLabel returns the certainty of a view, or a label such as "Suspect A" if it has several candidates.
func CandidateLabel(view *diagnosisv1.IncidentView, index int) string {
	if len(view.GetCandidates()) > 1 {
		return "Suspect " + string(rune('A'+index))
	}

	return view.GetCertaintyLabel()
}

// DescribeCause returns the certainty and the candidates of a view on one line.
func DescribeCause(view *diagnosisv1.IncidentView) string {
	var titles []string
	for _, c := range view.GetCandidates() {
		titles = append(titles, c.GetTitle())
	}

	return phrase.Join(": ", view.GetCertaintyLabel(), strings.Join(titles, " / "))
}

// DescribePath joins the entities of a path with an arrow. It omits the clients, with which every path begins.
func DescribePath(path []*diagnosisv1.PathNode, arrow string) string {
	var names []string

	for _, node := range path {
		if node.GetOmitted() > 0 {
			names = append(names, fmt.Sprintf("(%d more)", node.GetOmitted()))
		}
		if node.GetEntityId() != "" {
			names = append(names, node.GetEntity())
		}
	}

	if len(names) < 2 {
		return ""
	}

	return strings.Join(names, " "+arrow+" ")
}

// RowOf returns the row of f. For a fact of an older version, its signal is the sentence.
func RowOf(f *diagnosisv1.Fact) *diagnosisv1.FactRow {
	return cmp.Or(f.GetRow(), &diagnosisv1.FactRow{Signal: f.GetText()})
}

// DescribeRow returns a row as one line. A quotation of several words comes last, so that the line can be cut at its end.
func DescribeRow(r *diagnosisv1.FactRow) string {
	subject := phrase.Join(", ", r.GetSignal(), r.GetDetail())
	values := describeValues(r)

	switch quote := r.GetQuote(); {
	case strings.Contains(quote, " "):
		values = phrase.Join(", ", values, `"`+quote+`"`)
	case quote != "":
		subject += " " + quote
	}

	return phrase.Join(": ", r.GetEntity(), phrase.Join(" ", subject, values))
}

func describeValues(r *diagnosisv1.FactRow) string {
	return phrase.Join(" → ", r.GetBefore(), r.GetNow())
}

// OtherCandidates names the entities and fault types of the causes of i that are possible, but that its view does not show.
func OtherCandidates(i *diagnosisv1.Incident, view *diagnosisv1.IncidentView) (names []string) {
	// minConfidence omits the causes that are ranked only for completeness.
	const minConfidence = 0.01

	isShown := map[string]bool{}
	for _, c := range view.GetCandidates() {
		isShown[c.GetEntityId()] = true
	}

	for _, c := range i.GetCauses() {
		if isShown[c.GetServiceId()] || c.GetConfidence() < minConfidence {
			continue
		}

		name := c.GetService()
		if c.GetFaultType() != "" && c.GetFaultType() != "unknown" {
			name += " (" + strings.ReplaceAll(c.GetFaultType(), "_", " ") + ")"
		}

		isShown[c.GetServiceId()] = true
		names = append(names, name)
	}

	return names
}
