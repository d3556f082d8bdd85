package report

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxSignals limits the signals of an incident.
	maxSignals = 100
	// An error prevails if at least half of the recent failures have it, and at least minPrevailing.
	minPrevailing = 3
	// maxErrorBytes limits the error of an alert.
	maxErrorBytes = 240
)

// SetGroup sets all fields of a record that follow from its alerts, and keeps its diagnosis. g must not be empty.
func SetGroup(record *diagnosisv1.IncidentRecord, g incident.Group) {
	i, impact := record.GetIncident(), g.Impact()
	start, last := g.Range()

	i.StartTime = timestamp(evidence.Time(start))
	i.Severity = severityOf(impact.Worst.Severity)
	i.Chronic = impact.Worst.IsChronic
	i.Adopted = slices.ContainsFunc(g.Deciding(), func(a *alert.Alert) bool { return a.Adopted })
	i.Impact = impactOf(i, impact)

	setServices(i, servicesOf(i, g))
	setOperations(record, impact)
	setSignals(record, impact)

	setEvents(i, started, startEvent(evidence.Time(start)))
	setEvents(i, affected, harmEvents(impact.Harms, start)...)
	SetEnd(i, evidence.Time(last), g.IsOpen())
	SetOwnAlerts(record, alertsOf(record, impact.Harms))
	AddWithheld(i, evidence.Time(last), dailyReasons(impact.Harms))

	i.TelemetryLost = false

	switch {
	case IsTelemetryLost(g):
		setTelemetryLost(i)
	case FirstCause(i) == nil && i.GetFeedback() == nil:
		i.Title = strings.TrimSuffix(i.GetImpact().GetSummary(), ".")
	}

	if FirstCause(i) == nil && i.GetEnvironment() == "" {
		setLocation(i, &evidence.Snapshot{})
	}

	for _, id := range i.GetServiceIds() {
		allowFeedback(record, id)
	}
}

// dailyReasons has a sentence for each harm that would page if it did not occur every day.
func dailyReasons(harms []*incident.Harm) (reasons []string) {
	for _, h := range harms {
		if !h.Pages() && slices.ContainsFunc(h.Alerts, func(a *alert.Alert) bool { return a.IsDaily }) {
			reasons = append(reasons, text(h.Name())+" does not page, because it had the same symptom at this time on earlier days")
		}
	}

	return reasons
}

// IsTelemetryLost reports whether a group shows no fault, but only that telemetry is missing.
func IsTelemetryLost(g incident.Group) bool {
	return !slices.ContainsFunc(g.Deciding(), func(a *alert.Alert) bool { return a.Kind != detect.LostTelemetry })
}

// SetDiagnosis replaces the diagnosis of a record, whose alerts must have been set. Another SetGroup must follow.
func SetDiagnosis(record *diagnosisv1.IncidentRecord, scene *evidence.Snapshot, d result.Diagnosis) {
	i := record.GetIncident()
	previous := &diagnosisv1.Incident{Causes: i.GetCauses(), Cluster: i.GetCluster(), Timeline: i.GetTimeline()}

	d.Window.Fault = cmp.Or(d.Window.Fault, Fault(i))
	found := Diagnosis(scene, d)

	i.Title = found.GetTitle()
	i.Verdict = found.GetVerdict()
	i.Causes = found.GetCauses()
	i.RejectedCauses = found.GetRejectedCauses()
	i.Changes = found.GetChanges()
	i.Warnings = found.GetWarnings()

	setLocation(i, scene)
	KeepDetails(i, previous)

	if FirstCause(previous) != nil {
		RecordRevisions(i, previous)
	}

	setEvents(i, changed, changeEvents(d.Changes, Fault(i).Start)...)
	addResources(record, scene)

	for _, e := range scene.Entities {
		allowFeedback(record, e.ID)
	}

	for id := range d.Facts.Entities {
		allowFeedback(record, id)
	}
}

// allowFeedback records that an entity existed, so that feedback may name it.
func allowFeedback(record *diagnosisv1.IncidentRecord, id string) {
	if record.GetSymptoms() == nil {
		record.Symptoms = map[string]*diagnosisv1.IncidentRecord_Symptoms{}
	}

	record.Symptoms[id] = &diagnosisv1.IncidentRecord_Symptoms{}
}

// servicesOf returns the IDs of the cause, of the harmed services and of the services between them. They may repeat.
func servicesOf(i *diagnosisv1.Incident, g incident.Group) (ids []string) {
	if c := FirstCause(i); c != nil {
		ids = append(ids, c.GetServiceId())

		for _, id := range c.GetPropagationPath() {
			ids = append(ids, entity.Identified(id))
		}
	}

	for _, a := range g.Deciding() {
		switch {
		case a.ServiceID == "": // the loss of all telemetry keeps the services with which it has opened
			ids = append(ids, i.GetServiceIds()...)
		case a.Kind == detect.LostTelemetry:
			ids = append(ids, entity.Identified(a.OwnerID))
		default:
			for _, id := range a.Parties() {
				ids = append(ids, entity.Identified(id))
			}
		}
	}

	return ids
}

func severityOf(s alert.Severity) diagnosisv1.Severity {
	switch s {
	case alert.Critical:
		return diagnosisv1.Severity_SEVERITY_CRITICAL
	case alert.Warning:
		return diagnosisv1.Severity_SEVERITY_WARNING
	default:
		return diagnosisv1.Severity_SEVERITY_INFO
	}
}

// worstFirst returns the harms with the worst one at the front.
func worstFirst(impact incident.Impact) []*incident.Harm {
	others := slices.DeleteFunc(slices.Clone(impact.Harms), func(h *incident.Harm) bool { return h == impact.Worst })
	return slices.Insert(others, 0, impact.Worst)
}

// setOperations sets the operations to which rules apply.
func setOperations(record *diagnosisv1.IncidentRecord, impact incident.Impact) {
	record.Operations = nil

	for _, h := range worstFirst(impact) {
		addOperation(record, &diagnosisv1.HarmedOperation{
			ServiceId: h.ServiceID, Operation: text(h.Operation), Summary: text(h.String()), Severity: severityOf(h.Severity),
		})
	}
}

// setSignals sets the signals by which incidents are compared.
func setSignals(record *diagnosisv1.IncidentRecord, impact incident.Impact) {
	record.Signals = nil

	for _, h := range worstFirst(impact)[:min(len(impact.Harms), maxSignals)] {
		s := &diagnosisv1.IncidentRecord_Signal{
			Kind: string(h.Kind), Entity: h.ServiceID, Peer: h.OwnerID, Operation: text(h.Operation), Minor: !h.Pages(), Start: h.Start,
		}
		if h.CountsRequests() {
			s.Harm = string(h.Kind)
		}

		record.Signals = append(record.Signals, s)
	}
}

// harmEvents returns an event for the first harm of each service.
func harmEvents(harms []*incident.Harm, start int64) (events []*diagnosisv1.TimelineEvent) {
	isListed := map[string]bool{"": true}

	for _, h := range harms {
		if isListed[h.ServiceID] || len(events) == maxEventsPerKind {
			continue
		}

		isListed[h.ServiceID] = true
		name := entity.ServiceName(h.ServiceID)

		description := "Symptom in " + name + ": " + words(h.Kind)
		if h.Main.Class == detect.Entry && h.CountsRequests() {
			description = fmt.Sprintf("%s requests in %s", phrase.Capitalize(words(h.Kind)), phrase.Join(" ", name, text(phrase.Route(h.Operation))))
		}

		events = append(events, event(evidence.Time(max(start, h.Start)), affected, description))
	}

	return events
}

// alertsOf converts harms. Each keeps what the messages of the record have said about it.
func alertsOf(record *diagnosisv1.IncidentRecord, harms []*incident.Harm) (alerts []*diagnosisv1.IncidentAlert) {
	previous := map[incident.Key]*diagnosisv1.IncidentAlert{}
	hasAnnouncedPart := map[incident.Key]bool{}

	for _, a := range record.GetIncident().GetAlerts() {
		previous[keyOf(a)] = a
		hasAnnouncedPart[keyOf(a).Whole()] = hasAnnouncedPart[keyOf(a).Whole()] || a.GetAnnounced()
	}

	for n, h := range harms {
		a := &diagnosisv1.IncidentAlert{
			ServiceId: h.ServiceID, Operation: text(h.Operation), OwnerId: h.OwnerID, Kind: string(h.Kind), Chronic: h.IsChronic,
			Severity: severityOf(h.Severity), StartTime: timestamp(evidence.Time(h.Start)), LastTime: timestamp(evidence.Time(h.Last)),
		}
		if h.Resolved != 0 {
			a.ResolveTime = timestamp(evidence.Time(h.Resolved))
		}
		if n > 0 {
			a.Link = record.GetGroup().GetLinks()[h.Alerts[0].ID]
		}

		// The harm to a whole service and to one of its operations are the same news.
		key := keyOf(a)
		old := cmp.Or(previous[key], previous[key.Whole()])
		a.Announced = old.GetAnnounced() || a.GetOperation() == "" && hasAnnouncedPart[key]

		// Services log the failures that a message has already reported.
		if h.Kind == detect.NewErrorLog && h.Pages() && hasAnnouncedFailure(record.GetIncident(), h.ServiceID) {
			a.Announced = true
		}

		setError(a, old, h)

		alerts = append(alerts, a)
	}

	return alerts
}

// hasAnnouncedFailure reports whether a message has named failures that a service has, owns or passes on.
func hasAnnouncedFailure(i *diagnosisv1.Incident, id string) bool {
	isAffected := slices.Contains(i.GetServiceIds(), id)

	return slices.ContainsFunc(i.GetAlerts(), func(a *diagnosisv1.IncidentAlert) bool {
		isParty := a.GetServiceId() == id || a.GetOwnerId() == id
		return a.GetAnnounced() && detect.Kind(a.GetKind()) == detect.Failed && (isParty || isAffected)
	})
}

func keyOf(a *diagnosisv1.IncidentAlert) incident.Key {
	return incident.Key{
		ServiceID: a.GetServiceId(), Operation: a.GetOperation(), OwnerID: a.GetOwnerId(), Kind: detect.Kind(a.GetKind()), IsChronic: a.GetChronic(),
	}
}

// setError sets the error that prevails in a harm. old is the previous version of a, or nil.
func setError(a, old *diagnosisv1.IncidentAlert, h *incident.Harm) {
	a.Error = old.GetError()
	a.HasNewError = old.GetHasNewError()
	a.PrevailingErrorHashes = slices.Clone(old.GetPrevailingErrorHashes())

	isLog := h.Kind == detect.NewErrorLog
	errors := h.Errors()

	if len(errors) == 0 || !isLog && incident.ClassOf(h.Main) != detect.Failed {
		return
	}

	var recent float64

	for _, e := range errors {
		recent += e.Recent
		a.ErrorHashes = append(a.ErrorHashes, hashOf(e))
	}

	top := slices.MaxFunc(errors, func(a, b alert.Error) int { return cmp.Compare(a.Recent, b.Recent) })
	prevails := top.Recent >= minPrevailing && 2*top.Recent >= recent

	isFirst := len(a.GetPrevailingErrorHashes()) == 0
	isKnown := slices.Contains(a.GetPrevailingErrorHashes(), hashOf(top))

	if top.Template == "" || isKnown || !isFirst && !prevails {
		return
	}

	a.Error = summary.Shorten(errorText(cmp.Or(top.Text, top.Template)), maxErrorBytes)
	a.HasNewError = !isFirst && a.GetAnnounced()

	// The errors that have occurred together with it are no news either.
	for _, e := range errors {
		if e == top || e.Count >= minPrevailing {
			a.PrevailingErrorHashes = append(a.PrevailingErrorHashes, hashOf(e))
		}
	}

	a.PrevailingErrorHashes = slices.Compact(slices.Sorted(slices.Values(a.GetPrevailingErrorHashes())))
}

func hashOf(e alert.Error) uint32 { return crc32.ChecksumIEEE([]byte(e.Template)) }

// RedactGroup removes everything from stored alerts that may quote a span or log record. stored may be nil.
func RedactGroup(stored *diagnosisv1.IncidentRecord_Group) {
	if stored == nil {
		return
	}

	// Alerts that cannot be decoded or encoded are removed altogether.
	g, _ := incident.DecodeGroup(stored.GetAlerts())

	for _, a := range g {
		a.Redact()

		if a.Detail != "" {
			a.Detail = summary.Overflow
		}
	}

	stored.Alerts, _ = g.Encode()
	stored.GobAlerts = nil
}
