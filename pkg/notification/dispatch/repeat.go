package dispatch

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// failedKind is the kind of an alert about failed requests.
	failedKind = "failed"
	// passedTime is the time without a symptom after which another error of known requests is no news. It is a guess.
	passedTime = 10 * time.Second
)

// markRepeatedAlerts marks the pending alerts as announced that would tell receivers nothing new: no further requests,
// no further entity at fault and no further error.
func markRepeatedAlerts(i *diagnosisv1.Incident, now time.Time) {
	pending, _ := unannounced(i)
	sent := newLog(i)

	knownIDs := map[string]bool{"": true, sent.cause.GetServiceId(): true}

	var known []*diagnosisv1.IncidentAlert

	for _, a := range i.GetAlerts() {
		if a.GetAnnounced() {
			known = append(known, a)
			knownIDs[a.GetServiceId()] = true
			knownIDs[a.GetOwnerId()] = true
		}
	}

	for _, a := range pending {
		// The test of a rare route takes longer. Such an alert is no spread, because the page has counted its requests.
		precedesPage := a.GetStartTime() != nil && a.GetStartTime().AsTime().Before(sent.cause.GetTime().AsTime())
		isIncluded := slices.ContainsFunc(known, func(k *diagnosisv1.IncidentAlert) bool { return includes(k, a) })
		hasKnownEntities := knownIDs[a.GetServiceId()] && knownIDs[a.GetOwnerId()]

		// The restart for a fix gives the same requests another error for a moment.
		hasPassed := isIncluded && a.GetLastTime() != nil && now.Sub(a.GetLastTime().AsTime()) >= passedTime

		a.Announced = (precedesPage || isIncluded) && hasKnownEntities && (hasPassed || isErrorKnown(i, a))
	}
}

// includes reports whether a known alert is about the requests of a. Failures of a route that was only slow are new.
func includes(known, a *diagnosisv1.IncidentAlert) bool {
	isSameKind := known.GetKind() == a.GetKind()

	switch {
	case known.GetServiceId() != a.GetServiceId():
		return false
	case known.GetOperation() == "":
		return isSameKind
	default:
		return known.GetOperation() == a.GetOperation() && (isSameKind || a.GetKind() != failedKind)
	}
}

// isErrorKnown reports whether a has no error, or one that a message has quoted.
func isErrorKnown(i *diagnosisv1.Incident, a *diagnosisv1.IncidentAlert) bool {
	return slices.ContainsFunc(i.GetMessages(), func(m *diagnosisv1.IncidentMessage) bool { return event.Quotes(m.GetText(), a.GetError()) })
}
