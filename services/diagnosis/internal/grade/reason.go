package grade

import (
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rules"
)

// importanceReason says what has set the importance and changed the severity, and which settings have no effect.
func (g *grader) importanceReason() string {
	var sentences []string

	first := g.operations[0]
	if first.GetImportance() != "" {
		sentences = append(sentences, first.reason())
	} else if value := first.target.Criticality; value != "" {
		const format = "service.criticality=%s of %s is ignored, because it is not critical, high, medium or low."
		sentences = append(sentences, fmt.Sprintf(format, value, first.target.Service))
	}

	// Another operation may have had the worst harm.
	for _, op := range g.operations[1:] {
		if op.measured > max(first.measured, first.GetSeverity()) {
			sentences = append(sentences, op.reason())
			break
		}
	}

	ofCause := g.causeImportance()
	isOverruled := ofCause.Value != "" && ofCause.Value != first.GetImportance()

	if isOverruled && first.GetServiceId() != g.causeID {
		sentences = append(sentences, describe(ofCause, g.cause)+", but the impact on "+nameOf(first.target)+" determines the severity.")
	}
	return strings.Join(sentences, " ")
}

func (op operation) reason() string {
	setting := describe(op.importance, op.source)
	if op.GetSeverity() == op.measured {
		return setting + "."
	}
	return fmt.Sprintf("%s, so the severity is %s instead of %s.", setting, incidentreport.EnumWord(op.GetSeverity()), incidentreport.EnumWord(op.measured))
}

func describe(importance rules.Setting, t rules.Target) string {
	if importance.Rule == 0 {
		return fmt.Sprintf("%s has service.criticality=%s", t.Service, importance.Value)
	}
	return fmt.Sprintf("Rule %d gives %s %s importance", importance.Rule, nameOf(t), importance.Value)
}

func nameOf(t rules.Target) string {
	if t.Route == "" {
		return t.Service
	}
	return t.Service + " (" + t.Route + ")"
}
