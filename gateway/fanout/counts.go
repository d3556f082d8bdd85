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

	slices.SortFunc(rows, compareServiceQuality)
	return &response{Services: rows[:min(len(rows), maxServices)], Coverage: coverage}
}

// compareServiceQuality orders rows by descending item count, then by signal and then by service ID.
func compareServiceQuality(a, b *ingestionv1.ServiceQuality) int {
	if c := cmp.Compare(b.GetItems(), a.GetItems()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetSignal(), b.GetSignal()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetServiceId(), b.GetServiceId())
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
	slices.SortFunc(rows, compareTenants)

	global := true
	for _, r := range responses {
		global = global && r.GetGlobalLimits()
	}
	return &response{Tenants: rows, GlobalLimits: global, Coverage: coverage}
}

// compareTenants orders tenants by descending recent bytes, then by descending accepted count and
// then by name.
func compareTenants(a, b *ingestionv1.Tenant) int {
	if c := cmp.Compare(b.GetRecentBytes(), a.GetRecentBytes()); c != 0 {
		return c
	}
	if c := cmp.Compare(b.GetAccepted(), a.GetAccepted()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetName(), b.GetName())
}

func mergeDeletions(_ []*ingestionv1.DeleteSamplesResponse, coverage *ingestionv1.Coverage) *ingestionv1.DeleteSamplesResponse {
	return &ingestionv1.DeleteSamplesResponse{Coverage: coverage}
}
