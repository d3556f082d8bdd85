package receiver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

const (
	alertsPath = "/api/v2/alerts"
	// clockSkew is subtracted from the end of an alert, because Alertmanager ignores a resolution
	// that is in its future.
	clockSkew = 10 * time.Second
	// testAlertAge backdates a test alert so that Alertmanager skips its group_wait.
	testAlertAge = 5 * time.Minute
)

// postableAlert is an alert in the Alertmanager API v2.
type postableAlert struct {
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
}

// SendAlerts posts alerts to an Alertmanager. Firing alerts expire after relay.AlertTTL unless they
// are sent again.
func (c Client) SendAlerts(ctx context.Context, r Receiver, alerts []relay.Alert) error {
	batch := make([]postableAlert, len(alerts))
	for i, a := range alerts {
		batch[i] = c.newAlert(ctx, a)
	}
	return c.postAlerts(ctx, r, batch)
}

func (c Client) sendTestAlert(ctx context.Context, r Receiver, e event.Event) error {
	e.Time = e.Time.Add(-testAlertAge)
	a := c.newAlert(ctx, relay.Alert{Labels: relay.Labels{Name: "TriflowTest", Severity: "info"}, Event: e})
	a.Labels["test_id"] = e.ID // prevents deduplication of repeated tests
	return c.postAlerts(ctx, r, []postableAlert{a})
}

func (c Client) postAlerts(ctx context.Context, r Receiver, batch []postableAlert) error {
	if !strings.HasSuffix(r.URL.Path, alertsPath) {
		r.URL = r.URL.JoinPath(alertsPath)
	}
	return c.post(ctx, r, "", batch)
}

func (c Client) newAlert(ctx context.Context, a relay.Alert) postableAlert {
	m := c.newMessage(ctx, a.Event)
	l := a.Labels
	m.Incident.Severity = l.Severity

	now := c.Now().UTC()
	end := now.Add(relay.AlertTTL)
	if !a.EndTime.IsZero() {
		end = a.EndTime.Add(-clockSkew)
	}

	// The start comes from telemetry, and Alertmanager rejects a start after the end.
	start := slices.MinFunc([]time.Time{m.Time, now, end}, time.Time.Compare)
	namespace := cmp.Or(l.Location.Namespace, c.Location.Namespace)
	cluster := cmp.Or(l.Location.Cluster, c.Location.Cluster)

	var reassigned string
	if l.Reassigned {
		reassigned = "true"
	}

	labels := withoutEmpty(map[string]string{
		"alertname": l.Name, "tenant": m.Tenant, "incident_id": l.IncidentID, "plan_id": l.PlanID, "severity": l.Severity,
		"service": l.Fault.Service, "service_id": l.Fault.ServiceID, "fault_type": l.Fault.FaultType,
		"namespace": namespace, "cluster": cluster, "environment": l.Environment, "team": l.Team, "importance": l.Importance,
		"reassigned": reassigned,
	})

	// The default title of Alertmanager's messages lists the labels. Routes match them, so they change no further.
	for name, value := range labels {
		labels[name] = replaceAngleBrackets(value)
	}

	return postableAlert{Labels: labels, Annotations: m.annotations(), StartsAt: start, EndsAt: end, GeneratorURL: m.URL}
}

func (m message) annotations() map[string]string {
	late := m.Delay.Describe()

	if m.Incident.ID == "" {
		return withoutEmpty(map[string]string{"summary": annotation(withLateness(m.Summary, late)), "late": late})
	}

	page := m.text().Page()
	description := strings.Split(page.String(), "\n")

	if status := m.Plan.Status(); status != "" {
		description = append(description, "Plan status: "+status)
	}

	for _, warning := range m.Plan.Warnings {
		description = append(description, "Warning: "+warning)
	}

	summary := m.Summary
	if m.Type == event.Opened {
		summary = page.Headline()
	}

	return withoutEmpty(map[string]string{
		"summary": annotation(withLateness(summary, late)), "description": annotation(description...),
		"cause": annotation(m.text().Cause()), "impact": annotation(page.Title), "late": late,
	})
}

// withLateness appends the reason why an alert is late, if any. Many templates show only the summary.
func withLateness(summary, late string) string {
	if late == "" {
		return summary
	}

	return summary + event.Separator + event.LateLabel + ": " + late
}

// annotation joins lines as plain text. Alertmanager passes annotations to chat services without escaping them.
func annotation(lines ...string) string {
	plain := make([]string, len(lines))
	for i, line := range lines {
		plain[i] = replaceAngleBrackets(breakMarkup(line))
	}

	return strings.Join(plain, "\n")
}

func withoutEmpty(m map[string]string) map[string]string {
	maps.DeleteFunc(m, func(_, value string) bool { return value == "" })
	return m
}
