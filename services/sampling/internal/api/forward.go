package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	// ForwardedKey is the metadata key that marks a forwarded request. It prevents loops between
	// voters that each consider the other the leader.
	ForwardedKey   = "triflow-sampling-forwarded"
	forwardTimeout = 5 * time.Second
)

type peerClient struct {
	samplingv1.SamplingServiceClient
	samplingv1.DocumentServiceClient
	samplingv1.LeaseServiceClient
	samplingv1.AgentServiceClient
}

// peerPool caches lazily dialed gRPC connections to other voters. It is safe for concurrent use.
type peerPool struct {
	dial func(address string) (grpc.ClientConnInterface, func() error, error)

	mu      sync.Mutex // guards the fields below
	clients map[string]*peerClient
	closers []func() error
}

func (p *peerPool) client(address string) (*peerClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.clients[address]; c != nil {
		return c, nil
	}

	conn, closer, err := p.dial(address)
	if err != nil {
		return nil, fmt.Errorf("dial leader at %s: %w", address, err)
	}

	c := &peerClient{
		samplingv1.NewSamplingServiceClient(conn), samplingv1.NewDocumentServiceClient(conn),
		samplingv1.NewLeaseServiceClient(conn), samplingv1.NewAgentServiceClient(conn),
	}
	p.clients[address], p.closers = c, append(p.closers, closer)
	return c, nil
}

func (p *peerPool) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, c := range p.closers {
		errs = append(errs, c())
	}

	p.closers = nil
	clear(p.clients)
	return errors.Join(errs...)
}

// dialLeader returns a client for the leader of r's group and a context that marks the request as
// forwarded. The caller must call cancel when the request completes.
func (s *Server) dialLeader(ctx context.Context, r *raftgroup.Replica) (c *peerClient, marked context.Context, cancel func(), err error) {
	if len(metadata.ValueFromIncomingContext(ctx, ForwardedKey)) > 0 {
		return nil, nil, nil, raftgroup.ErrNotLeader
	}

	node := r.Raft()
	if node == nil {
		return nil, nil, nil, raftgroup.ErrNotStarted
	}

	announced, id := node.LeaderWithID()
	switch string(id) {
	case "":
		return nil, nil, nil, raftgroup.ErrNoLeader
	case s.deps.Node.Name():
		return nil, nil, nil, errors.New("the leader is still initializing")
	}

	list, _ := raftgroup.Servers(node)
	configured := raftgroup.FindServer(list, string(id)).Address
	address := transport.ParseMember(configured).RPC
	if address == "" {
		address = transport.ParseMember(announced).RPC
	}
	if address == "" {
		address = s.deps.VoterRPC[string(id)]
	}
	if address == "" || s.deps.Dial == nil {
		return nil, nil, nil, fmt.Errorf("gRPC address of leader %s is unknown", id)
	}
	if c, err = s.peers.client(address); err != nil {
		return nil, nil, nil, err
	}

	s.deps.Forwarded.Add(ctx, 1)
	marked, cancel = context.WithTimeout(metadata.AppendToOutgoingContext(tenant.Propagate(ctx), ForwardedKey, s.deps.Node.Name()), forwardTimeout)
	return c, marked, cancel, nil
}

// forward sends a request to the leader of r's group.
func forward[In, Out any](ctx context.Context, s *Server, r *raftgroup.Replica, in In, call func(*peerClient, context.Context, In, ...grpc.CallOption) (Out, error)) (Out, error) {
	var none Out
	parent := ctx
	c, ctx, cancel, err := s.dialLeader(ctx, r)
	if err != nil {
		return none, rpc.Unavailable(retryAfter, err.Error())
	}
	defer cancel()

	out, err := call(c, ctx, in)
	code := status.Code(err)
	// If only the forwarding timeout expired, the caller still has time to retry.
	forwardingTimedOut := code == codes.DeadlineExceeded && parent.Err() == nil
	if code == codes.Unavailable || forwardingTimedOut {
		return none, rpc.Unavailable(retryAfter, status.Convert(err).Message())
	}
	return out, err
}
