package change

import (
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

// relation is the way in which a workload can have a part in the fault of the cause.
type relation int

const (
	unrelated relation = iota
	// forwarding is that of a proxy without spans that delivers the failed calls to the cause.
	forwarding
	// competing is that of a client that can exhaust or lock the cause.
	competing
	// migrating is that of a Job with access to the database in which a statement fails.
	migrating
	// preceding is that of a resolver, if calls time out without showing how far they got.
	preceding
	// addressed is that of a workload whose address is in the harmed calls or their errors, such as a proxy without spans.
	addressed
	// own is that of the cause itself, and of the pod in which it is a sidecar.
	own
)

// relationOf returns the relation of the workload of an edit to the cause.
func (a *analysis) relationOf(e *evidence.Edit) relation {
	switch {
	case e.Entity == a.cause.Entity, a.isSidecarOf(e.Entity):
		return own
	case e.Resolver && a.failsLookups(e.Workload), a.isAddressed(e.Entity, e.Workload):
		return addressed
	case e.Resolver && a.mayWaitForLookups():
		return preceding
	case a.mayHaveMigrated(e):
		return migrating
	case a.competes(e):
		return competing
	case a.proxy.leadsTo(e.Workload) && !slices.Contains(a.cause.Path, e.Entity):
		return forwarding
	}
	return unrelated
}

var loopbackAddress = regexp.MustCompile(`(^|@)(localhost|127\.0\.0\.1|\[?::1\]?)(:\d+)?$`)

// isSidecarOf reports whether an entity calls the cause at a loopback address, which belongs to a part of its pods.
func (a *analysis) isSidecarOf(id string) bool {
	isLoopback := func(called address) bool { return loopbackAddress.MatchString(called.host) }

	return id == a.client() && (loopbackAddress.MatchString(entity.ServiceName(a.cause.Entity)) || slices.ContainsFunc(a.addresses, isLoopback))
}

// client returns the entity through which the cause harms requests, or "".
func (a *analysis) client() string {
	if len(a.cause.Path) < 2 {
		return ""
	}
	return a.cause.Path[1]
}

// calls reports whether spans or metrics show calls between two entities.
func (a *analysis) calls(caller, callee string) bool {
	return slices.ContainsFunc(a.snapshot.Edges, func(e evidence.Edge) bool { return e.Caller == caller && e.Callee == callee })
}

// hasFailedLookups reports whether the errors of the cause, or most of its failed calls, are those of DNS.
func (a *analysis) hasFailedLookups() bool {
	pattern := knowledge.Default().Symptom("dns_errors").Text
	if pattern.MatchString(a.errors) {
		return true
	}

	failed := a.sampleOf(a.cause.Entity).failed
	lookups := count(failed, func(s *evidence.Span) bool { return isCall(s) && pattern.MatchString(s.Error) })
	return lookups >= minSpans && 2*lookups > count(failed, isCall)
}

// failsLookups reports whether lookups fail, and may have gone to a resolver. A cache on the node forwards to any.
func (a *analysis) failsLookups(resolver evidence.Workload) bool {
	named, err := netip.ParseAddrPort(fact.ResolverIn(a.errors))
	isKnown := err == nil && named.Addr().IsGlobalUnicast() && len(resolver.Target.Addresses) > 0

	return a.hasFailedLookups() && (!isKnown || slices.Contains(resolver.Target.Addresses, named.String()))
}

// failsLookupOf reports whether lookups fail, and the errors quote the DNS name of a Service.
func (a *analysis) failsLookupOf(service kube.Object) bool {
	for _, match := range quotedHost.FindAllStringSubmatch(a.errors, -1) {
		host := match[1] + match[2]
		if host == service.Name || strings.HasPrefix(host+".", service.Name+"."+service.Namespace+".") {
			return a.hasFailedLookups()
		}
	}
	return false
}

// mayWaitForLookups reports whether the calls to the cause time out before they arrive, for no known reason.
func (a *analysis) mayWaitForLookups() bool {
	isUnreachable := a.cause.Mechanism == knowledge.Down || a.cause.Mechanism == knowledge.UnavailableDependency
	return isUnreachable && a.problem == nil && fact.IsTimeout(a.cause.ErrorText) && !resolvedAddress.MatchString(a.errors)
}

var (
	resolvedAddress = regexp.MustCompile(`\b\d{1,3}(\.\d{1,3}){3}:\d`)
	// quotedHost matches a host in an error, as one of two groups.
	quotedHost = regexp.MustCompile(`(?:://|\b(?:lookup|ENOTFOUND|EAI_AGAIN) )(\w[\w.-]*\w)|(\w[\w.-]*):\d{2,5}\b`)
)

// address is a host, with the entity that has called it.
type address struct {
	host   string
	client evidence.Entity
}

// isAddressed reports whether the harmed calls go to a workload that is not on their known path.
func (a *analysis) isAddressed(id string, w evidence.Workload) bool {
	if slices.Contains(a.cause.Path, id) {
		return false
	}

	return slices.ContainsFunc(a.addresses, func(called address) bool { return called.leadsTo(w) })
}

func (called address) leadsTo(w evidence.Workload) bool {
	isElsewhere := w.Cluster != "" && called.client.Cluster != "" && w.Cluster != called.client.Cluster
	return called.host != "" && !isElsewhere && w.Target.HasHost(called.host, called.client.Namespace)
}

// entity returns the entity with an ID, or the zero value.
func (a *analysis) entity(id string) evidence.Entity {
	for _, e := range a.snapshot.Entities {
		if e.ID == id {
			return e
		}
	}
	return evidence.Entity{}
}

// entryAddress returns the host through which the failed calls of the client reach the cause.
func (a *analysis) entryAddress() address {
	var calls []*evidence.Span

	for _, s := range a.sampleOf(a.client()).failed {
		if s.Peer == a.cause.Entity {
			calls = append(calls, s)
		}
	}
	return address{host: mainHost(calls), client: a.entity(a.client())}
}

// harmedAddresses returns the hosts in the errors of the cause, and those of the calls that fail or wait before a traced
// server handles them.
func (a *analysis) harmedAddresses() (all []address) {
	cause, client := a.entity(a.cause.Entity), a.entity(a.client())

	isDependency := cause.Kind != evidence.Service
	if isDependency {
		dependency := entity.ParseService(a.cause.Entity)

		cause = client
		if dependency.Namespace != "" {
			cause.Namespace = dependency.Namespace
		}

		all = append(all, address{host: dependency.Host(), client: cause})
	}

	for _, match := range quotedHost.FindAllStringSubmatch(a.errors, -1) {
		all = append(all, address{host: match[1] + match[2], client: cause})
	}

	// All services share the sample, so it may have none of these calls when the first page is due.
	for _, host := range a.countedHosts() {
		all = append(all, address{host: host, client: client})
	}

	all = append(all, address{host: mainHost(a.sampleOf(a.cause.Entity).unanswered()), client: cause})

	incoming := a.sampleOf(a.client()).unanswered()
	if a.cause.Mechanism == knowledge.Queueing {
		incoming = append(incoming, a.sampleOf(a.client()).succeeded...)
	}

	incoming = slices.DeleteFunc(incoming, func(s *evidence.Span) bool { return s.Peer != a.cause.Entity })
	return append(all, address{host: mainHost(incoming), client: client})
}

// countedHosts returns the hosts at which the facts count the failed calls of the client, where the ledger has another name for
// their target. The ledger charges the service that has answered at an address, whereas a fact may name a proxy before it.
func (a *analysis) countedHosts() (hosts []string) {
	for _, f := range a.diagnosis.Facts.Facts {
		isFailedCall := f.Source == fact.Spans && f.Caller != "" && f.Caller == a.client() && f.Harm > 0 && !f.IsDelay()

		if isFailedCall && f.IsClear() && a.entity(f.Entity).ID == "" {
			hosts = append(hosts, entity.ParseService(f.Entity).Host())
		}
	}

	return hosts
}

// unanswered returns the failed calls whose callee has no span.
func (s *sample) unanswered() (calls []*evidence.Span) {
	for _, span := range s.failed {
		if isCall(span) && !s.isAnswered[span] {
			calls = append(calls, span)
		}
	}
	return calls
}

// mainHost returns the host to which most of some calls go, or "".
func mainHost(calls []*evidence.Span) string {
	counts := map[string]int{}

	for _, s := range calls {
		host := hostOf(s)
		counts[host]++

		if counts[host] >= minSpans && 2*counts[host] > len(calls) {
			return host
		}
	}
	return ""
}

func hostOf(call *evidence.Span) string {
	if parsed, err := url.Parse(call.URL); err == nil && parsed.Host != "" {
		return parsed.Hostname()
	}
	return entity.ParseService(call.Peer).Host()
}

// competes reports whether the workload of an edit is a client of the cause, and the fault is one that a client can cause
// unnoticed. Spans show the load of a traced client, but not its idle connections.
func (a *analysis) competes(e *evidence.Edit) bool {
	if a.calls(e.Entity, a.cause.Entity) {
		return a.hasErrors("connection_limit")
	}
	if !slices.Contains(e.Workload.Dependencies, a.cause.Entity) {
		return false
	}

	isBusy := isDelay(a.cause.Mechanism) && a.cause.Mechanism != knowledge.Unknown
	timesOut := a.cause.Mechanism != knowledge.Down && fact.IsTimeout(a.cause.ErrorText)

	return isBusy || timesOut || a.hasErrors("connection_limit", "lock_errors", "memory_limit", "rate_limit_errors")
}

// mayHaveMigrated reports whether the workload of an edit is a Job that names the database of a refused statement.
func (a *analysis) mayHaveMigrated(e *evidence.Edit) bool {
	if !isBatch(e.Workload.Target.Object) {
		return false
	}

	if !fact.IsSchemaError(a.errors) {
		return false
	}

	for _, id := range e.Workload.Dependencies {
		failed := count(a.sampleOf(a.cause.Entity).failed, func(s *evidence.Span) bool { return s.Peer == id })
		if id == a.cause.Entity || failed > 0 {
			return true
		}
	}
	return false
}

// isRejectedOnTheWay reports whether most failed calls to the cause get a response that neither it has sent, nor says that
// it is unreachable. A proxy has then rejected them.
func (a *analysis) isRejectedOnTheWay() bool {
	calls := a.sampleOf(a.client())
	isToCause := func(s *evidence.Span) bool { return s.Peer == a.cause.Entity }

	rejected := count(calls.unanswered(), func(s *evidence.Span) bool { return isToCause(s) && !fact.IsUnprocessed(s.Error) })
	return rejected >= minSpans && 2*rejected > count(calls.failed, isToCause)
}

// hasErrors reports whether an error of the cause shows one of some symptoms.
func (a *analysis) hasErrors(kinds ...fact.Symptom) bool {
	for _, kind := range kinds {
		if knowledge.Default().Symptom(kind).Text.MatchString(a.errors) {
			return true
		}
	}
	return false
}

// addsLoad reports whether a field starts further clients, lets them open more connections, or changes the work of a Job.
func addsLoad(e *evidence.Edit, f kube.FieldChange) bool {
	isRaised := ifLowered(f, fewerReplicas) == none
	name := f.Path[strings.LastIndex(f.Path, ".")+1:]

	switch {
	case e.Operation == kube.Created:
		return e.Object == e.Workload.Target.Object
	case e.Operation != kube.Updated:
		return false
	case name == "replicas", name == "parallelism", poolSize.MatchString(f.Path):
		return isRaised
	case name == "suspend":
		return f.After != "true"
	case name == "schedule", name == "concurrencyPolicy":
		return true
	}
	return isBatch(e.Workload.Target.Object) && effectOf(e.Edit, f) >= behavior
}

func isBatch(o kube.Object) bool { return o.Kind == "Job" || o.Kind == "CronJob" }
