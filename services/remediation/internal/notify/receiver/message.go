package receiver

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/event"
)

// message is the body of a generic webhook and the source of the other formats.
type message struct {
	event.Event
	Tenant  string `json:"tenant"`
	Summary string `json:"summary"`
	URL     string `json:"url"`
}

func (c Client) newMessage(ctx context.Context, e event.Event) message {
	m := message{Event: e, Tenant: tenant.FromContext(ctx), Summary: summary(e), URL: strings.TrimRight(c.ExternalURL(), "/") + "/"}
	if e.Plan.ID != "" {
		m.URL += "remediations/" + url.PathEscape(e.Plan.ID)
	} else if e.Incident.ID != "" {
		m.URL += "incidents/" + url.PathEscape(e.Incident.ID)
	}
	if m.Tenant != tenant.Default {
		m.URL += "?tenant=" + url.QueryEscape(m.Tenant)
	}
	return m
}

func summary(e event.Event) string {
	switch e.Type {
	case event.Opened:
		return "Incident: " + e.Incident.Title
	case event.CauseChanged:
		return "Cause changed: " + e.Incident.Title
	case event.Escalated:
		return "Now " + e.Incident.Severity + ": " + e.Incident.Title
	case event.Resolved:
		if e.Incident.Resolution == event.Withdrawn {
			return "Withdrawn after further analysis: " + e.Incident.Title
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

	verdict := m.Incident.Verdict
	if c.Tied {
		verdict += ", tied with another cause"
	}
	return fmt.Sprintf("%s, %s (%.0f%%, %s). %s", c.Service, strings.ReplaceAll(c.FaultType, "_", " "), 100*c.Confidence, verdict, c.Explanation)
}

// details returns a line of text for each field that is set.
func (m message) details() []string {
	var lines []string
	add := func(name, value string) {
		if value != "" {
			lines = append(lines, name+": "+value)
		}
	}
	add("Cause", m.cause())
	add("Impact", m.Incident.Impact)
	add("Severity", m.Incident.Severity)
	add("Plan status", m.Plan.Reason)

	for _, warning := range m.Plan.Warnings {
		add("Warning", warning)
	}
	if m.Type == event.ApprovalRequired {
		add("Expires", m.Plan.ExpireTime.Format(time.RFC3339))
	}
	add("Acknowledged by", m.Incident.AcknowledgedBy)
	add("Resolved by", m.Incident.ResolvedBy)
	add("Tenant", m.Tenant)
	return lines
}

// slack returns the body of an incoming webhook. It uses only the text field, which compatible
// services also support.
func (m message) slack() map[string]any {
	// Telemetry must not inject mentions, links or lines. Some services also parse @name and
	// Markdown links, which a zero-width space prevents.
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\n", " ", "\r", " ",
		"@", "@\u200b", "](", "]\u200b(", "://", ":\u200b//").Replace
	lines := []string{"*" + escape(m.Summary) + "*"}
	for _, line := range m.details() {
		lines = append(lines, escape(line))
	}

	lines = append(lines, "<"+m.URL+"|Open in Triflow>")
	return map[string]any{"text": strings.Join(lines, "\n"), "unfurl_links": false}
}
