// Package incidentview builds the one view of an incident that every surface renders: its impact, its cause with a certainty,
// the next step and the facts.
//
// The view is a pure function of the other fields of an incident, and is never stored. All its figures come from
// Incident.difference, so they have one period and one baseline. Only if those facts do not show the impact does it quote the alerts.
package incidentview

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Of returns the view of i if the server has set it, and otherwise builds it. The result is never nil, and must not be modified.
func Of(i *diagnosisv1.Incident) *diagnosisv1.IncidentView {
	if v := i.GetView(); v != nil {
		return v
	}

	return Build(i)
}

// Build returns the view of i, which may be nil. It does not modify i, but shares memory with it.
func Build(i *diagnosisv1.Incident) *diagnosisv1.IncidentView {
	d := i.GetDifference()
	b := &builder{incident: i, difference: d}
	b.view = &diagnosisv1.IncidentView{
		Period: d.GetPeriod(), Baseline: d.GetBaseline(), BaselineLabel: baselineLabel(d), Axis: d.GetAxis(), OmittedFacts: d.GetOmittedFacts(),
	}

	b.setImpact()
	b.setCause()
	b.setOtherFaults()
	b.setGroups()
	b.setPath()
	b.setStep()
	b.setEnding()

	return b.view
}

// Brief returns a copy of a view without the parts that lists omit.
func Brief(v *diagnosisv1.IncidentView) *diagnosisv1.IncidentView {
	v = proto.CloneOf(v)
	v.Axis = nil
	v.Chart = nil
	v.Path = nil
	v.Groups = nil

	for _, row := range slices.Concat(v.GetImpact().GetFigures(), v.GetImpact().GetRoutes()) {
		row.Series = nil
	}

	for _, c := range v.GetCandidates() {
		if row := c.GetFact().GetRow(); row != nil {
			row.Series = nil
		}
	}

	return v
}

// builder holds the state of one call of Build.
type builder struct {
	incident   *diagnosisv1.Incident
	difference *diagnosisv1.Difference
	view       *diagnosisv1.IncidentView

	// affected is the flow on which the impact rests, or nil.
	affected *diagnosisv1.Flow
	// causes has the cause of each candidate with an entity.
	causes []*diagnosisv1.Cause
}

func (b *builder) isResolved() bool { return b.incident.GetEndTime() != nil }

// tense returns the second form of a verb if the incident is over.
func (b *builder) tense(present, past string) string {
	if b.isResolved() {
		return past
	}

	return present
}

// entity returns the entity with an ID or an alias. An entity that the facts do not list has only an ID and a name.
func (b *builder) entity(id string) *diagnosisv1.ComparedEntity {
	all := b.difference.GetEntities()

	at := slices.IndexFunc(all, func(e *diagnosisv1.ComparedEntity) bool { return e.GetId() == id })
	if at < 0 {
		at = slices.IndexFunc(all, func(e *diagnosisv1.ComparedEntity) bool { return slices.Contains(e.GetAliases(), id) })
	}
	if at < 0 {
		return &diagnosisv1.ComparedEntity{Id: id, Name: entity.ServiceName(id)}
	}

	return all[at]
}

func (b *builder) name(id string) string { return b.entity(id).GetName() }

func baselineLabel(d *diagnosisv1.Difference) string {
	length := lengthOf(d.GetBaseline()...)

	switch {
	case length == 0:
		return ""
	case length < 2*time.Minute:
		return "the last " + phrase.Count(length.Seconds()) + " healthy seconds"
	}

	return "the last " + phrase.Count(length.Minutes()) + " healthy minutes"
}

func lengthOf(periods ...*diagnosisv1.Period) (total time.Duration) {
	for _, p := range periods {
		total += p.GetEndTime().AsTime().Sub(p.GetStartTime().AsTime())
	}

	return total
}

// splitSentence returns the first sentence of a text without its period, and the rest.
func splitSentence(text string) (first, rest string) {
	for at := 1; at+2 < len(text); at++ {
		if text[at:at+2] == ". " && text[at+2] >= 'A' && text[at+2] <= 'Z' {
			return text[:at], text[at+2:]
		}
	}

	return strings.TrimSuffix(text, "."), ""
}
