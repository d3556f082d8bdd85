package mechanism

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

var resolverAddress = regexp.MustCompile(` on (\S+:53)\b`)

func (a *analysis) isLookupError(text string) bool { return a.isErrorOf(dnsErrors, text) }

// isErrorOf reports whether the knowledge base assigns the text of an error to a symptom.
func (a *analysis) isErrorOf(kind symptom.Kind, text string) bool {
	pattern := a.Knowledge.Symptom(kind).Text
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

// rejectingCallee returns the service or dependency that has begun to reject the calls of the owner.
func (a *analysis) rejectingCallee(charged symptom.Observation, call *evidence.Span) rank.Located {
	client := entity.ServiceName(a.main.Owner)

	o := charged
	o.Entity = call.Peer
	o.Instances = nil
	o.ErrorText = call.Error
	o.Statement = fmt.Sprintf("In most failed requests, %s rejects a call from %s with %s.", entity.ServiceName(call.Peer), client, call.Error)
	return rank.Located{
		Entity: o.Entity, Kind: a.kindOf(o.Entity), Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Check whether {entity} was changed, or the credentials of " + client + " have expired.",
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
	if c.Part == evidence.PartSelf && symptom.IsFailedConnection(charged.ErrorText) {
		return charged.ErrorText
	}
	return a.connectionLog(c.Owner)
}

// connectionLog returns a new log record in which a service cannot connect to a server, or "".
func (a *analysis) connectionLog(id string) string {
	for _, o := range a.evidenceOf(id) {
		if o.Kind == symptom.ErrorLogs && o.Strength >= present && symptom.IsFailedConnection(o.ErrorText) {
			return o.ErrorText
		}
	}
	return ""
}

// unreachableDependency returns the server to which the owner cannot connect. That is an untraced system
// which has been in a bad state since the harm began, or else an unidentified one.
func (a *analysis) unreachableDependency(charged symptom.Observation, text string) rank.Located {
	if untraced := a.untracedCause([]string{a.main.Owner}, charged); untraced.Entity != "" && untraced.Kind != evidence.Host {
		return untraced
	}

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

// isOtherApplication reports whether an entity runs in another Kubernetes namespace than an owner, and is no part of
// the cluster itself. Some workload of a cluster is always in a bad state.
func (a *analysis) isOtherApplication(id, owner string) bool {
	namespaces := map[string]string{}
	for _, e := range a.Snapshot.Entities {
		if e.Kind == evidence.Service {
			namespaces[e.ID] = e.Namespace
		}
	}

	// A workload without telemetry is known only from its problems.
	for _, p := range a.Snapshot.Problems {
		if p.Entity == id {
			namespaces[id] = cmp.Or(namespaces[id], p.Object.Namespace)
		}
	}

	own, other := namespaces[owner], namespaces[id]
	return own != "" && other != "" && own != other && other != "kube-system"
}

// untracedCause returns the host of the owners, or a system that no span names, whose metrics show a
// fault that began with the harm. The result has no entity if there is none.
func (a *analysis) untracedCause(owners []string, charged symptom.Observation) rank.Located {
	var best *symptom.Observation
	for i := range a.Observations {
		o := &a.Observations[i]
		beganWithHarm := o.Onset.Sub(a.Fault.Range.Start).Abs() <= baseline.Smoothing
		if o.Strength < present || !beganWithHarm || !a.mayDelay(o, owners) || a.isOtherApplication(o.Entity, charged.Entity) {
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
