package fanout

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// timeout limits one fan-out. It is shorter than the web UI's 5 s refresh interval.
const timeout = 3 * time.Second

type client = ingestionv1.IngestionServiceClient

// method queries all members and merges their responses.
type method func(ctx context.Context, members []member, req any) (proto.Message, error)

// methods lists the RPCs that fan out. All others go to a single member.
var methods = map[string]method{
	ingestionv1.IngestionService_GetLedger_FullMethodName:          merged(client.GetLedger, mergeLedgers),
	ingestionv1.IngestionService_ListQuality_FullMethodName:        merged(client.ListQuality, mergeServiceQuality),
	ingestionv1.IngestionService_ListTenants_FullMethodName:        merged(client.ListTenants, mergeTenants),
	ingestionv1.IngestionService_ListDestinations_FullMethodName:   merged(client.ListDestinations, mergeDestinations),
	ingestionv1.IngestionService_GetDataFlow_FullMethodName:        merged(client.GetDataFlow, mergeDataFlows),
	ingestionv1.IngestionService_ListRuntimeConfigs_FullMethodName: merged(client.ListRuntimeConfigs, mergeRuntimeConfigs),
	ingestionv1.IngestionService_ListSenders_FullMethodName:        typed(listSenders),
	ingestionv1.IngestionService_ListFaults_FullMethodName:         typed(listFaults),
	ingestionv1.IngestionService_DeleteSamples_FullMethodName:      merged(client.DeleteSamples, mergeDeletions),
}

// merged returns a method that sends the unmodified request to every member.
func merged[Q, A proto.Message](
	call func(client, context.Context, Q, ...grpc.CallOption) (A, error), merge func([]A, *ingestionv1.Coverage) A,
) method {
	return typed(func(ctx context.Context, members []member, req Q) (A, error) {
		responses, coverage, err := queryAll(ctx, members, func(ctx context.Context, c client) (A, error) { return call(c, ctx, req) })
		if err != nil {
			var none A
			return none, err
		}
		return merge(responses, coverage), nil
	})
}

// typed converts a request to the generated type that f expects.
func typed[Q, A proto.Message](f func(context.Context, []member, Q) (A, error)) method {
	return func(ctx context.Context, members []member, req any) (proto.Message, error) {
		return f(ctx, members, req.(Q))
	}
}

// queryAll calls all members concurrently and reports which were unreachable. It fails if none
// responds or if any rejects the request as invalid.
func queryAll[A any](ctx context.Context, members []member, call func(context.Context, client) (A, error)) ([]A, *ingestionv1.Coverage, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	responses, errs := make([]A, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { responses[i], errs[i] = call(ctx, m.client) })
	}
	wg.Wait()
	var got []A
	coverage := &ingestionv1.Coverage{Instances: uint32(len(members))}
	for i, err := range errs {
		switch {
		case err == nil:
			got = append(got, responses[i])
		case status.Code(err) == codes.InvalidArgument:
			return nil, nil, err
		default:
			coverage.Unreachable = append(coverage.Unreachable, members[i].address)
		}
	}
	if len(got) == 0 {
		return nil, nil, errs[0]
	}
	return got, coverage, nil
}
