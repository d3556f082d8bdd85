package fanout

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc/pagination"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// listSenders reads every member's full list, since a sender may appear anywhere in each. The lists
// are bounded to a few thousand rows.
func listSenders(ctx context.Context, members []member, q *ingestionv1.ListSendersRequest) (*ingestionv1.ListSendersResponse, error) {
	p, err := pagination.NewPager(q, pagination.ByRank, defaultPageSize, maxPageSize)
	if err != nil {
		return nil, err
	}
	type response = ingestionv1.ListSendersResponse
	responses, coverage, err := queryAll(ctx, members, func(ctx context.Context, c client) (*response, error) {
		out, q := &response{}, proto.CloneOf(q)
		q.PageSize = maxPageSize
		var err error
		out.Senders, err = readAllPages(func(token string) ([]*ingestionv1.Sender, string, error) {
			q.PageToken = token
			got, err := c.ListSenders(ctx, q)
			out.Evicted = got.GetEvicted()
			return got.GetSenders(), got.GetNextPageToken(), err
		})
		return out, err
	})
	if err != nil {
		return nil, err
	}

	rows := mergeByKey(flatten(responses, (*response).GetSenders), senderOf, mergeSender)
	slices.SortStableFunc(rows, func(a, b *ingestionv1.Sender) int { return compareTime(b.GetLastTime(), a.GetLastTime()) })

	out := &response{Evicted: sum(responses, (*response).GetEvicted), Coverage: coverage}
	out.Senders, out.NextPageToken = pagination.Page(p, rows, func(s *ingestionv1.Sender) string { return pagination.StructKey(senderOf(s)) })
	return out, nil
}

type senderKey struct {
	Signal                                    handoffv1.Signal
	Tenant, Service, SDK, Address, Credential string
}

func senderOf(s *ingestionv1.Sender) senderKey {
	return senderKey{s.GetSignal(), s.GetTenant(), s.GetServiceId(), s.GetSdk(), s.GetAddress(), s.GetCredential()}
}

func mergeSender(p []*ingestionv1.Sender) *ingestionv1.Sender {
	type row = ingestionv1.Sender
	items := func(r *row) uint64 {
		return r.GetAccepted() + sum(r.GetRejected(), (*ingestionv1.RejectedCount).GetItems)
	}
	return &row{
		Signal: p[0].GetSignal(), Tenant: p[0].GetTenant(), Service: p[0].GetService(), ServiceId: p[0].GetServiceId(), Sdk: p[0].GetSdk(),
		Address: p[0].GetAddress(), Credential: p[0].GetCredential(),
		FirstTime: earliest(p, (*row).GetFirstTime).GetFirstTime(), LastTime: latest(p, (*row).GetLastTime).GetLastTime(),
		Batches: sum(p, (*row).GetBatches), Accepted: sum(p, (*row).GetAccepted), FutureItems: sum(p, (*row).GetFutureItems),
		Rejected: mergeRejections(p, (*row).GetRejected),
		Sample:   latest(p, func(r *row) *timestamppb.Timestamp { return r.GetSample().GetTime() }).GetSample(),
		Lag:      mergeLag(p, (*row).GetLag), Quality: mergeQuality(p, items),
	}
}

// listFaults reads and merges every member's full list.
func listFaults(ctx context.Context, members []member, q *ingestionv1.ListFaultsRequest) (*ingestionv1.ListFaultsResponse, error) {
	p, err := pagination.NewPager(q, pagination.ByRank, defaultPageSize, maxPageSize)
	if err != nil {
		return nil, err
	}

	lists, coverage, err := queryAll(ctx, members, func(ctx context.Context, c client) ([]*ingestionv1.Fault, error) {
		q := proto.CloneOf(q)
		q.PageSize = maxPageSize
		return readAllPages(func(token string) ([]*ingestionv1.Fault, string, error) {
			q.PageToken = token
			got, err := c.ListFaults(ctx, q)
			return got.GetFaults(), got.GetNextPageToken(), err
		})
	})
	if err != nil {
		return nil, err
	}

	rows := mergeByKey(slices.Concat(lists...), faultOf, mergeFault)
	slices.SortStableFunc(rows, func(a, b *ingestionv1.Fault) int { return compareTime(b.GetLastTime(), a.GetLastTime()) })

	out := &ingestionv1.ListFaultsResponse{Coverage: coverage}
	out.Faults, out.NextPageToken = pagination.Page(p, rows, func(f *ingestionv1.Fault) string { return pagination.StructKey(faultOf(f)) })
	return out, nil
}

type faultKey struct {
	Class         ingestionv1.FaultClass
	Signal        handoffv1.Signal
	Kind, Subject string
}

func faultOf(f *ingestionv1.Fault) faultKey {
	return faultKey{f.GetClass(), f.GetSignal(), f.GetKind(), f.GetSubject()}
}

func mergeFault(p []*ingestionv1.Fault) *ingestionv1.Fault {
	type row = ingestionv1.Fault
	last := latest(p, (*row).GetLastTime)
	return &row{
		Class: last.GetClass(), Signal: last.GetSignal(), Kind: last.GetKind(), Subject: last.GetSubject(), Text: last.GetText(),
		FirstTime: earliest(p, (*row).GetFirstTime).GetFirstTime(), LastTime: last.GetLastTime(),
		Count: sum(p, (*row).GetCount), Items: sum(p, (*row).GetItems),
	}
}
