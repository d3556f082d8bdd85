package mechanism

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/owner"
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

// confinedToOneHost returns the owners and clients in the fault whose harm is confined to the same host as
// that of the main owner or its client. That service is the first.
func (a *analysis) confinedToOneHost() (services []string) {
	var host string
	for _, s := range append([]owner.Share{a.main}, a.Fault.Shares...) {
		if s.Kind == harm.Missing {
			continue
		}

		part := analyze(a.Input, s)
		service := s.Owner
		if part.hostOf(service) == "" {
			service = part.charge.Client
		}

		own := part.hostOf(service)
		if len(services) == 0 {
			host = own
		}
		if host == "" {
			return nil
		}
		if own == host && !slices.Contains(services, service) {
			services = append(services, service)
		}
	}
	return services
}

// faultyHost returns the host to which the harm of several services is confined as the cause.
func (a *analysis) faultyHost(charged symptom.Observation) rank.Located {
	services := a.confinedToOneHost()
	cause := a.owner(charged)
	if services[0] != a.main.Owner {
		cause = a.clientInstances(charged)
	}

	cause.Node = a.hostOf(services[0])
	cause.Share = 1

	statement := fmt.Sprintf("%d services are harmed only in their instances on %s.", len(services), cause.Node)
	cause.Observations = append(cause.Observations, a.observation(oneNode, cause.Entity, statement))

	for _, o := range a.Observations {
		isShortage := o.Kind == symptom.CPU || o.Kind == symptom.Memory || o.Kind == symptom.Disk
		if isShortage && o.Strength >= present && a.kindOf(o.Entity) == evidence.Host && entity.ServiceName(o.Entity) == cause.Node {
			o.Entity = cause.Entity
			cause.Observations = append(cause.Observations, o)
		}
	}
	return cause
}
