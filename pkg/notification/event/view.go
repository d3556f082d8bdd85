package event

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxCommandBytes limits the command of a message. The page of the incident also has longer ones.
const maxCommandBytes = 600

// View is the part of diagnosisv1.IncidentView that messages show. Its JSON form is stored, but is not sent to webhooks.
// It is zero in the events that an earlier version has queued.
type View struct {
	// Title is the impact.
	Title string
	// Now and Before are the counts of the affected requests. Both may be empty.
	Now, Before string `json:",omitempty"`
	// Onset is the start of the period of the figures.
	Onset time.Time
	// Total is a clause about the whole incident. It may be empty.
	Total string `json:",omitempty"`
	// Origin says where the symptoms begin. It is set only if no cause is likely.
	Origin string `json:",omitempty"`
	// Certainty is a label such as "Likely cause".
	Certainty  string
	Candidates []Candidate `json:",omitempty"`
	Cohort     string      `json:",omitempty"`
	// OtherFaults has the symptoms that no candidate explains.
	OtherFaults []Candidate `json:",omitempty"`
	// Step is the title of the next step, and StepDetail its further sentences.
	Step, StepDetail string `json:",omitempty"`
	// Command carries out the step. It is empty if it would exceed maxCommandBytes, and is never cut or masked.
	Command string `json:",omitempty"`
	// Namespace is the Kubernetes namespace of the affected requests. It may be empty.
	Namespace string `json:",omitempty"`
	// Ending is the change with which the incident has ended. It may be empty.
	Ending string `json:",omitempty"`
}

// Candidate is a cause in words. Only Label and Title are always set.
type Candidate struct {
	Label, Title       string
	Error, Frame, Fact string `json:",omitempty"`
}

func summarizeView(in *diagnosisv1.Incident) View {
	view := incidentview.Of(in)
	impact := view.GetImpact()

	out := View{
		Title: Clip(impact.GetTitle()), Total: Clip(impact.GetTotal()), Onset: incidentreport.Onset(in, view),
		Origin: Clip(view.GetOrigin()), Certainty: view.GetCertaintyLabel(), Cohort: Clip(view.GetCohort()),
		Step: Clip(view.GetStep().GetTitle()), StepDetail: Clip(view.GetStep().GetDetail()), Ending: Clip(view.GetEnding()),
	}

	out.Now, out.Before = countOf(impact)
	out.Namespace = Clip(in.GetImpact().GetNamespace())

	if command := view.GetStep().GetCommand(); len(command) <= maxCommandBytes {
		out.Command = command
	}

	for i, c := range view.GetCandidates() {
		candidate := Candidate{Label: incidentreport.CandidateLabel(view, i), Title: Clip(incidentreport.CandidateTitle(c)), Frame: Clip(c.GetFrame())}

		if c.GetFact() != nil {
			candidate.Fact = Clip(incidentreport.DescribeRow(incidentreport.RowOf(c.GetFact())))
		}
		if !strings.Contains(c.GetTitle(), c.GetError()) {
			candidate.Error = Clip(c.GetError())
		}

		out.Candidates = append(out.Candidates, candidate)
	}

	for _, c := range view.GetOtherFaults() {
		out.OtherFaults = append(out.OtherFaults, Candidate{Label: incidentreport.OtherFaultLabel, Title: Clip(c.GetTitle()), Error: Clip(c.GetError())})
	}

	return out
}

// countOf returns the first figure of an impact that its title does not state, or empty strings.
func countOf(impact *diagnosisv1.ImpactView) (now, before string) {
	for _, figure := range impact.GetFigures() {
		switch {
		case strings.Contains(impact.GetTitle(), figure.GetNow()):
		case impact.GetTone() == diagnosisv1.Tone_TONE_SLOW:
			return Clip(figure.GetNow()) + " slow", Clip(figure.GetBefore())
		default:
			return Clip(figure.GetNow()), Clip(figure.GetBefore())
		}
	}

	return "", ""
}

// withoutDetails returns a copy of v without the texts that a message has only if nothing must be cut.
func (v View) withoutDetails() View {
	v.StepDetail = ""
	v.Candidates = slices.Clone(v.Candidates)

	hasSupport := false

	// Only one error or fact remains, and the first candidate has precedence.
	for i := range v.Candidates {
		c := &v.Candidates[i]
		c.Frame = ""

		if hasSupport {
			c.Error = ""
			c.Fact = ""
		}

		hasSupport = hasSupport || c.Error != "" || c.Fact != ""
	}

	v.OtherFaults = slices.Clone(v.OtherFaults)
	for i := 1; i < len(v.OtherFaults); i++ {
		v.OtherFaults[i].Error = ""
	}

	return v
}

// viewTexts returns the strings of v that may quote telemetry. It first replaces the slices of v with copies.
func viewTexts(v *View) []*string {
	all := []*string{&v.Title, &v.Now, &v.Before, &v.Total, &v.Origin, &v.Cohort, &v.Step, &v.StepDetail, &v.Ending}

	for _, list := range []*[]Candidate{&v.Candidates, &v.OtherFaults} {
		*list = slices.Clone(*list)

		for i := range *list {
			c := &(*list)[i]
			all = append(all, &c.Title, &c.Error, &c.Frame, &c.Fact)
		}
	}

	return all
}
