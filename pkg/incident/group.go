package incident

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// SpreadTime is the time in which harm spreads to pools, queues and callers.
	SpreadTime = 2 * time.Minute
	// togetherTime is the distance up to which two harms begin together.
	togetherTime = 30 * time.Second
)

// Group holds the alerts of one incident, in the order in which they have joined.
type Group []*alert.Alert

// Deciding returns the alerts that page or, if there are none, all alerts. They decide the time and the state of the incident.
func (g Group) Deciding() Group {
	paging := slices.DeleteFunc(slices.Clone(g), func(a *alert.Alert) bool { return !a.Pages() })
	if len(paging) == 0 {
		return g
	}

	return paging
}

// IsOpen reports whether a deciding alert fires.
func (g Group) IsOpen() bool { return slices.ContainsFunc(g.Deciding(), (*alert.Alert).IsFiring) }

// Pages reports whether any alert is more than a notice.
func (g Group) Pages() bool { return slices.ContainsFunc(g, (*alert.Alert).Pages) }

// Range returns the time of the first and of the latest harm of the deciding alerts. g must not be empty.
func (g Group) Range() (start, last int64) {
	deciding := g.Deciding()
	start = deciding[0].Start

	for _, a := range deciding {
		start = min(start, a.Start)
		last = max(last, a.Last)
	}

	return start, last
}

// LeftoverLogs returns the error logs that page and continue after all other deciding alerts have resolved.
func (g Group) LeftoverLogs() (logs Group) {
	var others Group

	for _, a := range g {
		if a.Pages() && a.Kind != detect.NewErrorLog {
			others = append(others, a)
		}
	}

	if len(others) == 0 || others.IsOpen() {
		return nil
	}

	_, last := others.Range()

	for _, a := range g {
		if a.Kind == detect.NewErrorLog && a.Pages() && a.IsFiring() && a.Last > last+alert.Aftermath.Milliseconds() {
			logs = append(logs, a)
		}
	}

	return logs
}

// Lead returns the alert that says most about the fault: the first of the deciding alerts that has an owner, or else the first.
func (g Group) Lead() *alert.Alert { return g.Deciding().anchors()[0] }

// anchors returns the alerts that have an owner, or else the deciding ones. A symptom can have two unrelated causes, so it
// links no other owner.
func (g Group) anchors() Group {
	owned := slices.DeleteFunc(slices.Clone(g), (*alert.Alert).IsSymptom)
	if len(owned) == 0 {
		return g.Deciding()
	}

	return owned
}

// Find returns the index of the group to which an alert belongs and the reason, or -1 if it opens an incident. The groups
// must not be empty, and must not have the alert. It prefers a group that pages, then the strongest link, and then the first group.
func Find(groups []Group, a *alert.Alert, graph alert.Graph) (index int, reason string) {
	links := []func(Group, *alert.Alert, alert.Graph) string{
		sameHarm, sameOwner, loggedFailure, sameParties, sameError, sameRequests, dependency, sameClient, unknownProducer,
		sameNeighborhood, accompanies,
	}

	for _, pages := range []bool{true, false} {
		for _, link := range links {
			for i, g := range groups {
				if g.Pages() != pages || !g.admits(a) {
					continue
				}

				if reason := link(g, a, graph); reason != "" {
					return i, reason
				}
			}
		}
	}

	return -1, ""
}

// admits reports whether an alert may join at all. Chronic harm has no start, so it is never a part of a fault.
func (g Group) admits(a *alert.Alert) bool {
	if isChronic(a) != isChronic(g[0]) {
		return false
	}

	_, last := g.Range()

	return g.IsOpen() || a.Start <= last+alert.Aftermath.Milliseconds() && !a.Pages()
}

func isChronic(a *alert.Alert) bool { return a.Variant == detect.Chronic }

// sameHarm links the same harm of the same owner, for as long as the incident lasts. After a pause, it needs the same error.
func sameHarm(g Group, a *alert.Alert, _ alert.Graph) string {
	for _, other := range g {
		if other.OwnerID != a.OwnerID || ClassOf(other) != ClassOf(a) {
			continue
		}

		continues := a.Start <= other.Last+togetherTime.Milliseconds()
		if continues || other.IsFiring() && errorOf(a) == errorOf(other) {
			return fmt.Sprintf("%s has the same kind of symptom.", nameOf(a.OwnerID))
		}
	}

	return ""
}

// sameOwner links another kind of harm of the same owner, while the harm spreads.
func sameOwner(g Group, a *alert.Alert, _ alert.Graph) string {
	hasOwner := slices.ContainsFunc(g.anchors(), func(other *alert.Alert) bool { return other.OwnerID == a.OwnerID })
	if !hasOwner || !g.isSpreadingAt(a) {
		return ""
	}

	return fmt.Sprintf("%s has further symptoms.", nameOf(a.OwnerID))
}

// loggedFailure is sameParties for an error log and failed requests. It comes first, because the log would keep the incident of a
// concurrent slowdown open.
func loggedFailure(g Group, a *alert.Alert, graph alert.Graph) string {
	if a.Kind != detect.NewErrorLog || ClassOf(g.Lead()) != detect.Failed {
		return ""
	}

	return sameParties(g, a, graph)
}

// sameParties links harm that spreads between an owner and those who wait for it.
func sameParties(g Group, a *alert.Alert, _ alert.Graph) string {
	if !g.isSpreadingAt(a) {
		return ""
	}

	for _, other := range g.anchors() {
		switch {
		case needsErrorText(other, a):
		case slices.Contains(other.Parties(), a.OwnerID) && mayExplain(other, a):
			return fmt.Sprintf("%s waits for %s.", nameOf(a.OwnerID), nameOf(other.OwnerID))
		case slices.Contains(a.Parties(), other.OwnerID) && mayExplain(a, other):
			return fmt.Sprintf("%s waits for %s.", nameOf(other.OwnerID), nameOf(a.OwnerID))
		}
	}

	return ""
}

// mayExplain reports whether the harm of a dependency can cause other harm in its user. A slowdown explains no failure that
// occurs at once.
func mayExplain(dependency, user *alert.Alert) bool {
	const minWaitSeconds = 0.5

	failsAtOnce := user.Kind == detect.Failed && user.Total.AddedSeconds < minWaitSeconds*user.Total.Harmed

	failedBefore := user.Kind == detect.Failed && user.Start < dependency.Start-alert.Aftermath.Milliseconds()

	return ClassOf(dependency) != detect.Slow || !failsAtOnce && !failedBefore
}

// needsErrorText reports whether only the error of some failures can show that they follow from a slowdown. They begin in the own
// code of their owner, so they may be timeouts or another fault. FindExplained decides that.
func needsErrorText(slow, failed *alert.Alert) bool {
	return slow.Kind == detect.Slow && slow.Pages() && failsInOwnCode(failed) && failed.Pages()
}

func failsInOwnCode(a *alert.Alert) bool {
	return a.Kind == detect.Failed && a.ClientID == "" && !a.IsSymptom()
}

// sameError links the owners that begin to report one error together. Its source may have no spans.
func sameError(g Group, a *alert.Alert, _ alert.Graph) string {
	// minLength excludes the messages that say only that something has failed. The requests of one service need only the same
	// innermost error, which is at the end.
	const minLength, endLength = 40, 20

	message := errorOf(a)

	for _, other := range g.anchors() {
		theirs := errorOf(other)
		if len(message) < minLength || !beginTogether(a, other) || !mayShareScope(a.OwnerID, other.OwnerID) {
			continue
		}

		hasSameUser := a.ServiceID == other.ServiceID || a.ClientID != "" && a.ClientID == other.ClientID

		if theirs == message || hasSameUser && strings.HasSuffix(fullErrorOf(other), endOf(fullErrorOf(a), endLength)) {
			return fmt.Sprintf("%s and %s began to have the same error together.", nameOf(a.OwnerID), nameOf(other.OwnerID))
		}
	}

	return ""
}

// sameRequests links failures that continue in the same requests, but are charged to another owner without an error of its
// own. That happens when the spans of the first owner are lost.
func sameRequests(g Group, a *alert.Alert, _ alert.Graph) string {
	if a.Kind != detect.Failed || errorOf(a) != "" {
		return ""
	}

	for _, other := range g.anchors() {
		continues := (time.Duration(a.Start-other.Last)*time.Millisecond).Abs() <= alert.Aftermath && other.Last < a.Last

		if continues && other.Kind == a.Kind && other.Operation == a.Operation && a.Start > other.Start+togetherTime.Milliseconds() {
			return "The same requests continue to fail."
		}
	}

	return ""
}

// dependency links the harm in the own code of a service with harm that began together with it in something that it uses.
// It may wait for that without a span.
func dependency(g Group, a *alert.Alert, graph alert.Graph) string {
	for _, other := range g.anchors() {
		if needsErrorText(other, a) {
			continue
		}

		for _, pair := range [][2]*alert.Alert{{a, other}, {other, a}} {
			user, used := pair[0], pair[1]

			uses := graph[user.OwnerID].Uses

			if beginTogether(a, other) && (slices.Contains(uses, used.OwnerID) || slices.Contains(uses, used.ClientID)) && mayExplain(used, user) {
				return fmt.Sprintf("%s depends on %s, and their symptoms began together.", nameOf(user.OwnerID), nameOf(used.OwnerID))
			}
		}
	}

	return ""
}

// sameClient links the calls of one client to several targets that begin to fail together. A fault of the client or of its
// network is more probable than a fault of each target.
func sameClient(g Group, a *alert.Alert, _ alert.Graph) string {
	if a.ClientID == "" || ClassOf(a) != detect.Failed {
		return ""
	}

	for _, other := range g.anchors() {
		if other.ClientID == a.ClientID && ClassOf(other) == ClassOf(a) && beginTogether(a, other) {
			return fmt.Sprintf("The calls from %s to %s and to %s began to fail together.", nameOf(a.ClientID), nameOf(a.OwnerID), nameOf(other.OwnerID))
		}
	}

	return ""
}

// unknownProducer links jobs that stop with calls that begin to fail at that time, if the spans connect neither to a queue.
func unknownProducer(g Group, a *alert.Alert, graph alert.Graph) string {
	for _, other := range g.anchors() {
		for _, pair := range [][2]*alert.Alert{{a, other}, {other, a}} {
			jobs, calls := pair[0], pair[1]

			lacksProducer := jobs.Kind == detect.StoppedWork && jobs.Class == detect.Job && len(graph[jobs.OwnerID].UsedBy) == 0
			lacksTarget := failsInOwnCode(calls) && len(calls.Parts) > 0 && slices.Contains([]summary.Role{summary.Call, summary.Send}, calls.Parts[0].Role)

			if lacksProducer && lacksTarget && beginTogether(a, other) && mayShareScope(a.OwnerID, other.OwnerID) {
				return fmt.Sprintf("The jobs of %s stopped when calls from %s to an unknown target began to fail.", nameOf(jobs.OwnerID), nameOf(calls.OwnerID))
			}
		}
	}

	return ""
}

func beginTogether(a, b *alert.Alert) bool {
	return (time.Duration(a.Start-b.Start) * time.Millisecond).Abs() <= togetherTime+max(a.Interval, b.Interval)
}

// errorOf returns the start of the most frequent error of an alert, or "". An error has its arguments at its end.
func errorOf(a *alert.Alert) string {
	const length = 60

	message := fullErrorOf(a)

	return message[:min(length, len(message))]
}

func fullErrorOf(a *alert.Alert) string {
	if errors := a.Errors(); len(errors) > 0 {
		return errors[0].Template
	}

	return ""
}

func endOf(text string, length int) string { return text[max(0, len(text)-length):] }

// sameNeighborhood links harm that charges nobody with the harm near it.
func sameNeighborhood(g Group, a *alert.Alert, graph alert.Graph) string {
	if !g.isSpreadingAt(a) || !a.IsSymptom() && a.Pages() && !g.Lead().IsSymptom() && g.Pages() {
		return ""
	}

	near := graph.Around(a.Parties()...)

	// Work stops when any step before it has failed, which may be several queues or tables away.
	if a.Kind == detect.StoppedWork || g.Lead().Kind == detect.StoppedWork {
		near = graph.Around(slices.Collect(maps.Keys(graph.Around(slices.Collect(maps.Keys(near))...)))...)
	}

	for _, other := range g.Deciding() {
		if other.OwnerID == a.OwnerID && a.OwnerID != "" {
			return fmt.Sprintf("%s has further symptoms.", nameOf(a.OwnerID))
		}

		for id := range graph.Around(other.Parties()...) {
			if near[id] {
				return fmt.Sprintf("calls connect %s with %s, and their symptoms began together.", nameOf(a.OwnerID), nameOf(other.OwnerID))
			}
		}

		for _, pair := range [][2]*alert.Alert{{a, other}, {other, a}} {
			if id := pair[0].OwnerID; id != "" && graph.IsUnplaced(id) && mayShareScope(id, pair[1].OwnerID) {
				return fmt.Sprintf("the users of %s are unknown, and its symptoms began together with the symptoms of %s.", nameOf(id), nameOf(pair[1].OwnerID))
			}
		}
	}

	return ""
}

// accompanies links a notice or an error log with the harm that its owner has at the same time.
func accompanies(g Group, a *alert.Alert, _ alert.Graph) string {
	if a.Pages() && a.Kind != detect.NewErrorLog {
		return ""
	}

	for _, other := range g.Deciding() {
		if other.Pages() && other.Last >= a.Start && slices.Contains(other.Parties(), a.OwnerID) {
			return fmt.Sprintf("%s has further symptoms.", nameOf(a.OwnerID))
		}
	}

	return ""
}

// isSpreadingAt reports whether an alert begins with the harm of the group, or continues that harm when it ends.
func (g Group) isSpreadingAt(a *alert.Alert) bool {
	start, last := g.Range()
	aftermath := alert.Aftermath.Milliseconds()

	// A metric may show the harm only in its next point.
	spread := (SpreadTime + max(a.Interval, g.Lead().Interval)).Milliseconds()

	if start-spread <= a.Last && a.Start <= start+spread && a.Start < last-aftermath {
		return true
	}

	// New failures, and the harm of another owner, are another fault.
	lead := g.Lead()
	isNews := a.Pages() && !a.IsSymptom() && !lead.IsSymptom() && (a.OwnerID != lead.OwnerID || ClassOf(a) == detect.Failed)
	isAtEnd := last-aftermath <= a.Start && a.Start <= last+aftermath

	return isAtEnd && (!isNews || a.Start <= start+togetherTime.Milliseconds())
}

// ClassOf puts together the kinds of harm that an operator would call the same.
func ClassOf(a *alert.Alert) detect.Kind {
	switch {
	case a.Kind == detect.Slow, a.Kind == detect.Unfinished:
		return detect.Slow
	case a.IsSymptom():
		return a.Kind
	}

	return detect.Failed
}

// mayShareScope reports whether nothing shows that two entities are in different namespaces or environments.
func mayShareScope(a, b string) bool {
	x, y := entity.ParseService(a), entity.ParseService(b)
	mayEqual := func(a, b string) bool { return a == b || a == "" || b == "" }

	return mayEqual(x.Namespace, y.Namespace) && mayEqual(x.Environment, y.Environment)
}

func nameOf(id string) string { return entity.ServiceName(id) }
