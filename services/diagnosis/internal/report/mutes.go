package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// IsActive reports whether a mute applies at a time.
func IsActive(m *diagnosisv1.Mute, t time.Time) bool {
	return !t.Before(m.GetCreateTime().AsTime()) && t.Before(m.GetEndTime().AsTime())
}

// MuteOf returns the mute that holds i, or nil. A muted caller does not hide the fault of its
// dependency, and a muted dependency covers its effects on the callers, but no other fault of the incident.
func MuteOf(i *diagnosisv1.Incident, mutes []*diagnosisv1.Mute, now time.Time) (found *diagnosisv1.Mute) {
	if !IsOpen(i) {
		now = i.GetEndTime().AsTime()
	}

	services := i.GetServiceIds()
	if cause := FirstCause(i); cause != nil && !isGuess(cause, i) {
		services = []string{cause.GetServiceId()}
	}

	at := location{namespace: i.GetNamespace(), environment: i.GetEnvironment()}
	if f := i.GetFeedback(); f != nil && !slices.Equal(services, []string{f.GetServiceId()}) {
		services = []string{f.GetServiceId()}
		at = location{}
	}

	for _, service := range slices.Concat(i.GetOtherOriginIds(), services) {
		found = findMute(mutes, service, at, now)
		if found == nil {
			return nil
		}
	}
	return found
}

// isGuess reports whether the first cause of an incident is neither likely nor the origin of an alert. The mute of such a suspect would
// hide the outage of another entity.
func isGuess(cause *diagnosisv1.Cause, i *diagnosisv1.Incident) bool {
	isOrigin := func(a *diagnosisv1.IncidentAlert) bool { return a.GetOwnerId() == cause.GetServiceId() }
	return i.GetVerdict() == diagnosisv1.Verdict_VERDICT_INCONCLUSIVE && !slices.ContainsFunc(i.GetAlerts(), isOrigin)
}

// IsMuted reports whether an active mute matches an entity. resource may be nil.
func IsMuted(id string, resource *diagnosisv1.IncidentRecord_Resource, mutes []*diagnosisv1.Mute, now time.Time) bool {
	return findMute(mutes, id, location{namespace: resource.GetNamespace()}, now) != nil
}

// location has the Kubernetes namespace and the environment of an incident. Either may be empty.
type location struct{ namespace, environment string }

// findMute returns the first active mute that matches a service in the given location, or nil.
func findMute(mutes []*diagnosisv1.Mute, service string, at location, now time.Time) *diagnosisv1.Mute {
	parsed := entity.ParseService(service)
	namespaces := []string{"", at.namespace, parsed.Namespace}
	environments := []string{"", cmp.Or(parsed.Environment, at.environment)}

	for _, m := range mutes {
		matchesLocation := slices.Contains(namespaces, m.GetNamespace()) && slices.Contains(environments, m.GetEnvironment())
		if IsActive(m, now) && entity.MatchService(m.GetService(), service) && matchesLocation {
			return m
		}
	}
	return nil
}
