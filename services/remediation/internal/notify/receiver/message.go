package receiver

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/event"
)

// separator separates the parts of a line.
const separator = " · "

// message is the body of a generic webhook and the source of the other formats.
type message struct {
	event.Event
	Tenant  string `json:"tenant"`
	Summary string `json:"summary"`
	URL     string `json:"url"`

	// incidentURL is the page of the incident, or the home page if there is none.
	incidentURL string
	// cluster is that of the incident, or else the default.
	cluster string
}

func (c Client) newMessage(ctx context.Context, e event.Event) message {
	e = e.Masked()
	m := message{Event: e, Tenant: tenant.FromContext(ctx), Summary: summary(e)}
	m.cluster = cmp.Or(e.Incident.Cluster, c.Location.Cluster)

	base := strings.TrimRight(c.ExternalURL(), "/") + "/"
	query := ""
	if m.Tenant != tenant.Default {
		query = "?tenant=" + url.QueryEscape(m.Tenant)
	}

	m.incidentURL = base + query
	if e.Incident.ID != "" {
		m.incidentURL = base + "incidents/" + url.PathEscape(e.Incident.ID) + query
	}

	m.URL = m.incidentURL
	if e.Plan.ID != "" {
		m.URL = base + "remediations/" + url.PathEscape(e.Plan.ID) + query
	}
	return m
}

func summary(e event.Event) string {
	switch e.Type {
	case event.Opened:
		return "Incident: " + e.Incident.Title
	case event.CauseChanged:
		return "Cause changed: " + e.Incident.Title
	case event.CohortFound:
		return "Only some requests are affected: " + e.Incident.Title
	case event.RevertUndone:
		return "Revert undone: " + e.Incident.Title
	case event.Escalated, event.Lowered:
		return "Now " + e.Incident.Severity + ": " + e.Incident.Title
	case event.Resolved:
		if e.Incident.Resolution == event.Withdrawn {
			return "Withdrawn after further analysis: " + e.Incident.Title
		}
		if e.Incident.Disposition != "" {
			return "Resolved as " + e.Incident.Disposition + ": " + e.Incident.Title
		}
		if e.Incident.Adopted && e.Incident.ResolvedBy == "" {
			return "Now the usual level: " + e.Incident.Title
		}
		return "Resolved: " + e.Incident.Title
	case event.ApprovalRequired:
		return "Approval required: " + e.Plan.Title
	case event.PlanStarted:
		return "Automatic change started: " + e.Plan.Title
	case event.PlanWorsened:
		return "The incident is worse after this change: " + e.Plan.Title
	case event.Failing, event.Heartbeat:
		return e.Condition.Summary
	case event.Recovered:
		return "Resolved: " + e.Condition.Summary
	case event.PlanFinished:
		return fmt.Sprintf("Plan finished (%s): %s", strings.ReplaceAll(e.Plan.State, "_", " "), e.Plan.Title)
	default:
		return "Test notification from Triflow"
	}
}

func (m message) cause() string {
	c := m.Incident.Cause
	if c.Service == "" {
		return ""
	}

	return fmt.Sprintf("%s, %s (%s). %s", c.Service, strings.ReplaceAll(c.FaultType, "_", " "), m.verdict(), c.Explanation)
}

// headline returns the severity, the environment and the harm of the incident.
func (m message) headline() string {
	return strings.Join(nonEmpty(strings.ToUpper(m.Incident.Severity), m.place(), m.harm()), separator)
}

// place returns the environment, cluster, namespace, tenant and team, as far as they are set.
func (m message) place() string {
	parts := nonEmpty(m.Incident.Environment)
	if m.cluster != "" {
		parts = append(parts, "cluster "+m.cluster)
	}
	if m.Incident.Namespace != "" {
		parts = append(parts, "namespace "+m.Incident.Namespace)
	}
	if m.Tenant != tenant.Default {
		parts = append(parts, "tenant "+m.Tenant)
	}
	if m.Incident.Team != "" {
		parts = append(parts, "team "+m.Incident.Team)
	}
	return strings.Join(parts, ", ")
}

// harm describes the effect on the worst operation. It returns the title if no request shows the harm.
func (m message) harm() string {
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

// details returns the lines that follow the headline.
func (m message) details() []string {
	in := m.Incident

	p := m.Plan
	if p.ID == "" && !in.Fix.IsSuccessful() {
		p = in.Fix
	}

	lines := []string{
		labeled("Reopened", in.ReopenReason),
		labeled("Revert undone", in.UndoneRevert),
	}

	for _, fact := range in.Facts {
		lines = append(lines, labeled("Fact", fact))
	}

	lines = append(lines,
		labeled("Cause", m.diagnosis()),
		labeled("How", in.Cause.Hotspot),
		labeled("Still works", in.Cause.Control),
		labeled("Requests", in.Cause.Cohort),
		labeled("Error", in.Cause.ErrorText),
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

	lines = append(lines, labeled("Acknowledged by", in.AcknowledgedBy))
	return nonEmpty(lines...)
}

// diagnosis describes the cause with its verdict, without repeating the headline.
func (m message) diagnosis() string {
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
	case isTitleInHeadline:
		// The hotspot has its own line.
		explanation := strings.TrimSpace(strings.TrimSuffix(in.Cause.Explanation, in.Cause.Hotspot))
		return fmt.Sprintf("%s (%s)", cmp.Or(explanation, title), m.verdict())
	default:
		return fmt.Sprintf("%s (%s)", title, m.verdict())
	}
}

func (m message) verdict() string {
	if m.Incident.Cause.Tied {
		return m.Incident.Verdict + ", tied with another cause"
	}
	return m.Incident.Verdict
}

// action returns the fix that is waiting or running, or else the first next step.
func (m message) action() string {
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
