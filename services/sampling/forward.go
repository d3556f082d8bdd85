package sampling

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// ForwardedKey is the metadata key that marks a forwarded request. It prevents loops between
	// voters that each consider the other the leader.
	forwardedKey   = "triflow-sampling-forwarded"
	forwardTimeout = 5 * time.Second
)

type remote struct {
	samplingv1.SamplingServiceClient
	samplingv1.DocumentServiceClient
	samplingv1.LeaseServiceClient
	samplingv1.AgentServiceClient
}

// peerPool caches lazily dialed gRPC connections to other voters. It is safe for concurrent use.
type peers struct {
	dial func(address string) (grpc.ClientConnInterface, func() error, error)

	mu      sync.Mutex // guards the fields below
	clients map[string]*remote
	closers []func() error
}

func (p *peers) client(address string) (*remote, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.clients[address]; c != nil {
		return c, nil
	}
	conn, closer, err := p.dial(address)
	if err != nil {
		return nil, fmt.Errorf("dial leader at %s: %w", address, err)
	}
	c := &remote{
		samplingv1.NewSamplingServiceClient(conn), samplingv1.NewDocumentServiceClient(conn),
		samplingv1.NewLeaseServiceClient(conn), samplingv1.NewAgentServiceClient(conn),
	}
	p.clients[address], p.closers = c, append(p.closers, closer)
	return c, nil
}

func (p *peers) close() error {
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
func (s *Service) leader(ctx context.Context, r *replica) (c *remote, marked context.Context, cancel func(), err error) {
	if len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0 {
		return nil, nil, nil, errNotLeader
	}
	node := r.node.Load()
	if node == nil {
		return nil, nil, nil, errNotStarted
	}
	announced, id := node.LeaderWithID()
	switch string(id) {
	case "":
		return nil, nil, nil, errNoLeader
	case s.cfg.Node:
		return nil, nil, nil, errors.New("the leader is still initializing")
	}
	list, _ := members(node)
	address := cmp.Or(readMember(named(list, string(id)).Address).RPC, readMember(announced).RPC, s.cfg.VoterRPC[string(id)])
	if address == "" || s.deps.Dial == nil {
		return nil, nil, nil, fmt.Errorf("gRPC address of leader %s is unknown", id)
	}
	if c, err = s.peers.client(address); err != nil {
		return nil, nil, nil, err
	}
	s.metrics.forwarded.Add(ctx, 1)
	marked, cancel = context.WithTimeout(metadata.AppendToOutgoingContext(ctx, forwardedKey, s.cfg.Node), forwardTimeout)
	return c, marked, cancel, nil
}
