package rank

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Symptoms that the knowledge base defines.
const (
	dnsErrors symptom.Kind = "dns_errors"
	crashLoop symptom.Kind = "crash_loop"
)

var (
	resolverAddress = regexp.MustCompile(` on (\S+:53)\b`)
	// failedConnection matches the errors of a client whose server is gone.
	failedConnection = regexp.MustCompile(`(?i)connection refused|ECONNREFUSED|no route to host|(could not|cannot|failed to|unable to) connect`)
	networkAddress   = regexp.MustCompile(`[\w.-]*[a-zA-Z.][\w.-]*:\d{2,5}\b`)
)

// addResolver adds the DNS resolver as an entity if the lookups of several running destinations fail.
func (a *analysis) addResolver() {
	hasLookupErrors := func(n *node) bool { return n.has(dnsErrors) }
	destinations := slices.DeleteFunc(slices.Clone(a.nodes), func(n *node) bool {
		return !hasLookupErrors(n) || n.has(symptom.Silence) || n.badState() != nil || slices.ContainsFunc(n.callees, hasLookupErrors)
	})
	// Several callers may report the same name.
	if !slices.ContainsFunc(destinations, func(n *node) bool { return n.find(dnsErrors).ErrorText != destinations[0].find(dnsErrors).ErrorText }) {
		return
	}
	name := "DNS resolver"
	if match := resolverAddress.FindStringSubmatch(destinations[0].find(dnsErrors).ErrorText); match != nil {
		name += " " + match[1]
	}
	resolver := a.addDependency(name, destinations...)
	for _, n := range destinations {
		if origin := n.find(symptom.ErrorOrigin); origin.present() {
			origin.Score = 1 // the destinations share the errors
		}
		a.moveFindings(n, resolver, dnsErrors, symptom.ErrorOrigin, symptom.OwnErrors, symptom.Unanswered)
	}
}

// followExit blames the dependency whose failed connection stopped n. If n was changed, the address
// may be wrong instead. Restarts follow from the exit.
func (a *analysis) followExit(n *node) {
	stopped := n.has(symptom.Unanswered, symptom.Silence, crashLoop)
	if !stopped || n.Kind != evidence.Service || n.has(newVersion, newConfig) || !n.has(crashLoop) && a.changedAtOnset(n) {
		return
	}
	text := a.exitLog(n)
	if logs := n.find(symptom.ErrorLogs); logs.present() {
		text = cmp.Or(text, logs.ErrorText)
	}
	address := networkAddress.FindString(text[strings.LastIndex(text, "dial")+1:])
	if !failedConnection.MatchString(text) {
		return
	}
	var dependency *node
	for _, callee := range n.callees {
		if callee.has(failureKinds...) || callee.badState() != nil || address != "" && strings.HasSuffix(callee.name(), address) {
			dependency = callee
		}
	}
	if dependency == nil {
		// Otherwise n may have been restarted with a wrong address, which only Kubernetes would show.
		hasUnidentified := slices.ContainsFunc(n.callees, func(callee *node) bool { return entity.Identified(callee.ID) != callee.ID })
		if !hasUnidentified && !n.has(crashLoop) {
			n.doubt = "Check the address in the last error of {entity}, and whether that dependency is running."
			return
		}
		dependency = a.addDependency(entity.Unidentified(n.ID, ""), n)
	}
	o := derived(dependency, symptom.ErrorOrigin, "%s stopped after a connection failed.", n.name())
	o.ErrorText = text
	a.addFinding(dependency, o)
	a.moveFindings(n, dependency, symptom.Unanswered)
	n.dismiss(symptom.ErrorOrigin, symptom.OwnErrors, symptom.CodePath)
	n.victim = true
	dependency.doubt = "Send the metrics of {entity}, to show whether it is down or its address is wrong."
}

// addDependency adds an entity that only error messages show.
func (a *analysis) addDependency(id string, callers ...*node) *node {
	n := a.node(id)
	n.Kind = evidence.External
	for _, caller := range callers {
		a.addEdge(caller, n)
	}
	a.nodes = slices.SortedFunc(maps.Values(a.byID), compareIDs)
	return n
}

func (a *analysis) moveFindings(from, to *node, kinds ...symptom.Kind) {
	for _, f := range from.present() {
		if slices.Contains(kinds, f.Kind) {
			a.addFinding(to, f.Observation)
		}
	}
	from.dismiss(kinds...)
}

// findFaultyHosts implicates a host if most of its services, and at least two, have symptoms of their
// own only there. They could also have independent faults, so further evidence must point to the host.
func (a *analysis) findFaultyHosts() {
	residents, affected := map[string][]*node{}, map[string][]*node{}
	for _, n := range a.nodes {
		for _, i := range n.Instances {
			if i.Host != "" && n.Kind != evidence.Host && n.measured() && !slices.Contains(residents[i.Host], n) {
				residents[i.Host] = append(residents[i.Host], n)
			}
		}
		host := common(a.affectedInstances(n), func(i evidence.Instance) string { return i.Host })
		if host != "" && n.Kind != evidence.Host && n.hasOwnSymptoms() {
			affected[host] = append(affected[host], n)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(affected)) {
		services := affected[host]
		if len(services) < 2 || 2*len(services) <= len(residents[host]) {
			continue
		}
		healthyElsewhere := slices.ContainsFunc(services, func(n *node) bool {
			return n.has(someInstances) && slices.ContainsFunc(n.Instances, func(i evidence.Instance) bool { return i.Host != host })
		})
		onlyAffectedHost := len(services) > 2 && len(affected) == 1 && len(residents) > 1
		// A service that uses more resources itself may be the reason why the host has none left.
		machine := a.byID[host]
		exhausted := machine != nil && machine.has(resourceKinds...) && !slices.ContainsFunc(services, func(n *node) bool { return n.has(resourceKinds...) })
		if !healthyElsewhere && !onlyAffectedHost && !exhausted {
			continue
		}
		for _, n := range services {
			n.host = host
			if !healthyElsewhere && !exhausted {
				n.doubt = "Check the resource usage of {node}. Its services may also be affected because they depend on each other."
			}
			a.addFinding(n, derived(n, oneNode, "%d of the %d services on %s have symptoms only on that node.", len(services), max(len(services), len(residents[host])), host))
			if exhausted {
				a.addFinding(n, machine.find(resourceKinds...).Observation)
			}
		}
		if exhausted {
			machine.dismiss(resourceKinds...)
		}
	}
}

// hasOwnSymptoms reports whether n has a symptom that none of its known dependencies explains.
func (n *node) hasOwnSymptoms() bool {
	return slices.ContainsFunc(n.present(), (*finding).local) || !n.connected() && n.has(impactKinds...)
}
