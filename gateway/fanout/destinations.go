package fanout

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func mergeDestinations(responses []*ingestionv1.ListDestinationsResponse, coverage *ingestionv1.Coverage) *ingestionv1.ListDestinationsResponse {
	type response = ingestionv1.ListDestinationsResponse
	type row = ingestionv1.Destination
	type key struct {
		name   string
		signal handoffv1.Signal
	}
	return &response{
		Coverage: coverage,
		Destinations: mergeByKey(flatten(responses, (*response).GetDestinations), func(r *row) key { return key{r.GetName(), r.GetSignal()} }, func(p []*row) *row {
			return &row{
				Name: p[0].GetName(), Signal: p[0].GetSignal(), Endpoints: mergeEndpoints(flatten(p, (*row).GetEndpoints)),
				Done: sum(p, (*row).GetDone), DoneBefore: sum(p, (*row).GetDoneBefore), BacklogItems: sum(p, (*row).GetBacklogItems), BacklogBytes: sum(p, (*row).GetBacklogBytes),
				Dropped: sum(p, (*row).GetDropped), Retries: sum(p, (*row).GetRetries), Delivered: sum(p, (*row).GetDelivered), Filtered: sum(p, (*row).GetFiltered),
				Aggregated: sum(p, (*row).GetAggregated), RoutedElsewhere: sum(p, (*row).GetRoutedElsewhere), Copied: sum(p, (*row).GetCopied),
			}
		}),
	}
}

// mergeEndpoints reports each endpoint in the worst state seen by any instance. Ties go to the most
// recent change.
func mergeEndpoints(rows []*ingestionv1.Endpoint) []*ingestionv1.Endpoint {
	type row = ingestionv1.Endpoint
	type key struct {
		address  string
		priority int32
	}

	return mergeByKey(rows, func(r *row) key { return key{r.GetAddress(), r.GetPriority()} }, func(p []*row) *row {
		worst := slices.MaxFunc(p, compareEndpoints)
		meanLatency := func(get func(*row) *durationpb.Duration) *durationpb.Duration {
			return meanTime(p, (*row).GetSent, get)
		}
		return &row{
			Address: worst.GetAddress(), Priority: worst.GetPriority(), Healthy: worst.GetHealthy(), Breaker: worst.GetBreaker(),
			LastError: worst.GetLastError(), ChangedTime: worst.GetChangedTime(),
			InFlight: sum(p, (*row).GetInFlight), Sent: sum(p, (*row).GetSent), Failed: sum(p, (*row).GetFailed),
			Latency: meanLatency((*row).GetLatency), BaselineLatency: meanLatency((*row).GetBaselineLatency),
			Partitions: sum(p, (*row).GetPartitions), TotalPartitions: sum(p, (*row).GetTotalPartitions),
		}
	})
}

// compareEndpoints orders endpoints by severity and then by the time of their last change.
func compareEndpoints(a, b *ingestionv1.Endpoint) int {
	if c := cmp.Compare(endpointSeverity(a), endpointSeverity(b)); c != 0 {
		return c
	}
	return compareTime(a.GetChangedTime(), b.GetChangedTime())
}

// endpointSeverity returns a higher number for a worse state.
func endpointSeverity(e *ingestionv1.Endpoint) int {
	if !e.GetHealthy() {
		return 3
	}
	return slices.Index([]ingestionv1.BreakerState{
		ingestionv1.BreakerState_BREAKER_STATE_CLOSED, ingestionv1.BreakerState_BREAKER_STATE_HALF_OPEN, ingestionv1.BreakerState_BREAKER_STATE_OPEN,
	}, e.GetBreaker())
}

func mergeDataFlows(responses []*ingestionv1.GetDataFlowResponse, coverage *ingestionv1.Coverage) *ingestionv1.GetDataFlowResponse {
	type response = ingestionv1.GetDataFlowResponse
	type node = ingestionv1.FlowNode
	byRole := func(a, b *node) int { return cmp.Compare(a.GetRole(), b.GetRole()) }
	nodes := mergeByKey(flatten(responses, (*response).GetNodes), (*node).GetId, func(p []*node) *node {
		return slices.MinFunc(p, byRole) // prefer stage over sink
	})
	return &response{Nodes: nodes, Edges: mergeEdges(flatten(responses, (*response).GetEdges)), Coverage: coverage}
}

func mergeEdges(rows []*ingestionv1.FlowEdge) []*ingestionv1.FlowEdge {
	type row = ingestionv1.FlowEdge
	type key struct {
		from, to  string
		flow      ingestionv1.FlowType
		transform ingestionv1.FlowTransform
		effect    ingestionv1.FlowEffect
	}
	keyOf := func(r *row) key { return key{r.GetFrom(), r.GetTo(), r.GetType(), r.GetTransform(), r.GetEffect()} }
	byItems := func(a, b *row) int { return cmp.Compare(a.GetItems(), b.GetItems()) }

	return mergeByKey(rows, keyOf, func(p []*row) *row {
		newest := slices.MaxFunc(p, byItems) // counts only increase, so this is the newest
		if newest.GetClusterWide() {
			return newest
		}
		return &row{
			From: newest.GetFrom(), To: newest.GetTo(), Type: newest.GetType(), Transform: newest.GetTransform(), Effect: newest.GetEffect(), Direction: newest.GetDirection(),
			ItemsPerSecond: sum(p, (*row).GetItemsPerSecond), BytesPerSecond: sum(p, (*row).GetBytesPerSecond),
			Items: sum(p, (*row).GetItems), Bytes: sum(p, (*row).GetBytes),
		}
	})
}
