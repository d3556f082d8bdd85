package mechanism

import (
	"fmt"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// suspectResults returns the callees whose results may make the owner fail, although they report success.
func (a *analysis) suspectResults(charged symptom.Observation) (suspects []suspect) {
	if !a.isOwnFailure() || a.isDelay() || len(a.calls.Harmed()) == 0 || a.mayFollowChangeOfOwner() {
		return nil
	}

	// All instances get the same results.
	if len(charged.Instances) > 0 {
		return nil
	}

	for _, edge := range a.Snapshot.Edges {
		if edge.Caller == a.main.Owner && !edge.Async && !a.harmedRequestsOmit(edge.Callee) {
			suspects = append(suspects, a.suspectResult(charged, edge.Callee))
		}
	}
	return suspects
}

// suspectResult returns a callee of the failed requests if it was edited when they began, or if the owner cannot decode
// some data.
func (a *analysis) suspectResult(charged symptom.Observation, callee string) suspect {
	name, client := entity.ServiceName(callee), entity.ServiceName(a.main.Owner)

	s := a.dependency(callee, charged, wrongResults, fmt.Sprintf("Most failed requests of %s had a successful response from %s.", client, name))
	s.Check = "Compare the responses of {entity} with those before its change, and with what " + client + " expects."
	s.RivalCheck = "The failed requests had a response from " + name + ". Check whether its content has changed."

	switch edit := a.changeAtOnset(callee); {
	case edit != nil && edit.Kind == evidence.Deploy && edit.Version != "" && !a.failsAfterOtherVersion(edit):
		s.grade = indicated
	case edit != nil && edit.Kind.IsEdit() && edit.Version == "", symptom.IsDecodingError(charged.ErrorText):
		s.grade = possible
	default:
		return suspect{}
	}
	return s
}

// failsAfterOtherVersion reports whether requests of the owner also fail without a call to the version that a change deployed.
func (a *analysis) failsAfterOtherVersion(deploy *evidence.Change) bool {
	usesVersion := map[*evidence.Trace]bool{}

	for _, r := range a.Calls.To(deploy.Entity) {
		isNew := r.Callee.Version == deploy.Version || r.Callee.Version == "" && r.Start >= deploy.Time

		if isNew && r.Ending == call.Answered {
			usesVersion[r.Trace] = true
		}
	}

	harmed, others := a.calls.Harmed(), 0.0

	for _, r := range harmed {
		if !usesVersion[r.Trace] {
			others++
		}
	}
	return others > almostNone*float64(len(harmed))
}
