package rank

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// compareCallers examines a callee whose symptoms only one caller measures. A fault of the callee
// would affect its other callers, and all instances of that one. If they are unaffected, the requests
// or the environment of the caller differ.
func (a *analysis) compareCallers(callee *node) {
	affected := slices.DeleteFunc(slices.Clone(callee.callers), func(n *node) bool { return !n.sees(callee, calleeKinds...).present() })
	if len(affected) != 1 || callee.reportsFault() || a.changedAtOnset(callee) || !callee.has(symptom.ErrorOrigin, symptom.CriticalPath) {
		return
	}
	caller := affected[0]
	seen := caller.sees(callee, calleeKinds...)
	hasControl := slices.ContainsFunc(callee.callers, func(n *node) bool { return n != caller && n.sees(callee, family(seen.Kind)...) != nil })
	changed := caller.has(newVersion) || a.changedAtOnset(caller)
	switch {
	case len(caller.instances()) > 0, caller.hasWorseVersion(), hasControl && (changed || callee.has(symptom.Unanswered)):
		a.blameCaller(caller, callee)
	case hasControl:
		callee.doubt = "Only the calls from " + caller.name() + " are affected. Check its credentials, queries and address for {entity}, and the data that only it uses."
	case changed:
		callee.doubt = "The only caller, " + caller.name() + ", was changed when the fault began. Check whether its requests to {entity} have changed."
	}
}

// reportsFault reports whether n has a symptom that does not depend on the calls of one caller.
func (n *node) reportsFault() bool {
	return slices.ContainsFunc(n.present(), func(f *finding) bool {
		ownRequests := n.Kind == evidence.Service && (f.Kind == symptom.Latency || f.Kind == symptom.Errors)
		ownSeries := f.Entity == n.ID && f.Series != nil && featureOf(f.definition) != Other
		return ownRequests || ownSeries || f.definition.Severity != "" || f.Kind == heldConnections || f.Kind == symptom.Silence
	})
}

// blameCaller moves the origin of the harm from a callee to the caller that alone is affected.
func (a *analysis) blameCaller(caller, callee *node) {
	for _, f := range callee.present() {
		if f.isShare() {
			o := derived(caller, f.Kind, "Calls to %s are affected only if they come from %s.", callee.name(), caller.cohortName())
			o.Score, o.ErrorText, o.Query, o.TraceIDs = f.Score, f.ErrorText, f.Query, f.TraceIDs
			a.addFinding(caller, o)
		}
	}
	for _, f := range callee.findings {
		f.Strength = 0
	}
	for _, skipped := range caller.callees {
		if !skipped.has(calleeKinds...) {
			skipped.dismiss(symptom.Silence) // the requests fail before they call it
		}
	}
	if version := caller.find(newVersion); version != nil {
		version.Score = clearScore // the caller now has a local symptom
	} else if a.changedAtOnset(caller) {
		a.addFinding(caller, derived(caller, newConfig, "The symptoms began when %s was restarted or changed.", caller.name()))
	}
	if !caller.hasWorseVersion() {
		caller.doubt = "Check the requests, credentials, address and network path with which {entity} calls " + callee.name() + "."
	}
}

// cohortName names the affected instances of n, or n itself.
func (n *node) cohortName() string { return cmp.Or(strings.Join(n.instances(), ", "), n.name()) }
