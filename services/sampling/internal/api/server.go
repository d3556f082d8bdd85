package api

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/adaptive"
	"github.com/triflow/triflow/services/sampling/internal/cluster"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/opamp"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/remote"
)

const (
	// MaxTraces is the maximum number of traces per request.
	MaxTraces  = 4096
	retryAfter = 200 * time.Millisecond
)

// Deps holds the dependencies of a Server.
type Deps struct {
	Node     *cluster.Node
	Agents   *opamp.Server
	Remote   *remote.Server
	Adaptive *adaptive.Tenants
	// VoterRPC maps voter names to gRPC addresses. It is used when Raft has no address for a voter.
	VoterRPC map[string]string
	// Dial connects to another voter and returns a close function. It may be nil for a single voter.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
	// Forwarded counts the requests forwarded to a leader.
	Forwarded metric.Int64Counter
}

// Server implements the sampling, document, lease and agent services. It is safe for concurrent use.
type Server struct {
	samplingv1.UnimplementedSamplingServiceServer
	samplingv1.UnimplementedDocumentServiceServer
	samplingv1.UnimplementedLeaseServiceServer
	samplingv1.UnimplementedAgentServiceServer

	deps    Deps
	primary *raftgroup.Replica
	peers   *peerPool
}

// NewServer returns a Server. The caller must close it.
func NewServer(deps Deps) *Server {
	peers := &peerPool{dial: deps.Dial, clients: map[string]*peerClient{}}
	return &Server{deps: deps, primary: deps.Node.Primary(), peers: peers}
}

// Close closes the connections to other voters.
func (s *Server) Close() error { return s.peers.close() }

// documents returns the documents and leases of the caller's tenant.
func (s *Server) documents(ctx context.Context) raftgroup.Tenant {
	return s.primary.Tenant(tenant.FromContext(ctx))
}

// toStatus maps an error, which may be nil, to a gRPC status. Errors caused by a leader change are
// retryable.
func toStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}

	for _, transient := range []error{
		raftgroup.ErrStopped, raftgroup.ErrNotStarted, raftgroup.ErrNoLeader, raftgroup.ErrNoPolicies, raftgroup.ErrChangePending, raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress,
		raft.ErrAbortedByRestore, raft.ErrEnqueueTimeout, raft.ErrRaftShutdown,
	} {
		if errors.Is(err, transient) {
			return rpc.Unavailable(retryAfter, err.Error())
		}
	}

	if errors.Is(err, document.ErrStale) {
		return rpc.Error(codes.Aborted, rpc.ReasonEtagMismatch, err.Error())
	}

	for sentinel, code := range map[error]codes.Code{
		document.ErrNotFound: codes.NotFound, document.ErrHeld: codes.Aborted,
		document.ErrFull: codes.ResourceExhausted, document.ErrRequired: codes.FailedPrecondition,
	} {
		if errors.Is(err, sentinel) {
			return status.Error(code, err.Error())
		}
	}
	return status.Error(codes.Internal, err.Error())
}
