package sampling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

const (
	// MaxTraces is the maximum number of traces per request.
	maxTraces  = 4096
	retryAfter = 200 * time.Millisecond
)

type server struct {
	samplingv1.UnimplementedSamplingServiceServer
	s *Service
}

// Register adds the sampling, document, lease and agent services to r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	samplingv1.RegisterSamplingServiceServer(r, &server{s: s})
	samplingv1.RegisterDocumentServiceServer(r, &documentServer{s: s})
	samplingv1.RegisterLeaseServiceServer(r, &leaseServer{s: s})
	samplingv1.RegisterAgentServiceServer(r, &agentServer{s: s})
}

func (v *server) BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest) (*samplingv1.BatchGetDecisionsResponse, error) {
	ids, err := readIDs(in.GetTraceIds())
	if err != nil {
		return nil, err
	}
	found := make([]*samplingv1.Decision, len(ids))
	err = v.s.split(ids, func(r *replica, places []int) error {
		decisions, err := find(ctx, r, pick(ids, places))
		for i, d := range decisions {
			found[places[i]] = d
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	out := &samplingv1.BatchGetDecisionsResponse{}
	for i, d := range found {
		if d == nil {
			out.UnknownTraceIds = append(out.UnknownTraceIds, in.GetTraceIds()[i])
			continue
		}
		out.Decisions = append(out.Decisions, d)
	}
	return out, nil
}

// lookup reads the decisions of traces in one group. Undecided traces yield nil.
func find(ctx context.Context, r *replica, ids []id.Trace) ([]*samplingv1.Decision, error) {
	known, final := r.machine.find(ids)
	if !final {
		if err := r.fresh(ctx); err != nil {
			return nil, failure(err)
		}
		known, _ = r.machine.find(ids)
	}
	return messages(known), nil
}

func (v *server) GetDecision(ctx context.Context, in *samplingv1.GetDecisionRequest) (*samplingv1.GetDecisionResponse, error) {
	trace, err := id.ParseTrace(in.GetTraceId())
	if err != nil {
		return nil, rpc.InvalidArgument("trace_id", err.Error())
	}
	found, err := find(ctx, v.s.replicaOf(trace), []id.Trace{trace})
	if err != nil {
		return nil, err
	}
	if found[0] == nil {
		return nil, rpc.NotFound("decision of trace", in.GetTraceId())
	}
	return &samplingv1.GetDecisionResponse{Decision: found[0]}, nil
}

// forward sends a request to the leader of r's group.
func forward[In, Out any](ctx context.Context, s *Service, r *replica, in In, call func(*remote, context.Context, In, ...grpc.CallOption) (Out, error)) (Out, error) {
	var none Out
	asked := ctx
	c, ctx, cancel, err := s.leader(ctx, r)
	if err != nil {
		return none, rpc.Unavailable(retryAfter, err.Error())
	}
	defer cancel()
	out, err := call(c, ctx, in)
	// If only the forwarding timeout expired, the caller still has time to retry.
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded && asked.Err() == nil {
		return none, rpc.Unavailable(retryAfter, status.Convert(err).Message())
	}
	return out, err
}

// toStatus maps an error to a gRPC status. Errors caused by a leader change are retryable.
func failure(err error) error {
	if _, said := status.FromError(err); said {
		return err
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	for _, passing := range []error{
		errStopped, errNotStarted, errNoLeader, errNoPolicies, errUnderWay, raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress,
		raft.ErrAbortedByRestore, raft.ErrEnqueueTimeout, raft.ErrRaftShutdown,
	} {
		if errors.Is(err, passing) {
			return rpc.Unavailable(retryAfter, err.Error())
		}
	}
	for refusal, code := range map[error]codes.Code{
		document.ErrNotFound: codes.NotFound, document.ErrStale: codes.Aborted, document.ErrHeld: codes.Aborted,
		document.ErrFull: codes.ResourceExhausted, document.ErrRequired: codes.FailedPrecondition,
	} {
		if errors.Is(err, refusal) {
			return status.Error(code, err.Error())
		}
	}
	return status.Error(codes.Internal, err.Error())
}

func readFacts(list []*samplingv1.TraceFacts) ([]policy.Trace, error) {
	if n := len(list); n < 1 || n > maxTraces {
		return nil, rpc.InvalidArgument("traces", fmt.Sprintf("must have 1 to %d traces, got %d", maxTraces, n))
	}
	var faults rpc.Violations
	facts := make([]policy.Trace, len(list))
	for i, m := range list {
		var wrong []policy.Fault
		facts[i], wrong = policy.FromFacts(m)
		for _, f := range wrong {
			faults.Add(fmt.Sprintf("traces[%d].%s", i, f.Path), f.Text)
		}
	}
	return facts, faults.Err()
}

func readIDs(list []string) ([]id.Trace, error) {
	if n := len(list); n < 1 || n > maxTraces {
		return nil, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have 1 to %d IDs, got %d", maxTraces, n))
	}
	var faults rpc.Violations
	ids := make([]id.Trace, len(list))
	for i, text := range list {
		var err error
		ids[i], err = id.ParseTrace(text)
		faults.Check(fmt.Sprintf("trace_ids[%d]", i), err)
	}
	return ids, faults.Err()
}

// decisionsToProto converts decisions, leaving nil for undecided traces.
func messages(decisions []decide.Decision) []*samplingv1.Decision {
	list := make([]*samplingv1.Decision, len(decisions))
	for i, d := range decisions {
		if d.Cause != nil {
			list[i] = message(d)
		}
	}
	return list
}
