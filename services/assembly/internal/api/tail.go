package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/tail"
)

// tailInterval is the time between responses. With the size of the queue, it limits the rate of a tail.
const tailInterval = 250 * time.Millisecond

func (srv *Server) TailSpans(req *assemblyv1.TailSpansRequest, stream grpc.ServerStreamingServer[assemblyv1.TailSpansResponse]) error {
	ctx := stream.Context()
	queue, err := subscribe(ctx, srv.tails, req.GetSpans())
	if err != nil {
		return err
	}
	defer srv.tails.Unsubscribe(queue)

	peers := fanout.NewStreams(srv.peers, func(ctx context.Context, client assemblyv1.PeerServiceClient, established func()) error {
		return mergePeerSpans(ctx, client, req.GetSpans(), queue, established)
	})
	defer peers.Close()

	var previous *assemblyv1.TailSpansResponse
	for range ctxtime.TicksFromNow(ctx, tailInterval) {
		spans, dropped, err := queue.Take()
		if err != nil {
			return toStatus(err)
		}

		resp := &assemblyv1.TailSpansResponse{Spans: spans, Dropped: dropped, MissingReplicas: peers.Update(ctx)}
		isEmpty := len(spans) == 0 && dropped == 0
		hasSameReplicas := previous != nil && slices.Equal(resp.GetMissingReplicas(), previous.GetMissingReplicas())
		if isEmpty && hasSameReplicas {
			continue
		}
		if err := stream.Send(resp); err != nil {
			return err
		}

		previous = resp
	}
	return toStatus(ctx.Err())
}

// mergePeerSpans adds the matching spans of a peer to queue until the stream fails.
func mergePeerSpans(ctx context.Context, client assemblyv1.PeerServiceClient, spans *assemblyv1.SearchTracesRequest,
	queue *tail.Subscription, established func(),
) error {
	stream, err := client.TailLocalSpans(ctx, &assemblyv1.TailLocalSpansRequest{Spans: spans})
	if err != nil {
		return err
	}

	for {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}

		established()
		queue.Merge(ctx, resp.GetSpans(), resp.GetDropped())
	}
}

func (srv *peerServer) TailLocalSpans(req *assemblyv1.TailLocalSpansRequest, stream grpc.ServerStreamingServer[assemblyv1.TailLocalSpansResponse]) error {
	ctx := stream.Context()
	queue, err := subscribe(ctx, srv.tails, req.GetSpans())
	if err != nil {
		return err
	}
	defer srv.tails.Unsubscribe(queue)

	hasResponded := false
	for range ctxtime.TicksFromNow(ctx, tailInterval) {
		spans, dropped, err := queue.Take()
		if err != nil {
			return toStatus(err)
		}

		isEmpty := len(spans) == 0 && dropped == 0
		if isEmpty && hasResponded {
			continue
		}
		if err := stream.Send(&assemblyv1.TailLocalSpansResponse{Spans: spans, Dropped: dropped}); err != nil {
			return err
		}

		hasResponded = true
	}
	return toStatus(ctx.Err())
}

// subscribe validates the conditions of a tail and subscribes as the tenant of ctx. It returns gRPC
// errors.
func subscribe(ctx context.Context, hub *tail.Hub, req *assemblyv1.SearchTracesRequest) (*tail.Subscription, error) {
	var violations rpc.Violations
	q := parseSubquery(&violations, "spans", req)
	if slices.ContainsFunc(slices.Concat(q.Filters, q.Excluded), usesRoot) {
		violations.Add("spans", "must not have a condition on the root span, because a live tail examines single spans")
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	q.Tenant = tenant.FromContext(ctx)
	queue, err := hub.Subscribe(q)
	if err != nil {
		return nil, toStatus(err)
	}
	return queue, nil
}

// usesRoot reports whether e has a condition on the root span of the trace.
func usesRoot(e filter.Expr) bool {
	var field filter.Field
	switch e := e.(type) {
	case filter.And:
		return slices.ContainsFunc(e, usesRoot)
	case filter.Or:
		return slices.ContainsFunc(e, usesRoot)
	case filter.Not:
		return usesRoot(e.Expr)
	case filter.Comparison:
		field = e.Field
	case filter.Regexp:
		field = e.Field
	case filter.Exists:
		field = e.Field
	}
	return field.Intrinsic == filter.RootName || field.Intrinsic == filter.RootService
}
