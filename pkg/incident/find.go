package incident

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
)

const (
	// togetherTime is the distance up to which two alerts begin together.
	togetherTime = 30 * time.Second
	// SpreadTime is the time in which a fault reaches pools, queues and callers.
	SpreadTime = 2 * time.Minute
)

// connection is the evidence that an alert and an incident are in one system. A higher value is stronger.
type connection int

const (
	unconnected connection = iota
	// mayBeConnected means that the calls of one side are unknown, or that both have one host or one error.
	mayBeConnected
	connectedByCalls
	sharesEntity
)

// match says how well an alert fits an incident.
type match struct {
	pages, beginsTogether bool
	connection            connection
	// distance is the time between the onsets.
	distance time.Duration
}

// isBetter prefers an incident that pages, then a common onset, then the stronger connection, and then the nearer onset.
func (m match) isBetter(other match) bool {
	switch {
	case m.pages != other.pages:
		return m.pages
	case m.beginsTogether != other.beginsTogether:
		return m.beginsTogether
	default:
		return cmp.Or(cmp.Compare(m.connection, other.connection), cmp.Compare(other.distance, m.distance)) > 0
	}
}

// Find returns the index of the group to which an alert belongs and the reason, or -1 if the alert opens an incident. The groups
// must not be empty, and must not have the alert.
func Find(groups []Group, a *alert.Alert, graph alert.Graph) (index int, reason string) {
	var best match

	index = -1
	system := graph.Connected(a.Parties()...)

	for i, g := range groups {
		if !g.admits(a) {
			continue
		}

		onset, _ := g.Range()

		m := match{pages: g.Pages(), connection: g.connectionTo(a, system, graph), distance: between(onset, a.Start).Abs()}
		m.beginsTogether = m.distance <= togetherTime+max(a.Interval, g.Lead().Interval)

		belongs := m.connection != unconnected && (m.beginsTogether || g.isContinuedBy(a, graph))
		if belongs && (index < 0 || m.isBetter(best)) {
			index = i
			best = m
		}
	}

	switch {
	case index < 0:
		return -1, ""
	case best.beginsTogether:
		return index, "their symptoms began together."
	default:
		return index, fmt.Sprintf("%s has further symptoms of this fault.", cmp.Or(entity.ServiceName(a.OwnerID), "the system"))
	}
}

// admits reports whether an alert may join at all. Chronic failures have no onset, so they are never a part of a fault.
func (g Group) admits(a *alert.Alert) bool {
	if isChronic(a) != isChronic(g[0]) {
		return false
	}

	return g.IsOpen() || len(g.lastingUntil(a)) > 0 && !a.Pages()
}

// lastingUntil returns the deciding alerts whose symptoms had not ended when an alert began. Logs and metrics can outlast a fault,
// so they count only if no alert has an origin. A metric shows a fault only in its next point.
func (g Group) lastingUntil(a *alert.Alert) Group {
	lead := g.Lead()

	return slices.DeleteFunc(slices.Clone(g.Deciding()), func(other *alert.Alert) bool {
		return hasOrigin(other) != hasOrigin(lead) || between(other.Last, a.Start) > alert.Aftermath+a.Interval
	})
}

// connectionTo returns the connection with an alert. system has the entities that calls connect with that alert.
func (g Group) connectionTo(a *alert.Alert, system map[string]bool, graph alert.Graph) connection {
	parties := g.parties()

	switch {
	case slices.Contains(parties, a.OwnerID):
		return sharesEntity
	case slices.ContainsFunc(parties, func(id string) bool { return system[id] }):
		return connectedByCalls
	}

	// Only the spans of two origins show that no call leads from one to the other.
	lead := g.Lead()
	areApart := hasOrigin(a) && hasOrigin(lead) && graph[a.ServiceID].IsTraced && graph[lead.ServiceID].IsTraced
	shareHost := slices.ContainsFunc(graph[a.OwnerID].Hosts, func(host string) bool { return slices.Contains(graph[lead.OwnerID].Hosts, host) })

	if mayShareScope(a.OwnerID, lead.OwnerID) && (!areApart || shareHost || g.quotes(a)) {
		return mayBeConnected
	}

	return unconnected
}

// isContinuedBy reports whether an alert that did not begin with the group has no other origin and no other error.
func (g Group) isContinuedBy(a *alert.Alert, graph alert.Graph) bool {
	isSameSymptom := func(other *alert.Alert) bool {
		return other.OwnerID == a.OwnerID && ClassOf(other) == ClassOf(a) && (other.IsFiring() || a.Start <= other.Resolved)
	}

	if slices.ContainsFunc(g.Deciding(), isSameSymptom) && g.hasErrorOf(a) {
		return true
	}

	lasting := g.lastingUntil(a)
	if len(lasting) == 0 {
		return false
	}

	onset, last := g.Range()
	lead, parties := g.Lead(), lasting.parties()

	isSpreading := between(onset, a.Start) <= SpreadTime+a.Interval
	hasFailures := slices.ContainsFunc(lasting, showsFailures)

	switch {
	case !a.Pages():
		return isSpreading || slices.Contains(parties, a.OwnerID)
	case !hasOrigin(a):
		return isSpreading || slices.Contains(parties, a.OwnerID) && (hasFailures || !showsFailures(a))
	case !hasOrigin(lead): // the spans of requests that hang arrive late
		isAffected := slices.ContainsFunc(a.Parties(), func(id string) bool { return slices.Contains(parties, id) })
		return isAffected && (isSpreading || !hasFailures)
	case isSpreading && g.isTimeoutOf(a, graph):
		return true
	case ClassOf(a) == detect.Failed && !givesReason(a) && hasFailures && g.isUsedBy(a.OwnerID, graph): // the deeper spans are lost
		return true
	default: // an origin is slow while it recovers
		isRecovering := between(a.Start, last) <= alert.Aftermath
		return g.HasOrigin(a.OwnerID) && g.hasErrorOf(a) && (isSpreading || isRecovering)
	}
}

// isTimeoutOf reports whether an alert is about requests that have waited for an origin of the group. Outside that origin, only their
// message shows that.
func (g Group) isTimeoutOf(a *alert.Alert, graph alert.Graph) bool {
	if ClassOf(a) != detect.Failed || !isWait(a) {
		return false
	}

	isNear := g.HasOrigin(a.ClientID) || g.isUsedBy(a.OwnerID, graph)

	return g.HasOrigin(a.OwnerID) || isNear && fact.IsTimeout(messageOf(a))
}

func showsFailures(a *alert.Alert) bool {
	return ClassOf(a) == detect.Failed || a.Kind == detect.NewErrorLog
}

// isUsedBy reports whether an entity depends on another entity that is an origin of the group.
func (g Group) isUsedBy(user string, graph alert.Graph) bool {
	for id := range graph.Dependencies(user) {
		if id != user && g.HasOrigin(id) {
			return true
		}
	}

	return false
}

// HasOrigin reports whether the requests of a deciding alert that still fires fail or wait in an entity.
func (g Group) HasOrigin(id string) bool {
	return slices.ContainsFunc(g.Deciding(), func(a *alert.Alert) bool { return a.IsFiring() && hasOrigin(a) && a.OwnerID == id })
}

// IsConnected reports whether calls connect the entities of two groups.
func (g Group) IsConnected(other Group, graph alert.Graph) bool {
	system := graph.Connected(other.parties()...)
	return slices.ContainsFunc(g.parties(), func(id string) bool { return system[id] })
}

// mayShareScope reports whether nothing shows that two entities are in different namespaces or environments.
func mayShareScope(a, b string) bool {
	x, y := entity.ParseService(a), entity.ParseService(b)
	mayEqual := func(a, b string) bool { return a == b || a == "" || b == "" }

	return mayEqual(x.Namespace, y.Namespace) && mayEqual(x.Environment, y.Environment)
}

func between(from, to int64) time.Duration { return time.Duration(to-from) * time.Millisecond }
