package changelist

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// rolloutTime is the time within which a reported and an observed deploy are the same.
	rolloutTime = 10 * time.Minute
	// exportInterval is the time for which a running version may send nothing.
	exportInterval = time.Minute
)

// observedDeploys returns the deploys that were not reported, in no particular order: the first telemetry
// of each version but the oldest, and the last telemetry of a version after which only older ones
// run. versions holds entities of kind VERSION, and is reordered.
func observedDeploys(versions []*assemblyv1.Entity, reported []*diagnosisv1.Change) (deploys []*diagnosisv1.Change) {
	add := func(at time.Time, from, to *assemblyv1.Entity, description string) {
		service := to.GetServiceIds()[0]
		for _, c := range reported {
			sameVersion := entity.MatchService(c.GetServiceId(), service) && c.GetVersion() == to.GetName()
			if sameVersion && c.GetTime().AsTime().Sub(at).Abs() < rolloutTime {
				return
			}
		}

		deploys = append(deploys, &diagnosisv1.Change{
			Time: timestamppb.New(at), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, Service: entity.ServiceName(service), ServiceId: service,
			PreviousVersion: from.GetName(), Version: to.GetName(), Description: description,
		})
	}

	start := func(v *assemblyv1.Entity) time.Time { return v.GetFirstSeenTime().AsTime() }
	slices.SortStableFunc(versions, func(a, b *assemblyv1.Entity) int { return start(b).Compare(start(a)) })

	byService := make(map[string][]*assemblyv1.Entity) // newest first
	for _, v := range versions {
		for _, service := range v.GetServiceIds() {
			byService[service] = append(byService[service], v)
		}
	}

	for _, list := range byService {
		for i, v := range list[:len(list)-1] {
			previous := previousVersion(list[i+1:], start(v).Add(-exportInterval))
			if start(previous).Before(start(v)) {
				add(start(v), previous, v, "first seen in telemetry")
			}

			end := v.GetLastSeenTime().AsTime()
			next := slices.IndexFunc(list, runsAt(end.Add(exportInterval)))
			if next > i {
				add(end, v, list[next], "rollback seen in telemetry")
			}
		}
	}
	return deploys
}

// previousVersion returns the newest version that ran at t, or the newest of all if none did. older
// is sorted newest first and is not empty.
func previousVersion(older []*assemblyv1.Entity, t time.Time) *assemblyv1.Entity {
	wasRunning := runsAt(t)
	for _, v := range older {
		if wasRunning(v) {
			return v
		}
	}
	return older[0]
}

// runsAt returns a function that reports whether a version has telemetry before and after t.
func runsAt(t time.Time) func(*assemblyv1.Entity) bool {
	return func(v *assemblyv1.Entity) bool {
		return !v.GetFirstSeenTime().AsTime().After(t) && !v.GetLastSeenTime().AsTime().Before(t)
	}
}
