package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/membudget"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// metricQueryMethods lists the methods whose response can hold all series of a tenant. They call no other method,
// and have no side effects. Detection and diagnosis do not use them.
func metricQueryMethods() []string {
	return []string{
		anomalyv1.AnomalyService_ChartMetrics_FullMethodName,
		anomalyv1.AnomalyService_LocalizeAnomaly_FullMethodName,
		anomalyv1.AnomalyService_QueryMetrics_FullMethodName,
		anomalyv1.AnomalyService_QuerySeries_FullMethodName,
		anomalyv1.SeriesService_QueryPrometheus_FullMethodName,
	}
}

// recordQueryMethods lists the methods with which users search and analyze traces and logs. They have no side
// effects. Detection and diagnosis read through the evidence services instead. Replicas call each other through
// PeerService, so that no two of them wait for each other's slots.
func recordQueryMethods() []string {
	return []string{
		assemblyv1.AssemblyService_CheckInstrumentation_FullMethodName,
		assemblyv1.AssemblyService_CompareTraces_FullMethodName,
		assemblyv1.AssemblyService_GetBottlenecks_FullMethodName,
		assemblyv1.AssemblyService_ListStatements_FullMethodName,
		assemblyv1.AssemblyService_SearchTraces_FullMethodName,
		assemblyv1.StoreService_AggregateTraces_FullMethodName,

		logsv1.LogsService_AggregateLogs_FullMethodName,
		logsv1.LogsService_GetTraceLogs_FullMethodName,
		logsv1.LogsService_ListParameters_FullMethodName,
		logsv1.LogsService_ListSequences_FullMethodName,
		logsv1.LogsService_SearchLogs_FullMethodName,
	}
}

// traceAnalysisMethods lists the methods whose response can have an element for each span of a trace. They have no
// side effects.
func traceAnalysisMethods() []string {
	return []string{
		assemblyv1.AssemblyService_CompareTwoTraces_FullMethodName,
		assemblyv1.AssemblyService_GetControlFlow_FullMethodName,
		assemblyv1.AssemblyService_GetCriticalPath_FullMethodName,
		assemblyv1.AssemblyService_GetExecutionOrder_FullMethodName,
		assemblyv1.AssemblyService_GetFlameGraph_FullMethodName,
	}
}

// queryMethods lists the methods whose memory grows with the stored telemetry. None of them writes. The methods
// that operators need under memory pressure, such as those for incidents, plans and ledgers, are not among them.
func queryMethods() []string {
	return append(slices.Concat(metricQueryMethods(), recordQueryMethods()),
		anomalyv1.SeriesService_ReadIncrements_FullMethodName,

		assemblyv1.AssemblyService_GetControlFlow_FullMethodName,
		assemblyv1.AssemblyService_GetFlameGraph_FullMethodName,
		assemblyv1.AssemblyService_GetGraph_FullMethodName,
		assemblyv1.AssemblyService_GetService_FullMethodName,
		assemblyv1.AssemblyService_ListCharges_FullMethodName,
		assemblyv1.AssemblyService_ListEntities_FullMethodName,
		assemblyv1.AssemblyService_ListNames_FullMethodName,
		assemblyv1.AssemblyService_ListServices_FullMethodName,

		diagnosisv1.DiagnosisService_CheckRecovery_FullMethodName,
		diagnosisv1.DiagnosisService_Diagnose_FullMethodName,
		diagnosisv1.DiagnosisService_Diff_FullMethodName,
		diagnosisv1.DiagnosisService_GetPrompt_FullMethodName,
		diagnosisv1.DiagnosisService_ListIdentities_FullMethodName,
		diagnosisv1.EvidenceService_ExportEvidence_FullMethodName,

		evidencev1.SeriesEvidenceService_ListSenders_FullMethodName,
		evidencev1.SeriesEvidenceService_ReadSeries_FullMethodName,
		evidencev1.SeriesEvidenceService_ReadSummary_FullMethodName,
		evidencev1.TraceEvidenceService_SampleTraces_FullMethodName,
	)
}

// pageMethods lists the searches that return one page and reserve the telemetry that they read. Critical pressure
// reduces the memory that they can reserve, but does not pause them, because the telemetry of another tenant can
// cause that pressure.
func pageMethods() []string {
	return []string{
		assemblyv1.AssemblyService_SearchTraces_FullMethodName,
		logsv1.LogsService_SearchLogs_FullMethodName,
	}
}

// LimitQueries returns an interceptor that interrupts queries under critical memory pressure; see
// runInterruptibly. The queries of users also reserve their memory.
func LimitQueries(memory *membudget.Budget) grpc.UnaryServerInterceptor {
	methods, metricMethods, recordMethods := queryMethods(), metricQueryMethods(), recordQueryMethods()
	analysisMethods, unpausedMethods := traceAnalysisMethods(), pageMethods()

	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		switch {
		case slices.Contains(metricMethods, info.FullMethod):
			next = withReservation(memory, next, metricAdvice) // these handlers reserve their responses
		case info.FullMethod == assemblyv1.AssemblyService_GetTrace_FullMethodName:
			next = withReservation(memory, next, "") // so does this handler
		case slices.Contains(recordMethods, info.FullMethod):
			next = withReservation(memory, holdingResponse(next), recordAdvice)
		case slices.Contains(analysisMethods, info.FullMethod):
			next = withReservation(memory, reservingAnalysis(next), "")
		}

		if !slices.Contains(methods, info.FullMethod) || slices.Contains(unpausedMethods, info.FullMethod) {
			return next(ctx, req)
		}

		return runInterruptibly(ctx, memory, req, next)
	}
}

const (
	// maxPauseWait is how long a query waits for critical memory pressure to end. A burst of telemetry
	// causes it for a second or two, until the paused consumers have released their batches.
	maxPauseWait = 5 * time.Second
	// maxQueryAttempts ends a query that causes the pressure itself.
	maxQueryAttempts = 2
)

// runInterruptibly calls next while the memory pressure is not critical, and again if that interrupts
// it. It fails with UNAVAILABLE if the pressure lasts or returns.
func runInterruptibly(ctx context.Context, memory *membudget.Budget, req any, next grpc.UnaryHandler) (any, error) {
	for range maxQueryAttempts {
		if !waitForMemory(ctx, memory) {
			break
		}

		// The result of an interrupted query may be incomplete.
		if resp, isComplete, err := attemptQuery(ctx, memory, req, next); isComplete {
			return resp, err
		}
	}

	return nil, status.Error(codes.Unavailable, membudget.ErrCritical.Error()+"; narrow the query, retry later or restart with a higher limit")
}

// waitForMemory reports whether the pressure is or becomes less than critical. It ends before the
// deadline of ctx, so that the client learns the reason.
func waitForMemory(ctx context.Context, memory *membudget.Budget) bool {
	wait := maxPauseWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	return memory.WaitWhileCritical(ctx) == nil
}

func attemptQuery(ctx context.Context, memory *membudget.Budget, req any, next grpc.UnaryHandler) (resp any, isComplete bool, err error) {
	ctx, cancel := memory.WithInterrupt(ctx)
	defer cancel()

	resp, err = next(ctx, req)
	return resp, !isInterrupted(ctx), err
}

// The ways to reduce the memory of a query. A query of one trace has none.
const (
	metricAdvice = "select fewer series, shorten the range or increase the step"
	recordAdvice = "request fewer results or shorten the range"
)

// withReservation returns a handler that runs next within the memory of queries. advice, which may be empty, is
// added to the error of a query that is too large.
func withReservation(memory *membudget.Budget, next grpc.UnaryHandler, advice string) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (resp any, err error) {
		// A call within the process belongs to the query or the request of its caller.
		for caller := inprocgrpc.ClientContext(ctx); caller != nil; caller = inprocgrpc.ClientContext(caller) {
			ctx = membudget.Inherit(ctx, caller) //nolint:fatcontext // at most two values are added
		}

		err = memory.RunQuery(ctx, func(ctx context.Context) (err error) {
			resp, err = next(ctx, req)
			return err
		})
		if advice != "" && errors.Is(err, membudget.ErrQueryTooLarge) {
			err = fmt.Errorf("%w; if possible, %s", err, advice)
		}

		if err != nil {
			return nil, membudget.QueryStatus(err)
		}
		return resp, nil
	}
}

// holdingResponse returns a handler that reserves the memory for sending the response of next.
func holdingResponse(next grpc.UnaryHandler) grpc.UnaryHandler {
	// The copies are the message, the gateway's copy of it, and a JSON buffer that grows by doubling.
	const copies = 5

	return func(ctx context.Context, req any) (any, error) {
		resp, err := next(ctx, req)
		if err != nil {
			return nil, err
		}

		message, _ := resp.(proto.Message)
		return resp, membudget.HoldResponse(ctx, copies*int64(proto.Size(message)))
	}
}

// reservingAnalysis is like holdingResponse for a response of many small messages, which need far more memory than
// their encoding.
func reservingAnalysis(next grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		resp, err := next(ctx, req)
		if err != nil {
			return nil, err
		}

		message := resp.(proto.Message)
		wire, _ := proto.Marshal(message) // the transport reports an invalid message

		return resp, membudget.ReserveResponse(ctx, membudget.MessageBytes(message.ProtoReflect().Descriptor(), wire))
	}
}

func isInterrupted(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), membudget.ErrCritical)
}
