package report

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const redactedWarning = "Some evidence was removed when the traces or logs of the tenant were deleted."

// Summary sets the brief view of i, removes the details that a list omits, and returns i.
func Summary(i *diagnosisv1.Incident) *diagnosisv1.Incident {
	i.View = incidentview.Brief(incidentview.Of(i))
	i.Anomalies = nil
	i.RejectedCauses = nil
	i.Timeline = nil
	i.Notes = nil
	i.Alerts = slices.DeleteFunc(i.GetAlerts(), func(a *diagnosisv1.IncidentAlert) bool { return a.GetResolveTime() != nil })
	removeMessageDetails(i)

	if d := i.GetDifference(); len(d.GetFacts()) > incidentreport.MessageFacts {
		d.OmittedFacts += int32(len(d.GetFacts()) - incidentreport.MessageFacts)
		d.Facts = d.GetFacts()[:incidentreport.MessageFacts]
	}
	if d := i.GetDifference(); d != nil {
		d.Entities = nil
		d.Axis = nil
		d.Flows = nil
	}

	for _, f := range i.GetDifference().GetFacts() {
		if row := f.GetRow(); row != nil {
			row.Series = nil
		}
	}

	if o := i.GetSecondOpinion(); o != nil {
		o.Prompt = ""
	}
	if i.GetImpact() != nil {
		i.Impact.Chart = nil
	}

	for _, c := range i.GetCauses() {
		c.Evidence, c.WhyChain = nil, nil
	}

	for _, c := range i.GetChanges() {
		for _, e := range incidentreport.Edits(c) {
			e.Revert = nil
		}
	}
	return i
}

func removeMessageDetails(i *diagnosisv1.Incident) {
	for _, m := range i.GetMessages() {
		m.Text = ""
		m.Difference = nil
		m.Cohort = ""
	}
}

// Redact removes everything from i that may quote a span, a log record or a metric.
func Redact(i *diagnosisv1.Incident) {
	removeMessageDetails(i)

	i.Title = result.WithoutQuote(i.GetTitle())

	for _, f := range i.GetFeedback().GetFacts() {
		f.Text = "The text of this fact was deleted with the telemetry."
		f.Row = nil
	}

	for _, step := range i.GetFeedback().GetSteps() {
		step.Command = ""
	}

	for _, m := range i.GetMessages() {
		m.Title = result.WithoutQuote(m.GetTitle())
		m.Errors = nil
		m.Answer = nil
	}

	for _, a := range i.GetAlerts() {
		a.Error = ""
		a.HasNewError = false
	}

	if d := i.GetDifference(); d != nil {
		i.Difference = &diagnosisv1.Difference{Period: d.GetPeriod(), Summary: "The facts were deleted with the telemetry."}
	}

	// The steps about edits quote their values, which the watcher has sent as logs.
	hasEdit := slices.ContainsFunc(i.GetChanges(), func(c *diagnosisv1.Change) bool { return c.GetObject() != nil })

	for _, c := range i.GetCauses() {
		value := c.GetCohort().GetValue()
		c.Title = result.WithoutQuote(c.GetTitle())
		c.Explanation = c.GetTitle()
		c.Label = result.WithoutQuote(c.GetLabel())
		c.ErrorText = ""
		c.WhyChain = nil
		c.Cohort = nil
		c.Hotspot = nil
		c.Frame = ""
		c.Witnesses = slices.DeleteFunc(c.GetWitnesses(), func(w *diagnosisv1.Witness) bool { return w.GetKind() == diagnosisv1.WitnessKind_WITNESS_KIND_STATE })
		c.Steps = slices.DeleteFunc(c.GetSteps(), func(s *diagnosisv1.NextStep) bool { return s.GetView() == string(knowledge.ComparisonView) })
		c.NextSteps = slices.DeleteFunc(c.GetNextSteps(), func(step string) bool { return value != "" && strings.Contains(step, value) })
		c.Evidence = nil

		removeCheck(c)

		if hasEdit {
			removeSteps(c, knowledge.SignalsView)
		}
	}

	for _, c := range i.GetChanges() {
		if c.GetReason() != "" || c.GetObject() != nil || c.GetKind() == diagnosisv1.ChangeKind_CHANGE_KIND_EVENT {
			c.Description = ""
			c.Fields = nil
			c.Revert = nil
			c.OtherEdits = nil
		}
		if c.GetObject() != nil {
			c.Assessment = ""
		}

		if isFlagFromSpans := c.GetKind() == diagnosisv1.ChangeKind_CHANGE_KIND_FLAG && c.GetActor() == ""; isFlagFromSpans {
			c.Description = ""
		}
	}

	if i.GetImpact() != nil {
		i.Impact.Errors = nil
	}

	// The reason for a reopening may quote an error.
	i.ReopenReason = ""
	i.Timeline = slices.DeleteFunc(i.GetTimeline(), func(e *diagnosisv1.TimelineEvent) bool { return e.GetKind() == disposed })

	i.RejectedCauses, i.Anomalies = nil, nil
	Warn(i, redactedWarning)
}

// IsRedacted reports whether the telemetry of an incident has been deleted since its latest diagnosis.
func IsRedacted(i *diagnosisv1.Incident) bool {
	return slices.Contains(i.GetWarnings(), redactedWarning)
}

// removeCheck removes the step that would confirm a cause, because it refers to the telemetry.
func removeCheck(c *diagnosisv1.Cause) {
	check := c.GetMissingWitness()

	c.MissingWitness = ""
	c.Steps = slices.DeleteFunc(c.GetSteps(), func(s *diagnosisv1.NextStep) bool { return s.GetText() == check })
	c.NextSteps = slices.DeleteFunc(c.GetNextSteps(), func(text string) bool { return text == check })
}

// removeSteps removes the next steps of a view from both lists of c.
func removeSteps(c *diagnosisv1.Cause, view knowledge.View) {
	var kept []*diagnosisv1.NextStep

	for _, step := range c.GetSteps() {
		if step.GetView() == string(view) {
			c.NextSteps = slices.DeleteFunc(c.GetNextSteps(), func(text string) bool { return text == step.GetText() })
		} else {
			kept = append(kept, step)
		}
	}

	c.Steps = kept
}
