package event

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/result"
)

const (
	// Separator separates the parts of a line.
	Separator = " · "

	// maxUpdateAlerts and maxUpdateErrorWords keep an update short. They are guesses.
	maxUpdateAlerts     = 3
	maxUpdateErrorWords = 20
)

// Message is the plain text of an event.
type Message struct {
	Event
	// Tenant is empty for the default tenant. Cluster may be empty.
	Tenant, Cluster string
}

// String returns a page for an incident that has opened or for an alert, and otherwise one line.
func (m Message) String() string {
	switch m.Type {
	case Opened:
		return m.Page().String()
	case AlertDiagnosed:
		return m.AlertPage().String()
	default:
		return m.Update()
	}
}

// Summary returns the subject of e on one line, with the cause of its incident.
func (e Event) Summary() string {
	m := Message{Event: e}

	switch {
	case e.Type == AlertDiagnosed:
		return singleLine(join("Alert "+e.Alert.Name+": "+e.Alert.Impact, e.Alert.Cause))
	case e.isNewError():
		return e.subject(result.WithQuote(result.WithoutQuote(m.title()), e.Errors[0]))
	case e.Type == Opened, e.Type == CauseChanged, e.Type == Escalated, e.Type == Resolved:
		return join(e.subject(m.title()), m.Cause())
	default:
		return e.subject(m.title())
	}
}

// subject says what has happened to the plan, to Triflow, or to the incident with a title.
func (e Event) subject(title string) string {
	switch e.Type {
	case Opened:
		return "Incident: " + title
	case CauseChanged:
		return "Cause changed: " + title
	case Spread:
		if e.isNewError() {
			return "New error: " + title
		}
		return "Spreading: " + title
	case CohortFound:
		return "Only some requests are affected: " + title
	case RevertUndone:
		return "Revert undone: " + title
	case SecondOpinion:
		return "Second opinion: " + title
	case Escalated, Lowered:
		return "Now " + e.Incident.Severity + ": " + title
	case Resolved:
		return e.Incident.outcome() + ": " + title
	case ApprovalRequired:
		return "Approval required: " + e.Plan.Title
	case PlanVoided:
		return "No longer awaits approval: " + e.Plan.Title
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

// outcome says how i has ended.
func (i Incident) outcome() string {
	switch {
	case i.Resolution == Withdrawn:
		return "Withdrawn after further analysis"
	case i.Disposition != "":
		return "Resolved as " + i.Disposition
	case i.Adopted && i.ResolvedBy == "":
		return "Now the usual level"
	default:
		return "Resolved"
	}
}

// isNewError reports whether e only says that known alerts have other errors.
func (e Event) isNewError() bool {
	return e.Type == Spread && len(e.NewAlerts) == 0 && len(e.Errors) > 0
}

// Update returns the single line of an event other than the opening of an incident.
func (m Message) Update() string {
	parts := []string{m.subject(m.title()), m.place()}
	parts = append(parts, m.news()...)
	parts = append(parts, labeled("Also affected", m.newAlerts()), labeled("Error", strings.Join(m.errors(), "; ")))
	parts = append(parts, labeled(LateLabel, m.Delay.Describe()))

	// Telemetry must not add lines.
	return singleLine(join(parts...))
}

// news returns the parts of an update that depend on its type. Some may be empty.
func (m Message) news() []string {
	in := m.Incident

	switch m.Type {
	case Escalated:
		return []string{m.Page().Figures(), m.Cause()}
	case CauseChanged:
		return []string{m.Cause(), labeled(m.action())}
	case CohortFound:
		return []string{in.View.Cohort}
	case SecondOpinion:
		return m.Opinion.Parts()
	case RevertUndone:
		return []string{in.UndoneRevert}
	case Resolved:
		parts := []string{in.total(), m.Cause(), labeled("Resolved by", in.ResolvedBy), in.UndoneRevert}
		if in.Fix.IsApplied() {
			return append(parts, labeled("Fix", in.Fix.Title))
		}

		return append(parts, labeled("Ended after", in.View.Ending))
	case ApprovalRequired:
		if len(m.Plan.Warnings) > 0 {
			return []string{labeled("Warning", m.Plan.Warnings[0])}
		}
	case PlanVoided, PlanWorsened, PlanFinished:
		return []string{m.Plan.Status()}
	case Failing:
		return []string{labeled("Severity", m.Condition.Severity)}
	default:
	}

	return nil
}

// errors returns the errors that an update quotes. A new cause comes with its error.
func (m Message) errors() []string {
	candidates := m.Incident.View.Candidates
	if m.Type == CauseChanged && len(m.Errors) == 0 && len(candidates) > 0 {
		return nonEmpty(candidates[0].Error)
	}

	var quoted []string

	for _, text := range m.Errors {
		if text = phrase.Innermost(text); !Quotes(strings.Join(quoted, "\n"), text) {
			cutLongest([]*string{&text}, countWords(text), maxUpdateErrorWords)
			quoted = append(quoted, text)
		}
	}

	return quoted
}

// Quotes reports whether a message has the innermost exception of an error, as far as an update would quote it. Numbers and
// their placeholders are ignored.
func Quotes(message, errorText string) bool {
	withoutNumbers := func(r rune) rune {
		if unicode.IsDigit(r) || r == '#' {
			return -1
		}

		return r
	}

	words := strings.Fields(phrase.Innermost(errorText))
	quote := strings.Join(words[:min(len(words), maxUpdateErrorWords)], " ")

	return strings.Contains(strings.Map(withoutNumbers, message), strings.Map(withoutNumbers, quote))
}

// newAlerts names the first few new alerts, or returns "".
func (m Message) newAlerts() string {
	if len(m.NewAlerts) > maxUpdateAlerts {
		return strings.Join(m.NewAlerts[:maxUpdateAlerts], "; ") + "; and others"
	}

	return strings.Join(m.NewAlerts, "; ")
}

// total states the duration of a resolved incident and the requests that it has affected, or returns "".
func (i Incident) total() string {
	start := cmp.Or(i.View.Onset, i.StartTime)
	if i.Resolution == Withdrawn || !i.EndTime.After(start) {
		return ""
	}

	text := fmt.Sprintf("It lasted %v", i.EndTime.Sub(start).Round(time.Second))
	if i.View.Total != "" {
		text += ", and " + i.View.Total
	}

	return text
}

// Status says whether p was undone, and gives the reason for its state. It may return "".
func (p Plan) Status() string {
	if p.Undone {
		return cmp.Or(labeled("The fix was undone", p.Reason), "The fix was undone")
	}

	return p.Reason
}

// Cause returns the certainty and the candidates on one line, or "".
func (m Message) Cause() string {
	var titles []string
	for _, c := range m.Incident.View.Candidates {
		titles = append(titles, c.Title)
	}

	return phrase.Join(": ", m.Incident.View.Certainty, strings.Join(titles, " / "))
}

// title returns the impact.
func (m Message) title() string { return cmp.Or(m.Incident.View.Title, m.Incident.Title) }

// place returns the environment, cluster, namespace, tenant and team, as far as they are set.
func (m Message) place() string {
	parts := nonEmpty(m.Incident.Environment)
	if m.Cluster != "" {
		parts = append(parts, "cluster "+m.Cluster)
	}
	if namespace := cmp.Or(m.Incident.View.Namespace, m.Incident.Namespace); namespace != "" {
		parts = append(parts, "namespace "+namespace)
	}
	if m.Tenant != "" {
		parts = append(parts, "tenant "+m.Tenant)
	}

	for _, team := range nonEmpty(append([]string{m.Incident.Team}, m.Incident.OtherTeams...)...) {
		parts = append(parts, "team "+team)
	}
	return strings.Join(parts, ", ")
}

// Parts returns the parts of a line that state o, or nil if o is empty.
func (o Opinion) Parts() []string {
	if o.Model == "" {
		return nil
	}

	return nonEmpty("The language model "+o.Model+" answers: "+o.Conclusion, o.WhatHappened, labeled("Its next step", o.NextStep))
}

// labeled returns "name: value", or "" if value is empty.
func labeled(name, value string) string {
	if value == "" {
		return ""
	}
	return name + ": " + value
}

// join joins the parts that are not empty.
func join(parts ...string) string { return phrase.Join(Separator, parts...) }

func nonEmpty(texts ...string) []string {
	return slices.DeleteFunc(texts, func(s string) bool { return s == "" })
}

func singleLine(text string) string { return strings.Join(strings.Fields(text), " ") }
