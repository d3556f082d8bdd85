package migrate

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Alerts returns the alerts of an open incident of format 9 or earlier, which has only their public form or none at all. The
// result is not empty, and has the severity of the incident. No loop knows these alerts, so those that were firing resolve at now,
// in Unix milliseconds.
func Alerts(i *diagnosisv1.Incident, now int64) (alerts incident.Group) {
	impact := i.GetImpact()

	stored := i.GetAlerts()
	if len(stored) == 0 {
		stored = []*diagnosisv1.IncidentAlert{wholeIncident(i)}
	}

	for n, old := range stored {
		alerts = append(alerts, convertAlert(old, math.MaxUint64-uint64(n), now))
	}

	// The impact has the figures of the worst alert.
	worst := slices.MaxFunc(alerts, func(a, b *alert.Alert) int { return cmp.Compare(a.Severity, b.Severity) })

	for _, a := range alerts {
		if a.ServiceID == impact.GetServiceId() && a.Name == impact.GetOperation() && string(a.Kind) == impact.GetHarm() {
			worst = a
		}
	}

	worst.Severity = max(worst.Severity, severityOf(i.GetSeverity()))
	worst.Statement = cmp.Or(impact.GetSummary(), worst.Statement)
	worst.Total = detect.Tally{Requests: impact.GetRequests(), Harmed: impact.GetFailedRequests()}

	if worst.Kind == detect.Slow {
		worst.Total.Harmed = impact.GetSlowedRequests()
	}

	return alerts
}

// IsMigrated reports whether an alert is a result of Alerts.
func IsMigrated(a *alert.Alert) bool { return a.Fired == 0 }

// wholeIncident returns an alert that stands for an incident without any.
func wholeIncident(i *diagnosisv1.Incident) *diagnosisv1.IncidentAlert {
	impact := i.GetImpact()

	service := impact.GetServiceId()
	if ids := i.GetServiceIds(); service == "" && len(ids) > 0 {
		service = ids[0]
	}

	return &diagnosisv1.IncidentAlert{
		ServiceId: service, Operation: impact.GetOperation(), Kind: cmp.Or(impact.GetHarm(), string(detect.Failed)),
		StartTime: i.GetStartTime(), LastTime: i.GetLastTime(),
	}
}

func convertAlert(old *diagnosisv1.IncidentAlert, id uint64, now int64) *alert.Alert {
	owner := cmp.Or(old.GetOwnerId(), old.GetServiceId())

	a := &alert.Alert{
		ID: id, Blame: alert.Blame{ServiceID: old.GetServiceId(), OwnerID: owner}, Severity: severityOf(old.GetSeverity()),
		Start: old.GetStartTime().AsTime().UnixMilli(), Last: old.GetLastTime().AsTime().UnixMilli(), Resolved: now,
		Statement: entity.ServiceName(old.GetServiceId()) + " was affected before the upgrade.",
	}
	a.Operation = detect.Operation{Class: detect.Entry, Service: old.GetServiceId(), Name: old.GetOperation()}
	a.Harm = detect.Harm{Kind: detect.Kind(old.GetKind()), Owner: owner}

	if old.GetChronic() {
		a.Variant = detect.Chronic
	}
	if old.GetResolveTime() != nil {
		a.Resolved = old.GetResolveTime().AsTime().UnixMilli()
	}
	if text := old.GetError(); text != "" {
		message := summary.Message{Template: string(summary.AppendTemplate(nil, []byte(text))), Text: text}
		a.Parts = []alert.Part{{Key: summary.Key{Step: summary.Step{Message: message}}, Count: 1}}
	}

	return a
}

func severityOf(s diagnosisv1.Severity) alert.Severity {
	switch s {
	case diagnosisv1.Severity_SEVERITY_CRITICAL:
		return alert.Critical
	case diagnosisv1.Severity_SEVERITY_WARNING:
		return alert.Warning
	default:
		return alert.Notice
	}
}
