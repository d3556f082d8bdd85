package planner

import (
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// trafficShare returns the request rate of a service relative to the rate at which requests enter the graph,
// limited to 1 and multiplied by the share of affected replicas if that is known. It is an upper
// bound if requests call the service more than once. It returns nil if the graph has no traffic or
// does not contain the service.
func trafficShare(graph *assemblyv1.GetGraphResponse, serviceID string, radius *remediationv1.BlastRadius) *float64 {
	rates, called := map[string]float64{}, map[string]float64{}
	for _, e := range graph.GetEdges() {
		called[e.GetServerId()] += e.GetRed().GetRate()
	}

	for _, s := range graph.GetServices() {
		// Only the callers report the requests to a service that is down.
		rates[s.GetId()] = max(s.GetRed().GetRate(), called[s.GetId()])
	}

	entering := 0.0
	for _, s := range graph.GetServices() {
		entering += rates[s.GetId()] - called[s.GetId()]
	}

	for _, e := range graph.GetEdges() {
		if rates[e.GetClientId()] == 0 { // a client that serves no requests, such as a browser
			entering += e.GetRed().GetRate()
		}
	}

	rate, known := rates[serviceID]
	if !known || entering == 0 {
		return nil
	}

	share := min(1, rate/entering)
	if total := radius.GetTotalReplicas(); total > 0 {
		share *= min(1, float64(radius.GetAffectedReplicas())/float64(total+radius.GetOtherReplicas()))
	}
	return &share
}
