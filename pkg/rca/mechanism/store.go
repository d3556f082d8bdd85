package mechanism

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// suspectStores returns each store whose fault began with the harm, although no harmed call connects the two. The owner has no
// spans for its queries, or it exited before it exported them. The other clients of the store show that fault.
func (a *analysis) suspectStores(charged symptom.Observation) (suspects []suspect) {
	for _, e := range a.Snapshot.Entities {
		if e.Kind != evidence.Database {
			continue
		}

		s := a.suspectStoppedStore(charged, e.ID)
		if s.grade == cleared {
			s = a.suspectSlowStore(charged, e.ID)
		}

		if s.grade == cleared {
			s = a.suspectBusyStore(charged, e.ID)
		}

		if s.grade != cleared {
			s.grade = demonstrated
			s.Share = 1
			s.Check = "Only timing connects {entity} with a part of the harm. Trace the queries of the harmed services, or read their last logs."

			suspects = append(suspects, s)
		}
	}
	return suspects
}

func (a *analysis) suspectStoppedStore(charged symptom.Observation, store string) suspect {
	isCalled := slices.Contains(a.Snapshot.Edges, evidence.Edge{Caller: a.main.Owner, Callee: store})
	hasExited := isCalled && a.isUnanswered() && !a.wasEditedAtOnset(a.main.Owner)
	isUntraced := !a.isDelay() && a.mayUseUntraced(store)

	if a.Fault.Owner == "" || !hasExited && !isUntraced {
		return suspect{}
	}

	text, isDown := a.wentDownAtOnset(store)
	if !isDown {
		return suspect{}
	}

	charged.ErrorText = text
	statement := fmt.Sprintf("%s became unreachable when %s began to fail.", entity.ServiceName(store), entity.ServiceName(a.main.Owner))

	s := a.dependency(store, charged, symptom.ErrorOrigin, statement)
	s.Rival = a.main.Owner

	return s
}

// suspectSlowStore returns a store whose calls have become slower by as much as a few queries would add to the owner.
func (a *analysis) suspectSlowStore(charged symptom.Observation, store string) suspect {
	const minCalls, maxQueries = 3, 5

	if !a.isDelay() || a.Fault.Owner == store || a.main.Owner != store && !a.mayUseUntraced(store) {
		return suspect{}
	}

	isNear := func(r *call.Row) bool {
		return r.Kind != call.Connect && incident.MayShareNamespace(r.Caller.Entity, a.main.Entry.Entity)
	}
	calls := call.Compare(a.Calls.To(store), call.Criteria{Window: a.main.Window, Harm: call.Delays, Keep: isNear})

	all, delay := calls.Tally(), calls.MeanExcess().Seconds()
	added := a.usage.during.secondsPerCall() - a.usage.before.secondsPerCall()

	isSlow := all.Harmed >= minCalls && all.Share() >= 1-almostNone && delay >= minTimeoutSeconds
	if !isSlow || 2*added < delay || added > maxQueries*delay {
		return suspect{}
	}

	// On a busy host, the own work of the traced clients would be slow too.
	if client := calls.Example().Caller.Entity; a.has(client, symptom.SelfTime) {
		return suspect{}
	}

	return a.dependency(store, charged, symptom.CallLatency, fmt.Sprintf("%.0f of %.0f sampled calls to %s at the same time were slow, by %s on average.",
		all.Harmed, all.Calls, entity.ServiceName(store), harm.FormatSeconds(delay)))
}

// suspectBusyStore returns a store in which statements have piled up since the owner began to wait.
func (a *analysis) suspectBusyStore(charged symptom.Observation, store string) suspect {
	if !a.isDelay() || a.Fault.Owner == "" || !a.mayUseUntraced(store) || !incident.MayShareNamespace(store, a.main.Owner) {
		return suspect{}
	}

	_, busy := a.serverLoad(store)
	if busy == "" {
		return suspect{}
	}

	s := a.dependency(store, charged, symptom.CallLatency, busy)
	s.Rival = a.main.Owner

	return s
}

// mayUseUntraced reports whether the own work of the owner may be that of a store. It has no spans for any store of that
// system, and nothing else explains its harm.
func (a *analysis) mayUseUntraced(store string) bool {
	if a.kindOf(store) != evidence.Database || a.tracesSystemOf(a.main.Owner, store) {
		return false
	}

	if a.isDelay() {
		return a.charge.Part == evidence.PartSelf && !a.isWorking() && !a.hasUnfinishedRequests()
	}
	return a.failsWithoutReason()
}

// failsWithoutReason reports whether the owner fails by itself, although it was not changed and its errors show no defect.
func (a *analysis) failsWithoutReason() bool {
	if !a.isOwnFailure() || a.avoided != "" || a.changeAtOnset(a.main.Owner) != nil {
		return false
	}

	example := a.example()
	return example != nil && (symptom.Specificity(example.Error) < symptom.ReasonText || symptom.IsUnprocessed(example.Error))
}

// tracesSystemOf reports whether a service has spans for its calls to any store of the same system as a given one.
func (a *analysis) tracesSystemOf(service, store string) bool {
	return slices.ContainsFunc(a.Snapshot.Edges, func(e evidence.Edge) bool { return e.Caller == service && systemOf(e.Callee) == systemOf(store) })
}

// systemOf returns the product in the ID of a store or a queue.
func systemOf(id string) string {
	system, _, _ := strings.Cut(entity.ServiceName(id), "@")
	return system
}

// hasUntestedStore reports whether the owner uses a store that no call has reached during the fault. A service also stops
// if it cannot reach that.
func (a *analysis) hasUntestedStore() bool {
	return slices.ContainsFunc(a.Snapshot.Edges, func(e evidence.Edge) bool {
		return e.Caller == a.main.Owner && a.kindOf(e.Callee) == evidence.Database && !a.answersAnyCall(e.Callee)
	})
}

// wentDownAtOnset reports whether a store has refused its exporter or its clients since about the start of the fault. It
// returns the error of those clients, if any.
func (a *analysis) wentDownAtOnset(store string) (errorText string, isDown bool) {
	// The harm may outlast the outage by a window.
	recovery := a.Fault.Range.End.Add(-baseline.Resolution)

	var refused []call.Row

	for _, r := range a.Calls.To(store) {
		switch {
		case r.Start > a.Fault.Range.End, !incident.MayShareNamespace(r.Caller.Entity, a.main.Owner):
		case symptom.IsFailedConnection(r.Error):
			refused = append(refused, r)
		case r.Ending == call.Answered && r.Kind != call.Connect && r.Start <= recovery:
			refused = nil
		}
	}

	if len(refused) > 0 {
		return refused[0].Error, refused[0].Start.Sub(a.Fault.Range.Start).Abs() <= baseline.Smoothing
	}

	for _, o := range a.Observations {
		if o.Entity == store && o.Kind == symptom.Unreachable && incident.MayShareNamespace(store, a.main.Owner) {
			return "", o.Onset.Sub(a.Fault.Range.Start).Abs() <= baseline.Smoothing
		}
	}
	return "", false
}

var loopbackAddress = regexp.MustCompile(`\blocalhost\b|\b127\.0\.0\.1|\B::1\b`)

// hasOutageWitness reports whether the store to which the owner cannot connect has a bad state, or refuses another client
// too. A change of the owner explains neither.
func (a *analysis) hasOutageWitness(charged symptom.Observation) bool {
	text := charged.ErrorText
	if !symptom.IsFailedConnection(text) {
		text = a.connectionLog(a.main.Owner)
	}

	named := a.dependencyIn(text)

	if faulty := a.untracedCause([]string{a.main.Owner}, charged); faulty.Kind == evidence.Database || faulty.Kind == evidence.Queue {
		if a.hasBadState(faulty.Entity) && (named == "" || named == faulty.Entity) {
			return true
		}
	}

	// A client that has lost its configuration connects to its own host.
	if named == "" || loopbackAddress.MatchString(text) || a.answersAnyCall(named) {
		return false
	}

	graph := incident.NewGraph(a.Snapshot)

	for _, o := range a.Observations {
		if o.Strength < present || o.Entity == named || !symptom.IsFailedConnection(o.ErrorText) || a.dependencyIn(o.ErrorText) != named {
			continue
		}

		// A caller may only quote the error of the owner.
		if o.Entity != a.main.Owner && !graph.Reaches(o.Entity, a.main.Owner) {
			return true
		}
	}
	return false
}

// answersAnyCall reports whether a sampled call to an entity succeeded well within the fault.
func (a *analysis) answersAnyCall(id string) bool {
	inner := evidence.Range{Start: a.Fault.Range.Start.Add(baseline.Resolution), End: a.Fault.Range.End.Add(-baseline.Resolution)}

	return slices.ContainsFunc(a.Calls.To(id), func(r call.Row) bool { return r.Ending == call.Answered && inner.Contains(r.Start) })
}

// severalClientsRefused returns a sentence if a dependency answers no call, and several services cannot connect to it.
// Otherwise it returns "".
func (a *analysis) severalClientsRefused() string {
	if a.charge.OwnerKind == evidence.Service || !a.calls.Mostly(call.Refused) || a.answersAnyCall(a.charge.Owner) {
		return ""
	}

	var clients []string

	for _, r := range a.calls.Harmed() {
		id := r.Caller.Entity
		if slices.Contains(clients, id) || !symptom.IsFailedConnection(r.Error) || a.isLookupError(r.Error) {
			continue
		}

		// One release can give all its services a wrong address.
		if a.changeAtOnset(id) == nil {
			clients = append(clients, id)
		}
	}

	if len(clients) < 2 {
		return ""
	}

	slices.Sort(clients)
	return fmt.Sprintf("Neither %s nor %s can connect to %s.", entity.ServiceName(clients[0]), entity.ServiceName(clients[1]), entity.ServiceName(a.charge.Owner))
}

// suspectsBehindPool returns the databases of an owner whose requests time out in a pool, unless they are known to be idle.
// Blocked queries fill a pool too, and have no spans.
func (a *analysis) suspectsBehindPool(charged symptom.Observation) (suspects []suspect) {
	if !a.isErrorOf(poolTimeout, charged.ErrorText) {
		return nil
	}

	for _, e := range a.Snapshot.Edges {
		if e.Caller != a.main.Owner || a.kindOf(e.Callee) != evidence.Database {
			continue
		}

		if idle, _ := a.serverLoad(e.Callee); idle == "" {
			const check = "A query has no span until it ends. Check whether a database has blocked queries of {entity}."
			suspects = append(suspects, suspect{grade: possible, Located: faulttype.Located{Entity: e.Callee, RivalCheck: check}})
		}
	}
	return suspects
}
