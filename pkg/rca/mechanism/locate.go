package mechanism

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// changeDelay is the time that a change may need to take effect and to appear in the ledger.
	changeDelay = 20 * time.Second
	// metricDelay is the time by which a metric may show a fault earlier or later than the ledger does.
	metricDelay = 75 * time.Second
)

// Symptoms that the knowledge base defines.
const (
	stalls          symptom.Kind = "stalls"
	heldConnections symptom.Kind = "held_connections"
	amplification   symptom.Kind = "amplification"
	dnsErrors       symptom.Kind = "dns_errors"
	oneNode         symptom.Kind = "one_node"
	failedCalls     symptom.Kind = "failed_calls"
)

// failedConnection matches the errors of a client whose server is gone.
var failedConnection = regexp.MustCompile(`(?i)connection (to \S+ )?refused|ECONNREFUSED|no route to host|(could not|cannot|failed to|unable to) connect`)

// unavailable matches the errors of a call that its server did not process.
var unavailable = regexp.MustCompile(`(?i)connect|reset|closed|\bEOF\b|EPIPE|broken pipe|unreachable|unavailable|shut(ting )?down|` +
	`starting up|terminat|time(d )?out|deadline|no (servers|responders)|\b50[234]\b`)

var resolverAddress = regexp.MustCompile(` on (\S+:53)\b`)

// locate returns the entity whose fault gives the owner its charge, which is usually the owner.
func (a *analysis) locate(charged symptom.Observation) rank.Located {
	switch {
	case a.Fault.Owner == "" && a.isLookupError(charged.ErrorText):
		return a.resolver(charged)
	case a.retriesOverloadOwner():
		return a.retryingClient(charged)
	case a.repeatsCalls():
		return a.repeatingClient(charged)
	case len(a.confinedToOneHost()) > 1:
		return a.faultyHost(charged)
	case a.starvesClient():
		return a.starvedClient(charged)
	case a.Fault.Owner == "":
		return a.untracedCause(a.Fault.Owners(), charged)
	case a.exhaustsPool():
		return a.waitingClient(charged)
	case a.followsChangeOfOnlyClient():
		return a.changedClient(charged)
	case a.harmsSomeClientInstances(charged):
		return a.clientInstances(charged)
	}

	if text := a.connectionError(charged); text != "" {
		return a.unreachableDependency(charged, text)
	}

	cause := a.owner(charged)
	if charged.Kind != symptom.SelfTime || a.isWorking() {
		return cause
	}

	if missing := a.unfinishedCallees(); len(missing) == 1 {
		return a.hangingDependency(charged, missing[0])
	}

	if untraced := a.untracedCause([]string{a.main.Owner}, charged); untraced.Entity != "" {
		return untraced
	}

	if a.measures(a.main.Owner, symptom.CPU) {
		cause.Doubt = "The CPU usage of {entity} did not rise, so it waits for something that is not traced. Instrument its clients, pools and locks."
	}
	return cause
}

// owner returns the owner as the cause.
func (a *analysis) owner(charged symptom.Observation) rank.Located {
	c := a.charge
	cause := rank.Located{Entity: c.Owner, Kind: c.OwnerKind, Share: a.share(), Observations: append(a.evidenceOf(c.Owner), charged)}

	switch {
	case a.Fault.FaultyDependency != "":
		cause.Doubt = "Check whether this follows from the fault of " + entity.ServiceName(a.Fault.FaultyDependency) + ", on which {entity} depends."
	case charged.Kind == symptom.Lag && a.main.Kind == harm.Unfinished:
		cause.Doubt = "Check whether {entity} has stopped consuming, or only its spans are missing."
	case a.main.Kind == harm.Degraded:
		cause.Doubt = "The requests report success. Check whether users see the errors of {entity}, or a fallback hides them."
	case a.main.Kind == harm.Rejected:
		cause.Doubt = "Check whether the callers of {entity} began to send invalid requests."
	case a.isFailure() && c.Part == evidence.PartSelf && a.wasChangingAtOnset(a.client()) && a.changeAtOnset(c.Owner) == nil:
		cause.Doubt = "The errors began when " + entity.ServiceName(a.client()) + " was changed. Check whether its requests to {entity} have changed."
	case a.isFailure() && c.Part == evidence.PartSelf && a.rejectedCall() != nil:
		call := a.rejectedCall()
		cause.Doubt = fmt.Sprintf("In most failed requests, %s rejects a call from {entity} with %s. Check the credentials and the requests of {entity}, and whether %[1]s was changed.",
			entity.ServiceName(call.Peer), call.Error)
	case a.answersWithError(charged):
		answered := charged
		answered.Kind = failedCalls
		answered.Statement = entity.ServiceName(c.Owner) + " is running, and answers the calls with an error."
		cause.Observations = append(cause.Observations, answered)
		cause.Doubt = "The error can be a fault of {entity} or of its client. Check which of them was changed."
	case charged.Kind == symptom.CallLatency && c.Part == evidence.PartPool:
		cause.Observations = append(cause.Observations, a.observation(heldConnections, c.Owner, "Its calls hold their connections for longer."))
	}

	// A call that succeeds after its request has timed out is slow, and not failed.
	succeedsLate := a.isDelay() && c.OwnerKind != evidence.Service && len(charged.TraceIDs) > 0 && charged.ErrorText == ""
	if a.isFailure() && succeedsLate {
		cause.Doubt = cmp.Or(cause.Doubt, "Requests time out before {entity} answers. Check whether it is paused, locked or overloaded.")
	} else if a.isFailure() && c.Client != "" {
		edge := charged
		edge.Kind = symptom.CallErrors
		edge.Entity = c.Client
		edge.Peer = c.Owner
		edge.Statement = a.main.String()
		edge.During = a.main.Harmed / a.main.Requests
		cause.Observations = append(cause.Observations, edge)
	}

	if dependency := a.delayedDependency(); dependency != "" && charged.Kind != symptom.CallLatency {
		statement := fmt.Sprintf("The calls from %s to %s became slower at the same time.", entity.ServiceName(c.Owner), entity.ServiceName(dependency))
		cause.Observations = append(cause.Observations, a.observation(stalls, c.Owner, statement))
	}
	return cause
}

// answersWithError reports whether a dependency without spans fails calls with an error that neither shows
// an outage nor is in the knowledge base.
func (a *analysis) answersWithError(charged symptom.Observation) bool {
	isFailedCall := charged.Kind == symptom.ErrorOrigin && a.charge.OwnerKind != evidence.Service && a.isFailure()
	if !isFailedCall || charged.ErrorText == "" || unavailable.MatchString(charged.ErrorText) || a.hasBadState(a.charge.Owner) {
		return false
	}

	for _, s := range a.Knowledge.Symptoms {
		if s.Text != nil && s.Text.MatchString(charged.ErrorText) {
			return false
		}
	}
	return true
}

// unfinishedCallees returns a charge of each dependency without spans whose usual calls from the owner are
// missing while requests hang in the owner. A call has no span until it ends.
func (a *analysis) unfinishedCallees() (missing []*evidence.Charge) {
	// minHangSeconds is the time from which a call may outlast the analysis of its request.
	const minHangSeconds = 1

	if a.usage.during.secondsPerCall() < minHangSeconds {
		return nil
	}

	for _, c := range harm.AllCharges(a.main.Entry) {
		u := a.usageOf(c)
		isCall := c.Client == a.main.Owner && c.Part == evidence.PartDependency && c.OwnerKind != evidence.Service
		if isCall && minCallFactor*u.during.calls/a.usage.during.calls < u.before.calls/a.usage.before.calls {
			missing = append(missing, c)
		}
	}
	return missing
}

func (a *analysis) hangingDependency(charged symptom.Observation, c *evidence.Charge) rank.Located {
	o := charged
	o.Kind = symptom.Unanswered
	o.Entity = c.Owner
	o.Instances = nil
	o.Statement = fmt.Sprintf("Requests hang in %s, and their usual calls to %s do not end.", entity.ServiceName(c.Client), entity.ServiceName(c.Owner))
	return rank.Located{
		Entity: c.Owner, Kind: c.OwnerKind, Share: a.share(), Observations: append(a.evidenceOf(c.Owner), o),
		Doubt: "Check whether {entity} answers. " + entity.ServiceName(c.Client) + " may also be blocked before it makes the call.",
	}
}

func (a *analysis) isLookupError(text string) bool {
	pattern := a.Knowledge.Symptom(dnsErrors).Text
	return pattern != nil && pattern.MatchString(text)
}

// resolver returns the DNS resolver as the cause of failed calls to several names.
func (a *analysis) resolver(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = dnsErrors
	o.Entity = "DNS resolver"
	o.Statement = fmt.Sprintf("The calls to %d dependencies began to fail together, with errors of DNS lookups.", len(a.Fault.Owners()))
	if match := resolverAddress.FindStringSubmatch(o.ErrorText); match != nil {
		o.Entity += " " + match[1]
	}
	return rank.Located{Entity: o.Entity, Kind: evidence.External, Share: 1, Observations: []symptom.Observation{o}}
}

// delayedDependency returns an owner whose calls from the main owner are part of the fault, or "".
func (a *analysis) delayedDependency() string {
	for _, s := range a.Fault.Shares {
		if s.Kind == harm.Slow && s.Owner != a.main.Owner && s.LargestCharge().Client == a.main.Owner && s.LargestCharge().Part != evidence.PartQueue {
			return s.Owner
		}
	}
	return ""
}

// isWorking reports whether the owner has run short of a resource, or has a new version or state that
// may explain its time.
func (a *analysis) isWorking() bool {
	for _, o := range a.evidenceOf(a.main.Owner) {
		if o.Strength >= present && slices.Contains([]symptom.Kind{symptom.CPU, symptom.Memory, symptom.Disk, symptom.PoolWait}, o.Kind) {
			return true
		}
	}
	return a.changeAtOnset(a.main.Owner) != nil
}

func (a *analysis) measures(id string, kind symptom.Kind) bool {
	return slices.ContainsFunc(a.Observations, func(o symptom.Observation) bool { return o.Entity == id && o.Kind == kind })
}

// repeatsCalls reports whether successful requests became slow while they make more calls to the owner.
func (a *analysis) repeatsCalls() bool {
	isCall := a.charge.Part != evidence.PartQueue && !a.isUnanswered()
	return a.main.Kind == harm.Slow && isCall && a.usage.hasMoreCalls() && a.client() != "" && !a.has(a.client(), symptom.Retries)
}

// retriesOverloadOwner reports whether the retries of a client multiply the load on a service that is slow.
// Retries to an owner that fails at its usual speed only follow from its fault.
func (a *analysis) retriesOverloadOwner() bool {
	// ordinaryAmplification is slightly above the three attempts of common retry policies.
	const ordinaryAmplification = 3.5

	isAmplified := a.usage.during.callsPerRequest() >= ordinaryAmplification*a.usage.before.callsPerRequest()
	isSlow := a.isDelay() || a.has(a.main.Owner, symptom.Latency, symptom.SelfTime)
	return a.charge.OwnerKind == evidence.Service && isAmplified && isSlow && a.has(a.client(), symptom.Retries)
}

func (a *analysis) retryingClient(charged symptom.Observation) rank.Located {
	retries := charged
	retries.Kind = symptom.Retries
	retries.Entity = a.client()
	retries.Peer = a.main.Owner
	retries.Instances = nil
	retries.Statement = a.callsStatement()

	load := retries
	load.Kind = amplification
	return rank.Located{
		Entity: retries.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(retries.Entity), retries, load),
	}
}

func (a *analysis) callsStatement() string {
	return fmt.Sprintf("A request makes %.3g calls from %s to %s instead of %.3g.",
		a.usage.during.callsPerRequest(), entity.ServiceName(a.client()), entity.ServiceName(a.main.Owner), a.usage.before.callsPerRequest())
}

// client returns the service that calls the owner for the main entry, or "".
func (a *analysis) client() string {
	if a.charge.Client != "" {
		return a.charge.Client
	}

	for _, c := range a.main.Charges {
		if c.Part == evidence.PartTransit {
			return c.Client
		}
	}
	return ""
}

// firstRepeater returns the service nearest to the owner that makes more calls without receiving more.
func (a *analysis) firstRepeater() string {
	path := a.path(a.main.Owner)
	for _, id := range path[1:] {
		receivesMore := slices.ContainsFunc(harm.AllCharges(a.main.Entry), func(c *evidence.Charge) bool {
			return c.Owner == id && c.Part == evidence.PartSelf && a.usageOf(c).hasMoreCalls()
		})
		if !receivesMore {
			return id
		}
	}
	return path[len(path)-1]
}

func (a *analysis) repeatingClient(charged symptom.Observation) rank.Located {
	client := a.firstRepeater()
	o := charged
	o.Kind = symptom.CodePath
	o.Entity = client
	o.Instances = nil
	o.Statement = a.callsStatement()

	// The additional calls use CPU time, which is not a fault of its own.
	var observations []symptom.Observation
	for _, other := range a.evidenceOf(client) {
		if other.Kind != symptom.CPU {
			observations = append(observations, other)
		}
	}

	cause := rank.Located{Entity: client, Kind: evidence.Service, Share: 1, Observations: append(observations, o)}
	if a.changeAtOnset(client) == nil {
		cause.Doubt = "Check the hit ratio of the caches of {entity}, and whether its requests have become larger."
	}
	return cause
}

// exhaustsPool reports whether a client waits for connections although its calls are as fast as before.
func (a *analysis) exhaustsPool() bool {
	if a.charge.Part != evidence.PartPool || !a.isDelay() {
		return false
	}

	for _, c := range a.main.Charges {
		if c.Part == evidence.PartDependency && a.usageOf(c).hasSlowerCalls() {
			return false
		}
	}
	return !a.hasBadState(a.main.Owner)
}

func (a *analysis) waitingClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = symptom.PoolWait
	o.Entity = a.charge.Client
	o.Peer = a.charge.Owner
	return rank.Located{Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o)}
}

// followsChangeOfOnlyClient reports whether the calls of one client began to fail with its own change,
// while nothing else shows a fault of the owner.
func (a *analysis) followsChangeOfOnlyClient() bool {
	c := a.charge
	isRefused := a.isFailure() && c.Client != "" && c.Part != evidence.PartTransit
	if !isRefused || a.changeAtOnset(c.Client) == nil || a.changeAtOnset(c.Owner) != nil {
		return false
	}

	return a.hasOneHarmedClient() && !a.hasBadState(c.Owner) && !a.stoppedSending(c.Owner)
}

func (a *analysis) changedClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = symptom.ErrorOrigin
	o.Entity = a.charge.Client
	o.Instances = nil
	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Check whether other clients can use " + entity.ServiceName(a.charge.Owner) + ", and the address and credentials in the configuration of {entity}.",
	}
}

// harmsSomeClientInstances reports whether the owner serves the other instances of its only harmed client as usual.
func (a *analysis) harmsSomeClientInstances(charged symptom.Observation) bool {
	isCall := a.charge.Client != "" && a.charge.Part != evidence.PartQueue
	return isCall && len(charged.Instances) == 0 && !a.hasBadState(a.main.Owner) && len(a.harmedInstances(a.charge.Client)) > 0 && a.hasOneHarmedClient()
}

func (a *analysis) hasOneHarmedClient() bool {
	for _, s := range a.Fault.Shares {
		if s.Owner == a.main.Owner && s.LargestCharge().Client != a.charge.Client {
			return false
		}
	}
	return true
}

func (a *analysis) clientInstances(charged symptom.Observation) rank.Located {
	o := charged
	o.Entity = a.charge.Client
	o.Instances = a.harmedInstances(o.Entity)
	o.Kind = symptom.ErrorOrigin
	if a.isDelay() {
		o.Kind = symptom.Latency
	}

	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Compare the version, node and zone of the harmed instances of {entity} with those that " + entity.ServiceName(a.main.Owner) + " serves as usual.",
	}
}

// connectionError returns the message of a service that fails or has stopped because it cannot connect
// to a dependency, or "". If the service was changed, its address may be wrong instead.
func (a *analysis) connectionError(charged symptom.Observation) string {
	c := a.charge
	isOwnFailure := a.isFailure() && c.OwnerKind == evidence.Service && !a.isDelay()
	if !isOwnFailure || a.changeAtOnset(c.Owner) != nil {
		return ""
	}
	if c.Part == evidence.PartSelf && failedConnection.MatchString(charged.ErrorText) {
		return charged.ErrorText
	}

	for _, o := range a.evidenceOf(c.Owner) {
		if o.Kind == symptom.ErrorLogs && o.Strength >= present && failedConnection.MatchString(o.ErrorText) {
			return o.ErrorText
		}
	}
	return ""
}

func (a *analysis) unreachableDependency(charged symptom.Observation, text string) rank.Located {
	o := charged
	o.Kind = symptom.ErrorOrigin
	o.Entity = entity.Unidentified(a.main.Owner, "")
	o.Instances = nil
	o.ErrorText = text
	o.Statement = entity.ServiceName(a.main.Owner) + " fails because it cannot connect to a dependency."
	return rank.Located{
		Entity: o.Entity, Kind: evidence.External, Share: a.share(), Observations: []symptom.Observation{o},
		Doubt: "Send the metrics of the server that the error names, to show whether it is down or its address is wrong.",
	}
}

// changeAtOnset returns a deploy, configuration change or restart of an entity with which the fault began, or
// nil. The later instances of a rollout are no such change, because the first ones ran without harm.
func (a *analysis) changeAtOnset(id string) *evidence.Change {
	var running string
	for i := range a.Snapshot.Changes {
		c := &a.Snapshot.Changes[i]
		if c.Entity != id || c.Kind == evidence.Scale || c.Kind == evidence.Event {
			continue
		}

		isRunning := c.Kind == evidence.Deploy && c.Version != "" && c.Version == running
		if !isRunning && c.Time.Sub(a.Fault.Range.Start).Abs() <= changeDelay {
			return c
		}
		if c.Kind == evidence.Deploy {
			running = c.Version
		}
	}
	return nil
}

// wasChangingAtOnset is like changeAtOnset, but includes the later instances of a rollout.
func (a *analysis) wasChangingAtOnset(id string) bool {
	for _, c := range a.Snapshot.Changes {
		if c.Entity == id && c.Kind == evidence.Deploy && c.Time.Sub(a.Fault.Range.Start).Abs() <= changeDelay {
			return true
		}
	}
	return a.changeAtOnset(id) != nil
}

func (a *analysis) isState(kind symptom.Kind) bool {
	definition := a.Knowledge.Symptom(kind)
	return definition != nil && definition.Severity != ""
}

func (a *analysis) hasBadState(id string) bool {
	return slices.ContainsFunc(a.Observations, func(o symptom.Observation) bool { return o.Entity == id && a.isState(o.Kind) })
}

// stoppedSending reports whether the metrics of an entity have ended. Spans end with the calls.
func (a *analysis) stoppedSending(id string) bool {
	for _, o := range a.Observations {
		isMetrics := o.Series != nil && o.Series.Source == evidence.Metrics
		if o.Entity == id && o.Kind == symptom.Silence && o.Strength >= present && isMetrics {
			return true
		}
	}
	return false
}

// untracedCause returns the host of the owners, or a system that no span names, whose metrics show a
// fault that began with the harm. The result has no entity if there is none.
func (a *analysis) untracedCause(owners []string, charged symptom.Observation) rank.Located {
	var best *symptom.Observation
	for i := range a.Observations {
		o := &a.Observations[i]
		beganWithHarm := o.Onset.Sub(a.Fault.Range.Start).Abs() <= metricDelay
		if o.Strength < present || !beganWithHarm || !a.mayDelay(o, owners) {
			continue
		}
		if best == nil || o.Score > best.Score {
			best = o
		}
	}
	if best == nil {
		return rank.Located{}
	}

	return rank.Located{
		Entity: best.Entity, Kind: a.kindOf(best.Entity), Share: 1, Observations: a.evidenceOf(best.Entity),
		Doubt: "Only timing connects {entity} with the harm. Trace the calls of " + entity.ServiceName(charged.Entity) + " to confirm it.",
	}
}

// mayDelay reports whether a symptom of another entity can hold up the owners without appearing in their spans.
func (a *analysis) mayDelay(o *symptom.Observation, owners []string) bool {
	if a.kindOf(o.Entity) == evidence.Host {
		isShortage := o.Kind == symptom.CPU || o.Kind == symptom.Memory || o.Kind == symptom.Disk || a.isState(o.Kind)
		return isShortage && a.allRunOn(o.Entity, owners)
	}
	if a.sendsSpans(o.Entity) || o.Guessed || o.Peer != "" {
		return false
	}

	isWait := o.Kind == symptom.PoolWait || o.Kind == symptom.Latency || o.Kind == symptom.Disk
	return isWait && a.isDelay() || a.isState(o.Kind)
}

func (a *analysis) sendsSpans(id string) bool {
	return len(a.Snapshot.Windows(id, evidence.Spans)) > 0
}

// allRunOn reports whether each of the services has an instance on a host.
func (a *analysis) allRunOn(host string, services []string) bool {
	for _, e := range a.Snapshot.Entities {
		isOnHost := slices.ContainsFunc(e.Instances, func(i evidence.Instance) bool { return i.Host == entity.ServiceName(host) })
		if e.Kind == evidence.Service && slices.Contains(services, e.ID) && !isOnHost {
			return false
		}
	}
	return true
}
