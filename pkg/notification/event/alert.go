package event

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxAlertFactWords limits each fact in the message about an alert.
const maxAlertFactWords = 40

// Alert summarizes the diagnosis of an alert of another system.
type Alert struct {
	ID          string            `json:"id"`
	Fingerprint string            `json:"fingerprint"`
	Name        string            `json:"name"`
	Labels      map[string]string `json:"labels"`
	StartTime   time.Time         `json:"startTime"`
	// ServiceID is the entity that the labels identify, and IncidentID Triflow's own incident for the fault. Both may be empty.
	ServiceID  string `json:"serviceId,omitempty"`
	IncidentID string `json:"incidentId,omitempty"`
	Impact     string `json:"impact"`
	// Facts has at most three facts.
	Facts []string `json:"facts"`
	// Cause has the certainty and the candidates.
	Cause string `json:"cause"`

	View View `json:"-"`
}

// SummarizeAlert returns the part of an alert with a report that notifications have.
func SummarizeAlert(a *diagnosisv1.Alert) Alert {
	view := incidentview.Of(a.GetReport())

	out := Alert{
		ID: a.GetId(), Fingerprint: a.GetFingerprint(), Name: a.GetName(), Labels: a.GetLabels(), StartTime: a.GetStartTime().AsTime(),
		ServiceID: Clip(a.GetServiceId()), IncidentID: a.GetDiagnosis().GetId(),
		Impact: Clip(view.GetImpact().GetTitle()), Facts: []string{}, Cause: Clip(incidentreport.DescribeCause(view)), View: summarizeView(a.GetReport()),
	}

	// A view quotes the error with its cause, but here the facts come first.
	var unquoted string
	if candidates := view.GetCandidates(); len(candidates) > 0 {
		unquoted = candidates[0].GetError()
	}

	for _, f := range leadingFacts(view) {
		row := proto.CloneOf(incidentreport.RowOf(f))

		if rest, isRepeated := strings.CutPrefix(row.GetDetail(), incidentview.SameError); isRepeated && unquoted != "" {
			row.Detail = strings.TrimPrefix(rest, ", ")
			row.Quote = unquoted
			unquoted = ""
		}

		// A detail such as "status 500" must not run into the figures.
		if row.GetDetail() != "" {
			row.Signal += " (" + row.GetDetail() + ")"
			row.Detail = ""
		}

		out.Facts = append(out.Facts, Clip(incidentreport.DescribeRow(row)))
	}

	return out
}

// leadingFacts returns the first facts of a view. The first row of each change and origin precedes their further rows, and
// these precede the folded facts that are notable.
func leadingFacts(view *diagnosisv1.IncidentView) []*diagnosisv1.Fact {
	var first, shown, folded []*diagnosisv1.Fact

	for _, g := range view.GetGroups() {
		if g.GetKind() == diagnosisv1.FactGroupKind_FACT_GROUP_KIND_STILL_WORKS {
			continue
		}

		for i, f := range g.GetFacts() {
			switch isShown := i < int(g.GetShown()); {
			case isShown && i == 0:
				first = append(first, f)
			case isShown && g.GetKind() == diagnosisv1.FactGroupKind_FACT_GROUP_KIND_ORIGIN:
				shown = append(shown, f)
			case f.GetNotable():
				folded = append(folded, f)
			}
		}
	}

	all := slices.Concat(first, shown, folded)

	return all[:min(len(all), incidentreport.MessageFacts)]
}

// AlertPage returns the message about an alert of another system. Its facts precede its cause, which is less certain.
func (m Message) AlertPage() *Page {
	view := m.Alert.View

	p := &Page{Place: m.Alert.Name, Title: view.Title, Now: view.Now, Before: view.Before}
	p.Since = "since " + view.Onset.UTC().Format(time.TimeOnly) + " UTC"

	p.add(LateLabel, m.Delay.Describe())

	if len(m.Alert.Facts) > 0 {
		p.Lines = append(p.Lines, Line{Label: "Facts"})
	}

	for _, fact := range m.Alert.Facts {
		cutLongest([]*string{&fact}, countWords(fact), maxAlertFactWords)
		p.Lines = append(p.Lines, Line{Text: "• " + fact, Kind: Fact})
	}

	for _, c := range view.Candidates {
		p.add(c.Label, c.Title)
	}

	p.add("Affected", view.Cohort)
	p.add(nextStep, view.Step)
	p.Command = view.Command

	texts, _ := p.texts()
	for _, text := range texts {
		*text = singleLine(*text)
	}

	return p
}
