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

// minCoincidence is the least number of entities whose shared symptom suggests a common cause. With no
// further evidence it takes more, because two affected services are often a caller and its callee.
const minCoincidence = 2

var (
	resolverAddress = regexp.MustCompile(` on (\S+:53)\b`)
	// failedConnection matches the errors of a client whose server is gone.
	failedConnection = regexp.MustCompile(`(?i)connection (to \S+ )?refused|ECONNREFUSED|no route to host|(could not|cannot|failed to|unable to) connect`)
	networkAddress   = regexp.MustCompile(`[\w.-]*[a-zA-Z.][\w.-]*:\d{2,5}\b`)
)

// addResolver adds the DNS resolver as an entity if the lookups of several running destinations fail.
func (a *analysis) addResolver() {
	hasLookupErrors := func(n *node) bool { return n.has(dnsErrors) }
	destinations := slices.DeleteFunc(slices.Clone(a.nodes), func(n *node) bool {
		return !hasLookupErrors(n) || n.has(symptom.Silence) || n.badState() != nil || slices.ContainsFunc(n.callees, hasLookupErrors)
	})
	// Entities whose own requests fail may be callers that report the same name.
	isOtherName := func(n *node) bool {
		return n != destinations[0] && (!n.has(symptom.Errors) || n.find(dnsErrors).ErrorText != destinations[0].find(dnsErrors).ErrorText)
	}
	if !slices.ContainsFunc(destinations, isOtherName) {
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

// followConnectionError blames the dependency whose failed connections stop n or fail its requests. If
// n was changed, the address may be wrong instead. Restarts in a crash loop follow from the exit.
func (a *analysis) followConnectionError(n *node) {
	stopped := n.has(symptom.Unanswered, symptom.Silence, crashLoop)
	text := a.reasonOfFailure(n, stopped)
	changed := n.has(newVersion, newConfig) || !n.has(crashLoop) && a.changedAtOnset(n)
	if n.Kind != evidence.Service || changed || !failedConnection.MatchString(text) {
		return
	}

	address := networkAddress.FindString(text[strings.LastIndex(text, "dial")+1:])
	i := slices.IndexFunc(n.callees, func(callee *node) bool {
		return callee.has(failureKinds...) || callee.badState() != nil || address != "" && strings.HasSuffix(callee.name(), address)
	})
	hasUnidentified := slices.ContainsFunc(n.callees, func(callee *node) bool { return entity.Identified(callee.ID) != callee.ID })
	var dependency *node

	switch {
	case i >= 0 && !stopped:
		return // the causal graph connects them
	case i >= 0:
		dependency = n.callees[i]
	case stopped && !hasUnidentified && !n.has(crashLoop):
		// It may have been restarted with a wrong address, which only Kubernetes would show.
		n.doubt = "Check the address in the last error of {entity}, and whether that dependency is running."
		return
	default:
		dependency = a.addDependency(entity.Unidentified(n.ID, ""), n)
	}
	a.moveFindings(n, dependency, symptom.Unanswered, symptom.OwnErrors)
	a.addFinding(dependency, derived(dependency, symptom.ErrorOrigin, "%s fails because it cannot connect to %s.", n.name(), dependency.name()))

	for _, f := range dependency.findings {
		if f.Entity == dependency.ID || f.Peer == n.ID {
			f.ErrorText = text
		}
	}

	n.victim = true
	dependency.doubt = "Send the metrics of the server that the error names, to show whether it is down or its address is wrong."
}

// reasonOfFailure returns the message with which n has stopped or fails most of its failed requests,
// or "".
func (a *analysis) reasonOfFailure(n *node, stopped bool) string {
	logs, h := n.find(symptom.ErrorLogs), n.measureHarm()
	switch origin := n.find(symptom.ErrorOrigin); {
	case stopped && logs.present():
		return cmp.Or(a.exitLog(n), logs.ErrorText)
	case stopped:
		return a.exitLog(n)
	case origin.present() && failedConnection.MatchString(origin.ErrorText):
		return origin.ErrorText
	case logs.present() && h.failures*h.rate > 0 && share(logs.During, h.failures*h.rate) == 1:
		return logs.ErrorText
	}
	return ""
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
		if len(services) < minCoincidence || 2*len(services) <= len(residents[host]) {
			continue
		}

		healthyElsewhere := slices.ContainsFunc(services, func(n *node) bool {
			return n.has(someInstances) && slices.ContainsFunc(n.Instances, func(i evidence.Instance) bool { return i.Host != host })
		})
		// The services of a host share its network, which their callers measure.
		sharedPath := !slices.ContainsFunc(services, func(n *node) bool { return !n.has(symptom.Transit) || n.has(symptom.SelfTime) })
		onlyAffectedHost := (len(services) > minCoincidence || sharedPath) && len(affected) == 1 && len(residents) > 1
		// A service that uses more resources itself may be the reason why the host has none left.
		machine := a.byID[host]
		busy := machine != nil && machine.has(resourceKinds...)
		exhausted := busy && !slices.ContainsFunc(services, func(n *node) bool { return n.has(resourceKinds...) })
		if !healthyElsewhere && !onlyAffectedHost && !exhausted {
			for _, n := range services {
				if busy {
					n.doubt = "Check which processes use the resources of " + host + ", where most services are affected."
				}
			}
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
