package incidentcmd

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// maxErrorWidth limits the error of a cause to about three lines, unless all of it is asked for.
const maxErrorWidth = 250

// ViewFlags selects how much of an incident is printed.
type ViewFlags struct {
	All bool `env:"-" help:"Print all facts, whole errors and the texts of the messages."`
}

// FormatView returns the impact, the cause, the next step and the facts of an incident.
func (f ViewFlags) FormatView(i *diagnosisv1.Incident) string {
	view := incidentview.Of(i)

	var impact cli.Table
	impact.Field(strings.ToUpper(incidentreport.EnumWord(i.GetSeverity())), view.GetImpact().GetTitle(), view.GetImpact().GetDetail())

	for _, figure := range view.GetImpact().GetFigures() {
		impact.Row("", cli.Join(": ", figure.GetSignal(), cli.Join(arrow, figure.GetBefore(), figure.GetNow())))
	}

	answers := f.answers(i, view)

	labelWidth := 0
	for _, row := range answers {
		labelWidth = max(labelWidth, width(row[0]))
	}

	// A diagnosis may have no severity.
	return cli.Join("\n", strings.TrimLeft(impact.Format(""), " "), answers.Format(""), describePeriod(view)+f.facts(view).format(labelWidth))
}

// answers says what broke, how sure that is, and what to do.
func (f ViewFlags) answers(i *diagnosisv1.Incident, view *diagnosisv1.IncidentView) (t cli.Table) {
	// The diagnosis of a healthy time range has no severity, and needs no cause.
	if len(view.GetCandidates()) == 0 && i.GetSeverity() != 0 {
		t.Row(view.GetCertaintyLabel())
	}

	t.Field("Origin", view.GetOrigin())

	for n, c := range view.GetCandidates() {
		errorText := cut(c.GetError(), maxErrorWidth)
		if f.All {
			errorText = cmp.Or(c.GetFullError(), c.GetError())
		}

		t.Field(incidentreport.CandidateLabel(view, n), incidentreport.CandidateTitle(c), errorText)
		t.Field("Code", c.GetFrame())
	}

	for _, c := range view.GetOtherFaults() {
		t.Field(incidentreport.OtherFaultLabel, c.GetTitle(), cut(c.GetError(), maxErrorWidth))
	}

	var met, missing []string

	for _, reason := range view.GetReasons() {
		if reason.GetMet() {
			met = append(met, reason.GetText())
		} else {
			missing = append(missing, reason.GetText())
		}
	}

	t.Field("Affected", view.GetCohort())
	t.Field("Support", met...)
	t.Field("Missing", missing...)
	t.Field("Path", incidentreport.DescribePath(view.GetPath(), "->"))

	if step := view.GetStep(); step != nil {
		t.Field(incidentreport.StepLabel(i), step.GetTitle()+".", step.GetDetail())
		t.Field("Command", step.GetCommand())
	}

	return t
}

// describePeriod returns a line with the period and the baseline, or "".
func describePeriod(view *diagnosisv1.IncidentView) string {
	period := view.GetPeriod()
	if period == nil {
		return ""
	}

	baseline := "There is no baseline."
	if view.GetBaselineLabel() != "" {
		baseline = "Before is " + cli.SingleLine(view.GetBaselineLabel()) + "."
	}

	start, end := period.GetStartTime().AsTime(), period.GetEndTime().AsTime()

	return fmt.Sprintf("Now is %s to %s UTC. %s\n", start.Format(time.TimeOnly), end.Format(time.TimeOnly), baseline)
}

// facts returns the groups of facts. Unless all are asked for, it counts the folded facts of each group.
func (f ViewFlags) facts(view *diagnosisv1.IncidentView) *factTable {
	t := new(factTable)

	for _, group := range view.GetGroups() {
		label, facts := group.GetLabel(), group.GetFacts()

		shown, quoteWidth := min(len(facts), int(group.GetShown())), maxQuoteWidth
		if f.All {
			shown, quoteWidth = len(facts), math.MaxInt
		}

		for _, fact := range facts[:shown] {
			t.add(label, fact, quoteWidth)
			label = ""
		}

		switch folded := len(facts) - shown; {
		case shown == 0:
			t.addNote(label, cli.Join(" ", group.GetSummary(), fmt.Sprintf("(%d folded: --all)", folded)))
		case folded > 0:
			t.addNote(label, fmt.Sprintf("and %d more: --all", folded))
		}
	}

	if omitted := view.GetOmittedFacts(); f.All && omitted > 0 {
		t.addNote("", fmt.Sprintf("and %d more: triflow diff", omitted))
	}

	return t
}
