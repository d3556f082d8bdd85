// Package changelist merges reported changes, the changes of incidents and the deploys that the
// versions of services show.
package changelist

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Merge returns the changes of the service with a name or ID, or of all services if it is empty, latest
// first. Each event occurs once. versions holds entities of kind VERSION, and is reordered.
func Merge(service string, reported []*diagnosisv1.Change, incidents []*diagnosisv1.Incident, versions []*assemblyv1.Entity) []*diagnosisv1.Change {
	all := slices.Clone(reported)
	bySecond := map[int64][]*diagnosisv1.Change{}
	for _, c := range reported {
		second := c.GetTime().GetSeconds()
		bySecond[second] = append(bySecond[second], c)
	}

	for _, incident := range incidents {
		for _, c := range incident.GetChanges() {
			second := c.GetTime().GetSeconds()
			if !containsEvent(bySecond[second], c) {
				bySecond[second] = append(bySecond[second], c)
				all = append(all, c)
			}
		}
	}

	all = append(all, observedDeploys(versions, all)...)

	var selected []*diagnosisv1.Change
	for _, c := range all {
		// A reported change can have a name where the argument is an ID.
		if entity.MatchService(service, c.GetServiceId()) || c.GetServiceId() == entity.ServiceName(service) {
			selected = append(selected, c)
		}
	}

	slices.SortStableFunc(selected, func(a, b *diagnosisv1.Change) int { return b.GetTime().AsTime().Compare(a.GetTime().AsTime()) })
	return selected
}

// containsEvent reports whether one of the changes in the second of c describes the same event.
func containsEvent(simultaneous []*diagnosisv1.Change, c *diagnosisv1.Change) bool {
	for _, other := range simultaneous {
		isSameTarget := other.GetInstance() == c.GetInstance() && other.GetObject().GetName() == c.GetObject().GetName()
		if other.GetKind() == c.GetKind() && isSameTarget && entity.MatchService(other.GetServiceId(), c.GetServiceId()) {
			return true
		}
	}
	return false
}
