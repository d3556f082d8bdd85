package mechanism

import (
	"fmt"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// missingTraffic explains requests that stop in front of a service that is running.
func (a *analysis) missingTraffic() Result {
	// The service is only the place where the absence shows.
	const share = 0.4

	title := "{entity} receives no requests"
	if a.main.Harmed < a.main.Requests {
		title = "{entity} receives far fewer requests than usual"
	}

	o := a.observation(symptom.TrafficDown, a.main.Owner, a.main.String())
	return Result{
		Where:   "In front of " + entity.ServiceName(a.main.Owner) + ".",
		Share:   entity.ServiceName(a.main.Owner) + " still sends telemetry, so the requests stop before they reach it.",
		Charged: o,
		Path:    []string{a.main.Owner},
		Cause: faulttype.Located{
			Entity: a.main.Owner, Kind: evidence.Service, Share: share, Title: title,
			Observations: append(a.evidenceOf(a.main.Owner), o),
			Check:        "Check the load balancer, DNS record and clients of {entity}, and send their telemetry.",
		},
	}
}

// stoppedService explains requests that have no spans since a service that they need has stopped.
func (a *analysis) stoppedService() Result {
	name := entity.ServiceName(a.main.Owner)
	o := a.observation(symptom.Unanswered, a.main.Owner, fmt.Sprintf("No request to %s has ended since %s stopped.", a.main.Entry.Name(), name))

	share := name + " stopped sending spans and metrics when the requests that need it stopped."

	// A crash loop is found in all requests of a service.
	if a.main.Entry.Operation == "" {
		share = name + " has started repeatedly since its requests stopped."
		o.Statement = share + " " + a.main.String()
	}

	cause := faulttype.Located{
		Entity: a.main.Owner, Kind: evidence.Service, Share: 1, Observations: append(a.evidenceOf(a.main.Owner), o),
		Check: "Requests that do not end have no spans. Send the telemetry of their clients, or give the calls to {entity} a timeout.",
	}

	// The start of an absence is uncertain.
	if text := a.lastConnectionError(a.main.Owner, baseline.WarmUp); text != "" && !a.wasEditedAtOnset(a.main.Owner) {
		cause = a.unreachableDependency(o, text).Located
		cause.Share = 1
	}

	return Result{
		Where:   "In " + name + ".",
		Share:   share,
		Charged: o,
		Path:    a.path(cause.Entity),
		Cause:   cause,
	}
}

// hangingRequests explains requests that begin in a running service and do not end.
func (a *analysis) hangingRequests() Result {
	name := entity.ServiceName(a.main.Owner)
	o := a.observation(symptom.CallLatency, a.main.Owner, a.main.String())
	found := suspect{Located: a.hangingService(a.main.Owner, o)}

	if step, isFound := a.Calls.Blocked(a.main.Entry, a.main.Owner, a.main.Window); isFound {
		if s := a.blockedStep(o, step); s.grade != cleared {
			found = s
		}
	}

	return Result{
		Where:   "In " + name + " or its dependencies.",
		Share:   name + " still begins requests, but does not end them.",
		Charged: o,
		Path:    a.path(found.Entity),
		Cause:   found.Located,
		Hotspot: found.hotspot,

		possibleOwners: a.behindOwner(),
	}
}
