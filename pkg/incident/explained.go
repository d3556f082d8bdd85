package incident

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
)

// minWidespreadOwners is the number of services from which slowdowns that begin together are one fault. Two may be a coincidence.
const minWidespreadOwners = 3

// Explained is a group that pages, with its first cause.
type Explained struct {
	Group
	// CauseID is the entity of the cause. Error is its error text, and Node the node of its only faulty replica. Both may be empty.
	CauseID, Error, Node string
	// Object identifies the Kubernetes object whose edit is the cause, and may be empty.
	Object string
}

// FindExplained returns the index of the incident to which a group belongs that is about to send its first page, and the reason,
// or -1. It knows the links that the alerts alone do not show. facts is the input of the explanation of next.
func FindExplained(earlier []Explained, next Explained, facts cause.Input, graph alert.Graph) (index int, reason string) {
	for i, other := range earlier {
		// Each has its own thing to fix, which says more than a shared node or resolver does.
		if other.Object != "" && next.Object != "" && other.Object != next.Object {
			continue
		}

		reason := cmp.Or(
			timesOut(other, next, graph), sameAddress(other, next), sameNode(other, next),
			hiddenStore(other, next, facts, graph), widespreadSlowdown(other, next, facts),
		)

		if reason != "" {
			return i, reason
		}
	}

	return -1, ""
}

// SharesCause reports whether two groups whose explanations name the same entity are one fault. The ranking only guesses which
// stores a service without spans for them uses, so harm that begins later needs known calls.
func SharesCause(earlier, next Explained, graph alert.Graph) bool {
	earlierStart, _ := earlier.Range()
	nextStart, _ := next.Range()

	if max(nextStart-earlierStart, earlierStart-nextStart) > SpreadTime.Milliseconds() {
		return false
	}

	lead := next.Lead()
	isGuess := !lead.IsSymptom() && next.CauseID == earlier.Lead().OwnerID && !graph[next.CauseID].IsTraced && !areConnected(earlier.Group, next.Group, graph)

	return !isGuess || haveBegunTogether(earlier.Group, next.Group)
}

// timesOut links failures in the own code of a service with a slowdown for which it waits, unless their error gives another reason.
func timesOut(earlier, next Explained, graph alert.Graph) string {
	if fact.Specificity(next.Error) == fact.ReasonText && !fact.IsUnprocessed(next.Error) && !fact.IsLockError(next.Error) {
		return ""
	}

	failed := next.Lead()

	for _, slow := range earlier.anchors() {
		waits := slices.Contains(slow.Parties(), failed.OwnerID) && earlier.isSpreadingAt(failed)
		mayWait := slices.Contains(graph[failed.OwnerID].Uses, slow.OwnerID) && beginTogether(slow, failed)

		if needsErrorText(slow, failed) && mayExplain(slow, failed) && (waits || mayWait) {
			return fmt.Sprintf("%s waits for %s.", nameOf(failed.OwnerID), nameOf(slow.OwnerID))
		}
	}

	return ""
}

// sameAddress links the calls that begin to fail together at one address, or at one DNS resolver.
func sameAddress(earlier, next Explained) string {
	addressIn := func(text string) string { return cmp.Or(fact.ResolverIn(text), fact.AddressIn(text)) }

	// Each host has its own loopback address.
	address, err := netip.ParseAddrPort(addressIn(next.Error))
	if err != nil || address.Addr().IsLoopback() || addressIn(next.Error) != addressIn(earlier.Error) || !haveBegunTogether(earlier.Group, next.Group) {
		return ""
	}

	return fmt.Sprintf("Both began to fail at %s together.", address)
}

func sameNode(earlier, next Explained) string {
	if next.Node == "" || next.Node != earlier.Node || !haveBegunTogether(earlier.Group, next.Group) {
		return ""
	}

	return fmt.Sprintf("The only faulty replicas of %s and %s run on %s.", nameOf(next.CauseID), nameOf(earlier.CauseID), next.Node)
}

// hiddenStore links the harm in the own code of a service that has no spans for any store with the harm of a store near it.
func hiddenStore(earlier, next Explained, facts cause.Input, graph alert.Graph) string {
	if !areConnected(earlier.Group, next.Group, graph) || !haveBegunTogether(earlier.Group, next.Group) {
		return ""
	}

	for _, pair := range [][2]*alert.Alert{{earlier.Lead(), next.Lead()}, {next.Lead(), earlier.Lead()}} {
		user, store := pair[0], pair[1]

		isHidden := user.ClientID == "" && facts.HasHiddenStore(user.OwnerID) && facts.Entities[store.OwnerID].Kind == evidence.Database

		if isHidden && ClassOf(user) == ClassOf(store) {
			return fmt.Sprintf("%s has no spans for its queries, and its symptoms began together with the symptoms of %s.", nameOf(user.OwnerID), nameOf(store.OwnerID))
		}
	}

	return ""
}

// widespreadSlowdown links the slowdowns of one system if the own code of several services has become slow, as on overloaded hosts.
func widespreadSlowdown(earlier, next Explained, facts cause.Input) string {
	isSlow := func(a *alert.Alert) bool { return a.Kind == detect.Slow && a.ClientID == "" && !a.IsSymptom() }

	if !slices.ContainsFunc(earlier.Deciding(), isSlow) || !slices.ContainsFunc(next.Deciding(), isSlow) {
		return ""
	}

	owners := map[string]bool{}

	for _, a := range slices.Concat(earlier.Deciding(), next.Deciding()) {
		if isSlow(a) {
			owners[a.OwnerID] = true
		}
	}

	for _, f := range facts.Facts {
		if f.Symptom == fact.SelfTime && f.IsClear() {
			owners[f.Entity] = true
		}
	}

	if len(owners) < minWidespreadOwners || earlier.Lead().ServiceID != next.Lead().ServiceID || !haveBegunTogether(earlier.Group, next.Group) {
		return ""
	}

	return fmt.Sprintf("%d services became slow together.", len(owners))
}

// haveBegunTogether reports whether the first harm of two groups began together. The start of rare requests is uncertain, so
// any alert of the leading owner counts.
func haveBegunTogether(a, b Group) bool {
	for _, x := range a.leading() {
		if slices.ContainsFunc(b.leading(), func(y *alert.Alert) bool { return beginTogether(x, y) }) {
			return true
		}
	}

	return false
}

// leading returns the deciding alerts with the owner and the kind of the lead.
func (g Group) leading() Group {
	lead := g.Lead()
	return slices.DeleteFunc(slices.Clone(g.Deciding()), func(a *alert.Alert) bool { return a.OwnerID != lead.OwnerID || a.Kind != lead.Kind })
}

// areConnected reports whether the leads of two groups have a party in common, or calls between their parties.
func areConnected(a, b Group, graph alert.Graph) bool {
	near := graph.Around(a.Lead().Parties()...)
	return slices.ContainsFunc(b.Lead().Parties(), func(id string) bool { return near[id] })
}
