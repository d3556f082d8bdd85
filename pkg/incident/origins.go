package incident

import (
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
)

// These numbers are guesses.
const (
	// minWaitSeconds separates a timeout from a request that fails at once.
	minWaitSeconds = 0.5
	// outlastTime is the time after a fault from which the remaining symptoms are not its aftermath.
	outlastTime = 2 * alert.Aftermath
)

// OtherOrigins returns the entities with paging alerts that the entity causeID does not explain, sorted. The cause explains its
// users, its dependencies, and the entities that have one of their errors. However, a slowdown and failures that occur at once do
// not explain each other.
func (g Group) OtherOrigins(causeID string, graph alert.Graph) (ids []string) {
	users, dependencies, system := graph.Users(causeID), graph.Dependencies(causeID), graph.Connected(causeID)

	// own has the symptoms that begin in the cause.
	own := slices.DeleteFunc(slices.Clone(g.Deciding()), func(a *alert.Alert) bool {
		return !hasOrigin(a) || !users[a.OwnerID] || !dependencies[a.OwnerID]
	})

	mayFail := len(own) == 0 || slices.ContainsFunc(own, func(a *alert.Alert) bool { return !isWait(a) })
	mayBeSlow := len(own) == 0 || slices.ContainsFunc(own, func(a *alert.Alert) bool { return a.Kind == detect.Slow || fact.IsTimeout(messageOf(a)) })

	isExplained := func(a *alert.Alert) bool {
		switch id := a.OwnerID; {
		case a.IsState():
			return users[id] || dependencies[id]
		case !hasOrigin(a): // work stops and errors are logged anywhere in the system of a fault
			return system[id] || !graph[id].IsTraced
		case users[id] && dependencies[id]:
			return true
		case users[id]: // retries delay the users of an entity that fails
			return isWait(a) || mayFail
		case dependencies[id], a.ClientID == causeID:
			return a.Kind != detect.Slow || mayBeSlow
		default:
			return false
		}
	}

	// The log of a service repeats its failures, and so does not explain them.
	explained := slices.DeleteFunc(slices.Clone(g.Deciding()), func(a *alert.Alert) bool { return !hasOrigin(a) || !isExplained(a) })

	for _, a := range g {
		if a.Pages() && a.OwnerID != "" && !isExplained(a) && !explained.quotes(a) {
			ids = append(ids, a.OwnerID)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// WithoutOrigins returns the alerts that begin in none of some entities. It returns g if none of those alerts has an origin and
// pages, because the entities then have the only fault.
func (g Group) WithoutOrigins(ids []string) Group {
	rest := slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return slices.Contains(ids, a.OwnerID) })

	if !slices.ContainsFunc(rest, func(a *alert.Alert) bool { return a.Pages() && (hasOrigin(a) || a.IsState()) }) {
		return g
	}

	return rest
}

// Outlasting returns the alerts that begin in some entities and still fire, if the rest of the fault has resolved and those alerts
// have had symptoms long after it. Otherwise it returns nil.
func (g Group) Outlasting(ids []string) (alerts Group) {
	rest := g.WithoutOrigins(ids)
	if len(rest) == len(g) {
		return nil
	}

	var last int64

	for _, a := range rest.Deciding() {
		if hasOrigin(a) || a.IsState() {
			if a.IsFiring() {
				return nil
			}

			last = max(last, a.Last)
		}
	}

	for _, a := range g {
		if a.IsFiring() && slices.Contains(ids, a.OwnerID) {
			alerts = append(alerts, a)
		}
	}

	if !slices.ContainsFunc(alerts, func(a *alert.Alert) bool { return a.Pages() && between(last, a.Last) > outlastTime }) {
		return nil
	}

	return alerts
}

// isWait reports whether the requests of an alert with an origin are slow, or fail after some time and give no other reason.
func isWait(a *alert.Alert) bool {
	return a.Kind == detect.Slow || !givesReason(a) && a.Total.AddedSeconds >= minWaitSeconds*max(1, a.Total.Harmed)
}
