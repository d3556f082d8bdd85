package query

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/savedledger"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Aggregate groups stored traces or their spans.
func (qr *Querier) Aggregate(ctx context.Context, q tracestore.Query, by tracestore.Grouping) (*groupby.Table, error) {
	q.Tenant = tenant.FromContext(ctx)
	return qr.local.Store.Aggregate(ctx, q, by)
}

// readCounts returns the counts of the other replicas that answer.
func (qr *Querier) readCounts(ctx context.Context) ([]*assemblyv1.ReadCountsResponse, error) {
	read := func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.ReadCountsResponse, error) {
		return c.ReadCounts(ctx, new(assemblyv1.ReadCountsRequest))
	}
	return fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error { return nil }, read)
}

// Ledger sums the ledgers of all replicas. For a replica that does not answer, it uses the ledger of its
// last graceful stop.
func (qr *Querier) Ledger(ctx context.Context) (*assemblyv1.GetLedgerResponse, error) {
	name := tenant.FromContext(ctx)

	ledger := qr.local.Ledger(name)
	if qr.peers == nil {
		return ledger, nil
	}

	remote, err := qr.readCounts(ctx)
	if err != nil {
		return nil, err
	}

	saved := qr.local.SavedLedgers.OfTenant(name)
	hasAnswered := map[string]bool{qr.peers.Node(): true}

	for _, o := range remote {
		addLedger(ledger, o.GetLedger())
		saved = append(saved, o.GetSaved()...)
		hasAnswered[o.GetNode()] = true
	}

	stopTimes := make(map[string]time.Time)

	for _, l := range savedledger.Latest(saved) {
		if !hasAnswered[l.GetNode()] {
			addLedger(ledger, l.GetTenants()[name])
			stopTimes[l.GetNode()] = l.GetStopTime().AsTime()
		}
	}

	qr.peers.ReportDeparted(ctx, stopTimes)
	return ledger, nil
}

// Quality sums the data quality counts of all replicas.
func (qr *Querier) Quality(ctx context.Context) (*assemblyv1.ListQualityResponse, error) {
	remote, err := qr.readCounts(ctx)
	if err != nil {
		return nil, err
	}

	qr.peers.ReportDeparted(ctx, nil)

	quality := qr.local.Quality(tenant.FromContext(ctx))
	for _, o := range remote {
		quality.Services = append(quality.Services, o.GetQuality().GetServices()...)
	}

	if len(remote) > 0 {
		quality.Services = sumQuality(quality.GetServices())
	}
	return quality, nil
}

func addLedger(to, l *assemblyv1.GetLedgerResponse) {
	to.Received += l.GetReceived()
	to.Kept += l.GetKept()
	to.Duplicates += l.GetDuplicates()
	to.Pending += l.GetPending()
	to.TracesKept += l.GetTracesKept()
	to.TracesDropped += l.GetTracesDropped()
	to.TracesOpen += l.GetTracesOpen()
	to.ConflictingCopies += l.GetConflictingCopies()
	to.Forwarded += l.GetForwarded()
	for reason, spans := range l.GetUncounted() {
		if to.Uncounted == nil {
			to.Uncounted = make(map[string]uint64)
		}

		to.Uncounted[reason] += spans
	}

	dropped := make(map[string]uint64)
	for _, d := range slices.Concat(to.GetDropped(), l.GetDropped()) {
		dropped[d.GetReason()] += d.GetSpans()
	}

	to.Dropped = DroppedCounts(dropped)
}

// DroppedCounts converts drop counts to their protobuf form, sorted by reason.
func DroppedCounts(dropped map[string]uint64) (all []*assemblyv1.DroppedCount) {
	for _, reason := range slices.Sorted(maps.Keys(dropped)) {
		all = append(all, &assemblyv1.DroppedCount{Reason: reason, Spans: dropped[reason]})
	}
	return all
}

// sumQuality merges the counts of each service and sorts them by name.
func sumQuality(all []*assemblyv1.TraceQuality) (sums []*assemblyv1.TraceQuality) {
	slices.SortStableFunc(all, func(a, b *assemblyv1.TraceQuality) int { return strings.Compare(a.GetServiceId(), b.GetServiceId()) })

	for _, q := range all {
		if n := len(sums); n == 0 || sums[n-1].GetServiceId() != q.GetServiceId() {
			sums = append(sums, q)
			continue
		}

		sum := sums[len(sums)-1]
		sum.Traces += q.GetTraces()
		sum.Incomplete += q.GetIncomplete()
		sum.Inconsistent += q.GetInconsistent()
	}
	return sums[:min(len(sums), model.MaxQualityServices)]
}

// Faults returns one page of the control-flow faults of all replicas.
func (qr *Querier) Faults(ctx context.Context, q control.Query) (page []*assemblyv1.ControlFault, next string, err error) {
	if qr.peers == nil {
		return qr.local.FaultRegistry.Peek(tenant.FromContext(ctx)).List(q)
	}
	var lists [][]*assemblyv1.ControlFault
	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error {
		local, err := qr.local.Faults(tenant.FromContext(ctx))
		lists = append(lists, local)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.ReadFaultsResponse, error) {
		return c.ReadFaults(ctx, new(assemblyv1.ReadFaultsRequest))
	})
	if err != nil {
		return nil, "", err
	}
	qr.peers.ReportDeparted(ctx, nil)

	for _, o := range remote {
		lists = append(lists, o.GetFaults())
	}
	return control.MergeFaults(lists...).List(q)
}

// DeleteTenant deletes a tenant's stored traces and the data that each replica derived from them, and
// returns the number of traces. If peers are unreachable, it deletes the rest and returns
// fanout.ErrUnreachable.
func (qr *Querier) DeleteTenant(ctx context.Context) (uint64, error) {
	name := tenant.FromContext(ctx)
	ctx, missing := fanout.WithMissing(ctx)
	_, derivedErr := fanout.Call(ctx, qr.peers, fanout.DeleteTimeout, func() error {
		return qr.local.DeleteDerived(ctx, name)
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.DeleteDerivedResponse, error) {
		return c.DeleteDerived(ctx, new(assemblyv1.DeleteDerivedRequest))
	})

	// The traces become unreadable even if a full disk has prevented the erasure of the journal.
	traces, err := qr.local.Store.Delete(ctx, name)
	if err == nil {
		err = derivedErr
	}
	if err == nil && missing.Any() {
		err = fmt.Errorf("%w: %s; deleted %d traces, retry to delete the control-flow faults of these replicas", fanout.ErrUnreachable, missing, traces)
	}
	return uint64(traces), err
}
