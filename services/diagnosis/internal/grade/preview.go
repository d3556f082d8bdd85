package grade

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Preview compares two lists of rules on past incidents. It is not safe for concurrent use.
type Preview struct {
	current, proposed rules.List
	publish           func(*diagnosisv1.IncidentRecord) *diagnosisv1.Incident

	effects           []*diagnosisv1.RuleEffect
	compared, skipped int32
	// isUsed is keyed by the position of a proposed rule.
	isUsed map[int]bool
}

// NewPreview returns an empty preview. publish returns the incident of a record as the API shows it.
func NewPreview(current, proposed rules.List, publish func(*diagnosisv1.IncidentRecord) *diagnosisv1.Incident) *Preview {
	return &Preview{current: current, proposed: proposed, publish: publish, isUsed: map[int]bool{}}
}

// Add compares one record, whose grade it overwrites.
func (p *Preview) Add(record *diagnosisv1.IncidentRecord) {
	if len(record.GetOperations()) == 0 {
		p.skipped++
		return
	}

	p.compared++

	g := newGrader(record, p.proposed)
	team, _ := g.team()
	p.isUsed[team.Rule] = true

	for _, op := range g.operations {
		p.isUsed[op.importance.Rule] = true
	}

	record.Grade = Of(record, p.current)
	before := p.publish(record)

	record.Grade = g.result()
	after := p.publish(record)

	if description := describeEffect(before, after); description != "" {
		p.effects = append(p.effects, &diagnosisv1.RuleEffect{
			IncidentId: after.GetId(), Title: after.GetTitle(), StartTime: after.GetStartTime(),
			SeverityBefore: before.GetSeverity(), SeverityAfter: after.GetSeverity(), Description: description,
		})
	}
}

// Result returns the effects in the order in which their records were added.
func (p *Preview) Result() *diagnosisv1.PreviewRulesResponse {
	out := &diagnosisv1.PreviewRulesResponse{Effects: p.effects, ComparedIncidents: p.compared, Warnings: p.proposed.Warnings()}
	if p.skipped > 0 {
		const format = "%d of %d incidents cannot be compared, because an earlier version stored them without their operations."
		out.Warnings = append(out.Warnings, fmt.Sprintf(format, p.skipped, p.skipped+p.compared))
	}

	for i, r := range p.proposed {
		switch {
		case p.current.Has(r):
		case r.GetLog() != "":
			out.Warnings = append(out.Warnings, fmt.Sprintf("Rule %d is not compared, because incidents do not store log messages.", i+1))
		case !p.isUsed[i+1] && p.compared > 0:
			const format = "Rule %d applies to no past incident. Earlier rules take precedence, and importance belongs to the entry operation."
			out.Warnings = append(out.Warnings, fmt.Sprintf(format, i+1))
		}
	}
	return out
}

// describeEffect returns RuleEffect.Description, or "" if there is no difference.
func describeEffect(before, after *diagnosisv1.Incident) string {
	var sentences []string

	compare := func(label, was, is string) {
		if was != is {
			sentences = append(sentences, fmt.Sprintf("%s %s instead of %s.", label, cmp.Or(is, "none"), cmp.Or(was, "none")))
		}
	}

	label := "Severity"
	switch diagnosisv1.Severity_SEVERITY_INFO {
	case after.GetSeverity():
		label = "Would not page:"
	case before.GetSeverity():
		label = "Would page:"
	default:
	}

	compare(label, incidentreport.EnumWord(before.GetSeverity()), incidentreport.EnumWord(after.GetSeverity()))
	compare("Importance", before.GetImportance(), after.GetImportance())
	compare("Team", before.GetTeam(), after.GetTeam())

	return strings.Join(sentences, " ")
}
