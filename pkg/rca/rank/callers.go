package rank

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// invalidRequest matches the responses with which a working database refuses credentials or a
// statement: SQLSTATE classes 28 and 42, and their equivalents in MySQL and Redis.
var invalidRequest = regexp.MustCompile(`(?i)authentication failed|access denied for|permission denied for|NOAUTH|WRONGPASS|WRONGTYPE|` +
	`syntax error|SQL syntax|(column|relation|function|table) \S+ does(n't| not) exist|unknown (column|command)|wrong number of arguments`)

// compareCallers examines a callee whose symptoms only one caller measures. A fault of the callee
// would affect its other callers, and all instances of that one. If they are unaffected, the requests
// or the environment of the caller differ.
func (a *analysis) compareCallers(callee *node) {
	affected := slices.DeleteFunc(slices.Clone(callee.callers), func(n *node) bool { return !n.sees(callee, calleeKinds...).present() })
	if len(affected) != 1 || callee.reportsFault() || a.changedAtOnset(callee) || !callee.has(symptom.ErrorOrigin, symptom.CriticalPath) {
		return
	}

	caller := affected[0]
	hasControl := slices.ContainsFunc(callee.callers, func(n *node) bool { return a.isSpared(n, caller, callee) })
	origin := callee.find(symptom.ErrorOrigin)
	isInvalid := origin.present() && invalidRequest.MatchString(origin.ErrorText)
	changed := caller.has(newVersion) || a.changedAtOnset(caller)
	// A recognized error, such as a full disk, may affect only the one caller that writes.
	isExplained := slices.ContainsFunc(callee.present(), func(f *finding) bool { return f.definition.Text != nil })
	switch {
	case isInvalid, len(caller.instances()) > 0, caller.hasWorseVersion(), hasControl && (changed && !isExplained || callee.has(symptom.Unanswered)):
		a.blameCaller(caller, callee)
	case hasControl:
		callee.doubt = "Only the calls from " + caller.name() + " are affected. Check its credentials, queries and address for {entity}, and the data that only it uses."
	case changed:
		callee.doubt = "The only caller, " + caller.name() + ", was changed when the fault began. Check whether its requests to {entity} have changed."
	}
}

// isSpared reports whether enough calls from n to callee show that they lack the symptom that those
// of another caller have. A caller with few calls shows no symptom even if all of them fail.
func (a *analysis) isSpared(n, affected, callee *node) bool {
	own, other := n.sees(callee, symptom.CallErrors), affected.sees(callee, failureKinds...)
	if !other.present() {
		own, other = n.sees(callee, symptom.CallLatency), affected.sees(callee, slowKinds...)
	}
	if n == affected || own == nil || own.Series != nil && eventsIn(own.Series, a.window.Fault) < minMissingCalls {
		return false
	}
	return own.During-own.Before < minRemainingShare*(other.During-other.Before)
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
			o.Score = f.Score
			o.ErrorText = f.ErrorText
			o.Query = f.Query
			o.TraceIDs = f.TraceIDs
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
