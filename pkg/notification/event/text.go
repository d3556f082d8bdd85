package event

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/incidentreport"
)

// Separator separates the parts of a line.
const Separator = " · "

// Message is the plain text of an event.
type Message struct {
	Event
	// Tenant is empty for the default tenant. Cluster may be empty.
	Tenant, Cluster string
}

// String returns the headline and the details for an incident that has opened, and otherwise one line.
func (m Message) String() string {
	lines := []string{m.Update()}
	if m.Type == Opened {
		lines = append([]string{m.Headline()}, m.Details()...)
	}

	// Telemetry must not add lines.
	for i, line := range lines {
		lines[i] = strings.Join(strings.Fields(line), " ")
	}

	return strings.Join(lines, "\n")
}

// Summary returns the subject of e on one line.
func (e Event) Summary() string {
	switch e.Type {
	case Opened:
		return "Incident: " + e.Incident.Title
	case CauseChanged:
		return "Cause changed: " + e.Incident.Title
	case Spread:
		if e.isNewError() {
			return "New error: " + result.WithQuote(result.WithoutQuote(e.Incident.Title), e.Errors[0])
		}
		return "Spreading: " + e.Incident.Title
	case CohortFound:
		return "Only some requests are affected: " + e.Incident.Title
	case RevertUndone:
		return "Revert undone: " + e.Incident.Title
	case SecondOpinion:
		return "Second opinion: " + e.Incident.Title
	case Escalated, Lowered:
		return "Now " + e.Incident.Severity + ": " + e.Incident.Title
	case Resolved:
		if e.Incident.Resolution == Withdrawn {
			return "Withdrawn after further analysis: " + e.Incident.Title
		}
		if e.Incident.Disposition != "" {
			return "Resolved as " + e.Incident.Disposition + ": " + e.Incident.Title
		}
		if e.Incident.Adopted && e.Incident.ResolvedBy == "" {
			return "Now the usual level: " + e.Incident.Title
		}
		return "Resolved: " + e.Incident.Title
	case ApprovalRequired:
		return "Approval required: " + e.Plan.Title
	case PlanStarted:
		return "Automatic change started: " + e.Plan.Title
	case PlanWorsened:
		return "The incident is worse after this change: " + e.Plan.Title
	case Failing, Heartbeat:
		return e.Condition.Summary
	case Recovered:
		return "Resolved: " + e.Condition.Summary
	case PlanFinished:
		return fmt.Sprintf("Plan finished (%s): %s", strings.ReplaceAll(e.Plan.State, "_", " "), e.Plan.Title)
	default:
		return "Test notification from Triflow"
	}
}

// isNewError reports whether e only says that known alerts have other errors.
func (e Event) isNewError() bool {
	return e.Type == Spread && len(e.NewAlerts) == 0 && len(e.Errors) > 0
}

// Cause describes the cause with its explanation, or returns "".
func (m Message) Cause() string {
	if m.Incident.Cause.Service == "" {
		return ""
	}

	return m.shortCause() + ". " + m.Incident.Cause.Explanation
}

// shortCause returns the entity, the fault type and the verdict, or "".
func (m Message) shortCause() string {
	c := m.Incident.Cause
	if c.Service == "" {
		return ""
	}

	return fmt.Sprintf("%s (%s)", strings.Join(nonEmpty(c.Service, strings.ReplaceAll(c.FaultType, "_", " ")), ", "), m.verdict())
}

// Headline returns the severity, the environment and the harm of the incident.
func (m Message) Headline() string {
	return strings.Join(nonEmpty(strings.ToUpper(m.Incident.Severity), m.place(), m.harm()), Separator)
}

// place returns the environment, cluster, namespace, tenant and team, as far as they are set.
func (m Message) place() string {
	parts := nonEmpty(m.Incident.Environment)
	if m.Cluster != "" {
		parts = append(parts, "cluster "+m.Cluster)
	}
	if m.Incident.Namespace != "" {
		parts = append(parts, "namespace "+m.Incident.Namespace)
	}
	if m.Tenant != "" {
		parts = append(parts, "tenant "+m.Tenant)
	}
	if m.Incident.Team != "" {
		parts = append(parts, "team "+m.Incident.Team)
	}
	return strings.Join(parts, ", ")
}

// harm describes the effect on the worst operation. It returns the title if no request shows the harm.
func (m Message) harm() string {
	in := m.Incident

	switch {
	case in.FailureRatio >= 0.01:
		return fmt.Sprintf("%s: %.0f %% fail", in.Operation, 100*in.FailureRatio)
	case in.Operation != "":
		return in.Impact
	default:
		return in.Title
	}
}

// Details returns the lines that follow the headline.
func (m Message) Details() []string {
	in := m.Incident

	p := m.Plan
	if p.ID == "" && !in.Fix.IsSuccessful() {
		p = in.Fix
	}

	lines := []string{
		labeled("Late", m.lateness()),
		labeled("Reopened", in.ReopenReason),
		labeled("Revert undone", in.UndoneRevert),
	}

	for _, fact := range in.Facts {
		lines = append(lines, labeled("Fact", fact))
	}

	// A fact or the cause usually quotes the error.
	errorText := in.Cause.ErrorText
	if strings.Contains(strings.Join(in.Facts, "\n")+m.diagnosis(), errorText) {
		errorText = ""
	}

	lines = append(lines,
		labeled("Cause", m.diagnosis()),
		labeled("How", in.Cause.Hotspot),
		labeled("Still works", in.Cause.Control),
		labeled("Requests", in.Cause.Cohort),
		labeled("Error", errorText),
		labeled("Code", in.Cause.Frame),
		labeled("Other errors", in.Cause.OtherErrors),
		labeled("Change", in.Cause.Change),
		labeled("Candidates", in.Cause.Candidates),
		labeled("Action", m.action()),
		labeled("Plan status", p.Reason),
		labeled("Importance", in.ImportanceReason),
		labeled("History", in.History),
	)

	for _, warning := range p.Warnings {
		lines = append(lines, labeled("Warning", warning))
	}
	if m.harm() != in.Impact {
		lines = append(lines, labeled("Impact", in.Impact))
	}

	lines = append(lines, labeled("Alerts", strings.Join(in.Alerts, "; ")), labeled("Acknowledged by", in.AcknowledgedBy))
	return nonEmpty(lines...)
}

// lateness says why the event is late, or returns "".
func (m Message) lateness() string {
	if m.DelaySeconds == 0 {
		return ""
	}

	return fmt.Sprintf("Triflow was %v behind its telemetry.", time.Duration(m.DelaySeconds)*time.Second)
}

// diagnosis describes the cause with its verdict, without repeating the headline.
func (m Message) diagnosis() string {
	in := m.Incident
	isTitleInHeadline := m.harm() == in.Title
	title := strings.TrimPrefix(in.Title, incidentreport.InconclusivePrefix) // the verdict follows

	switch {
	case in.ID == "":
		return ""
	case in.Cause.Service == "" && isTitleInHeadline:
		return "unknown"
	case in.Cause.Service == "":
		return "unknown. " + in.Title
	}

	// The title is a fact, and need not name the cause. The hotspot has its own line.
	explanation := strings.TrimSpace(strings.TrimSuffix(in.Cause.Explanation, in.Cause.Hotspot))

	return fmt.Sprintf("%s (%s)", cmp.Or(explanation, title), m.verdict())
}

func (m Message) verdict() string {
	if m.Incident.Cause.Tied {
		return m.Incident.Verdict + ", tied with another cause"
	}
	return m.Incident.Verdict
}

// action returns the fix that is waiting or running, or else the first next step.
func (m Message) action() string {
	fix := m.Incident.Fix

	switch {
	case fix.IsPending():
		return fix.Title + " (requires approval)"
	case fix.ID != "" && !fix.IsSuccessful():
		return fix.Title + " (in progress)"
	default:
		return m.Incident.Cause.NextStep
	}
}

// labeled returns "name: value", or "" if value is empty.
func labeled(name, value string) string {
	if value == "" {
		return ""
	}
	return name + ": " + value
}

func nonEmpty(texts ...string) []string {
	return slices.DeleteFunc(texts, func(s string) bool { return s == "" })
}

// Update returns the single line of an event other than the opening of an incident.
func (m Message) Update() string {
	in := m.Incident
	parts := []string{m.Summary(), m.place()}

	switch m.Type {
	case Escalated:
		if in.Operation != "" {
			parts = append(parts, m.harm())
		}
	case CauseChanged:
		// The title is a fact, and often stays the same.
		parts = append(parts, labeled("Cause", m.shortCause()))

		if len(m.Errors) == 0 {
			parts = append(parts, labeled("Error", in.Cause.ErrorText))
		}
	case CohortFound:
		parts = append(parts, in.Cause.Cohort)
	case SecondOpinion:
		parts = append(parts, m.Opinion.Parts()...)
	case RevertUndone:
		parts = append(parts, in.UndoneRevert)
	case Resolved:
		parts = append(parts, labeled("Resolved by", in.ResolvedBy), in.UndoneRevert)
		if in.Fix.IsApplied() {
			parts = append(parts, labeled("Fix", in.Fix.Title))
		}
	case ApprovalRequired:
		if len(m.Plan.Warnings) > 0 {
			parts = append(parts, labeled("Warning", m.Plan.Warnings[0]))
		}
	case PlanWorsened, PlanFinished:
		parts = append(parts, m.Plan.Reason)
	case Failing:
		parts = append(parts, labeled("Severity", m.Condition.Severity))
	default:
	}

	errors := m.Errors
	if m.isNewError() { // the summary quotes the first one
		errors = errors[1:]
	}

	parts = append(parts, labeled("New alerts", strings.Join(m.NewAlerts, "; ")), labeled("Error", strings.Join(errors, "; ")))
	parts = append(parts, labeled("Late", m.lateness()))

	return strings.Join(nonEmpty(parts...), Separator)
}

// Parts returns the parts of a line that state o, or nil if o is empty.
func (o Opinion) Parts() []string {
	if o.Model == "" {
		return nil
	}

	return nonEmpty("The language model "+o.Model+" answers: "+o.Conclusion, o.WhatHappened, labeled("Its next step", o.NextStep))
}
