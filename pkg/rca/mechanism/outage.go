package mechanism

import (
	"regexp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

var loopbackAddress = regexp.MustCompile(`localhost|127\.0\.0\.1|::1\b`)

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
