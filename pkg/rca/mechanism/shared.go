package mechanism

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// SharesCause reports whether two faults that began together have one cause: the same entity, or a host
// to which both are confined.
func (r Result) SharesCause(other Result) bool {
	isSameEntity := r.Cause.Entity != "" && r.Cause.Entity == other.Cause.Entity
	return isSameEntity || r.host != "" && r.host == other.host
}

// hostOf returns the host of all harmed instances of a service that is unharmed on other hosts, or "".
func (a *analysis) hostOf(service string) string {
	harmed := a.harmedInstances(service)

	var harmedHosts, otherHosts []string
	for _, e := range a.Snapshot.Entities {
		for _, i := range e.Instances {
			switch {
			case e.ID != service:
			case slices.Contains(harmed, i.ID):
				harmedHosts = append(harmedHosts, i.Host)
			case i.Seen.Overlaps(a.Fault.Range):
				otherHosts = append(otherHosts, i.Host)
			}
		}
	}

	harmedHosts = slices.Compact(harmedHosts)
	if len(harmedHosts) != 1 || len(otherHosts) == 0 || slices.Contains(otherHosts, harmedHosts[0]) {
		return ""
	}
	return harmedHosts[0]
}

// confinedWithOwner returns the owners whose own harm is confined to the same host as that of the main owner.
func (a *analysis) confinedWithOwner() (services []string) {
	host := a.hostOf(a.main.Owner)
	for _, s := range a.Fault.Shares {
		isOwnHarm := s.LargestCharge().Part == evidence.PartSelf
		if host != "" && isOwnHarm && a.hostOf(s.Owner) == host && !slices.Contains(services, s.Owner) {
			services = append(services, s.Owner)
		}
	}
	return services
}

// faultyHost returns the host of the main owner as the cause.
func (a *analysis) faultyHost(charged symptom.Observation) rank.Located {
	cause := a.owner(charged)
	cause.Node = a.hostOf(a.main.Owner)
	cause.Share = 1

	statement := fmt.Sprintf("%d services are harmed only in their instances on %s.", len(a.confinedWithOwner()), cause.Node)
	cause.Observations = append(cause.Observations, a.observation(oneNode, cause.Entity, statement))
	return cause
}

// starvesClient reports whether calls are delayed because their client lacks the CPU time to send them and
// to read the responses. Their transit time includes that wait.
func (a *analysis) starvesClient() bool {
	c := a.charge
	isTransit := a.isDelay() && c.Part == evidence.PartTransit && !a.isUnanswered()
	return isTransit && a.has(c.Client, symptom.CPU) && !a.has(c.Owner, symptom.CPU) && a.hasOneHarmedClient()
}

func (a *analysis) starvedClient(charged symptom.Observation) rank.Located {
	o := charged
	o.Kind = stalls
	o.Entity = a.charge.Client
	o.Instances = nil
	return rank.Located{
		Entity: o.Entity, Kind: evidence.Service, Share: a.share(), Observations: append(a.evidenceOf(o.Entity), o),
		Doubt: "Check whether {entity} is throttled, or the network delays its calls.",
	}
}
