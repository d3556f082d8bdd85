package gateway

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// outcomesTimeout limits how long an unavailable service delays the ingestion ledger.
const outcomesTimeout = 2 * time.Second

// ledgerConn completes the ingestion ledger with the ledgers of the services that store each signal.
type ledgerConn struct {
	grpc.ClientConnInterface
	conn func(service string) grpc.ClientConnInterface
}

// Invoke implements grpc.ClientConnInterface.
func (c ledgerConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	ledger, ok := out.(*ingestionv1.GetLedgerResponse)
	if err != nil || !ok {
		return err
	}

	outcomes := c.outcomes(ctx)
	for _, s := range ledger.GetSignals() {
		s.Outcomes = outcomes[s.GetSignal()]
	}
	return nil
}

func (c ledgerConn) outcomes(ctx context.Context) map[handoffv1.Signal]*ingestionv1.Outcomes {
	ctx, cancel := context.WithTimeout(ctx, outcomesTimeout)
	defer cancel()
	var (
		wg          sync.WaitGroup
		spans, logs *ingestionv1.Outcomes
	)
	assembly := assemblyv1.NewAssemblyServiceClient(c.conn(assemblyv1.AssemblyService_ServiceDesc.ServiceName))
	records := logsv1.NewLogsServiceClient(c.conn(logsv1.LogsService_ServiceDesc.ServiceName))
	series := anomalyv1.NewSeriesServiceClient(c.conn(anomalyv1.SeriesService_ServiceDesc.ServiceName))
	wg.Go(func() { spans = spanOutcomes(ctx, assembly) })
	wg.Go(func() { logs = logOutcomes(ctx, records) })

	l, err := series.GetLedger(ctx, &anomalyv1.GetLedgerRequest{})
	wg.Wait()

	spans.DiscardedIncrements, logs.DiscardedIncrements = l.GetDiscardedSpanIncrements(), l.GetDiscardedLogIncrements()
	spans.UnanalyzedDerivedPoints, logs.UnanalyzedDerivedPoints = l.GetUnevaluatedSpanPoints(), l.GetUnevaluatedLogPoints()
	return map[handoffv1.Signal]*ingestionv1.Outcomes{
		handoffv1.Signal_SIGNAL_TRACES: spans,
		handoffv1.Signal_SIGNAL_LOGS:   logs,
		handoffv1.Signal_SIGNAL_METRICS: {
			Received: l.GetReceived(), Stored: l.GetStored(), Duplicates: l.GetDuplicates(),
			Discarded: l.GetDiscarded(), Unanalyzed: l.GetUnevaluated(), Error: ledgerError("anomaly", err),
		},
	}
}

func spanOutcomes(ctx context.Context, client assemblyv1.AssemblyServiceClient) *ingestionv1.Outcomes {
	var header metadata.MD
	l, err := client.GetLedger(ctx, &assemblyv1.GetLedgerRequest{}, grpc.Header(&header))
	out := &ingestionv1.Outcomes{
		Received: l.GetReceived(), Stored: l.GetKept(), Duplicates: l.GetDuplicates(), Pending: l.GetPending(),
		Discarded: map[string]uint64{}, Unanalyzed: l.GetUncounted(), Error: ledgerError("assembly", err),
	}

	for _, d := range l.GetDropped() {
		if d.GetSpans() > 0 {
			out.Discarded[d.GetReason()] = d.GetSpans()
		}
	}
	if err == nil && len(header.Get(rpc.PartialHeader)) > 0 {
		out.Error = "assembly: some replicas are unreachable"
	}
	return out
}

func logOutcomes(ctx context.Context, client logsv1.LogsServiceClient) *ingestionv1.Outcomes {
	const duplicate = "duplicate"
	l, err := client.GetLedger(ctx, &logsv1.GetLedgerRequest{})
	out := &ingestionv1.Outcomes{
		Received: l.GetReceived(), Stored: l.GetStored(), Duplicates: l.GetDiscarded()[duplicate],
		Discarded: l.GetDiscarded(), Unanalyzed: l.GetUncounted(), Error: ledgerError("logs", err),
	}
	delete(out.Discarded, duplicate)
	return out
}

func ledgerError(service string, err error) string {
	if err == nil {
		return ""
	}
	return service + ": " + status.Convert(err).Message()
}
