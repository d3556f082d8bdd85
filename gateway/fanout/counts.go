package fanout

import (
	"cmp"
	"slices"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func mergeLedgers(responses []*ingestionv1.GetLedgerResponse, coverage *ingestionv1.Coverage) *ingestionv1.GetLedgerResponse {
	type response = ingestionv1.GetLedgerResponse
	type signal = ingestionv1.SignalLedger
	return &response{
		Coverage: coverage, Rejected: mergeRejections(responses, (*response).GetRejected),
		Signals: mergeByKey(flatten(responses, (*response).GetSignals), (*signal).GetSignal, func(p []*signal) *signal {
			return &signal{
				Signal: p[0].GetSignal(), Accepted: sum(p, (*signal).GetAccepted), Done: sum(p, (*signal).GetDone), Backlog: sum(p, (*signal).GetBacklog),
				Requests: sum(p, (*signal).GetRequests), WalBytes: sum(p, (*signal).GetWalBytes), Lost: sum(p, (*signal).GetLost),
				Rejected: mergeRejections(p, (*signal).GetRejected),
			}
		}),
	}
}

// maxServices is the result limit of ListQuality.
const maxServices = 1000

func mergeServiceQuality(responses []*ingestionv1.ListQualityResponse, coverage *ingestionv1.Coverage) *ingestionv1.ListQualityResponse {
	type response = ingestionv1.ListQualityResponse
	type row = ingestionv1.ServiceQuality
	type key struct {
		signal  handoffv1.Signal
		service string
	}
	rows := mergeByKey(flatten(responses, (*response).GetServices), func(r *row) key { return key{r.GetSignal(), r.GetServiceId()} }, func(p []*row) *row {
		return &row{
			Signal: p[0].GetSignal(), Service: p[0].GetService(), ServiceId: p[0].GetServiceId(),
			Items: sum(p, (*row).GetItems), FutureItems: sum(p, (*row).GetFutureItems),
			Lag: mergeLag(p, (*row).GetLag), Quality: mergeQuality(p, (*row).GetItems),
		}
	})
	slices.SortFunc(rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(b.GetItems(), a.GetItems()), cmp.Compare(a.GetSignal(), b.GetSignal()), cmp.Compare(a.GetServiceId(), b.GetServiceId()))
	})
	return &response{Services: rows[:min(len(rows), maxServices)], Coverage: coverage}
}

func mergeTenants(responses []*ingestionv1.ListTenantsResponse, coverage *ingestionv1.Coverage) *ingestionv1.ListTenantsResponse {
	type response = ingestionv1.ListTenantsResponse
	type row = ingestionv1.Tenant
	rows := mergeByKey(flatten(responses, (*response).GetTenants), (*row).GetName, func(p []*row) *row {
		return &row{
			Name: p[0].GetName(), RequestsPerSecond: p[0].GetRequestsPerSecond(), ItemsPerSecond: p[0].GetItemsPerSecond(), BytesPerSecond: p[0].GetBytesPerSecond(),
			InFlightBytes: sum(p, (*row).GetInFlightBytes), InFlightShareBytes: sum(p, (*row).GetInFlightShareBytes),
			Accepted: sum(p, (*row).GetAccepted), RecentBytes: sum(p, (*row).GetRecentBytes), Rejected: mergeRejections(p, (*row).GetRejected),
		}
	})
	slices.SortFunc(rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(b.GetRecentBytes(), a.GetRecentBytes()), cmp.Compare(b.GetAccepted(), a.GetAccepted()), cmp.Compare(a.GetName(), b.GetName()))
	})
	global := !slices.ContainsFunc(responses, func(a *response) bool { return !a.GetGlobalLimits() })
	return &response{Tenants: rows, GlobalLimits: global, Coverage: coverage}
}

func mergeDeletions(_ []*ingestionv1.DeleteSamplesResponse, coverage *ingestionv1.Coverage) *ingestionv1.DeleteSamplesResponse {
	return &ingestionv1.DeleteSamplesResponse{Coverage: coverage}
}
