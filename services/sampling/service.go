package sampling

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/certificate"
	"github.com/triflow/triflow/pkg/security/origin"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/adaptive"
	"github.com/triflow/triflow/services/sampling/internal/api"
	"github.com/triflow/triflow/services/sampling/internal/cluster"
	"github.com/triflow/triflow/services/sampling/internal/opamp"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/remote"
)

// shortLivedSegmentBytes shortens the start, which fills the first segment of the Raft log with zeros.
const shortLivedSegmentBytes = 1 << 20

// Deps holds the dependencies of a Service.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Memory is the memory budget of the process. It may be nil.
	Memory *membudget.Budget
	Now    func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// IsShortLived is true if no later process opens Dir.
	IsShortLived bool
	// Access configures TLS and authentication for remote sampling, and AgentAccess for OpAMP. Nil
	// disables both.
	Access, AgentAccess *auth.Authenticator
	// Guard validates the Host header for SDKs and agents. It may be nil.
	Guard *origin.Guard
	// Peers configures TLS between voters. Nil disables it.
	Peers *certificate.PeerTLS
	// Listen opens the Raft listener. It defaults to Peers.Listen.
	Listen func(address string) (net.Listener, error)
	// Dial connects to another voter's gRPC address and returns a close function. It may be nil for
	// a single voter.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
}

// Service is one voter of the sampling cluster. Its RPCs and Ready are safe for concurrent use.
type Service struct {
	log      *slog.Logger
	node     *cluster.Node
	adaptive *adaptive.Tenants
	remote   *remote.Server
	agents   *opamp.Server
	api      *api.Server
}

// New opens the stores in deps.Dir and the listeners. Call Run to start serving.
func New(cfg Config, deps Deps) (*Service, error) {
	host := raftgroup.LocalHost(deps.Peers)
	if deps.Listen != nil {
		host.Listen = deps.Listen
	}
	if deps.IsShortLived {
		host.SegmentBytes = shortLivedSegmentBytes
	}

	return newWithHost(host, cfg, deps)
}

func newWithHost(host raftgroup.Host, cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	m, err := newMetrics(deps.Meter)
	if err != nil {
		return nil, err
	}

	node, err := cluster.Open(deps.Dir, cfg.Raft, raftgroup.Config{
		Node: cfg.Node, Voters: cfg.Voters, VoterRPC: cfg.VoterRPC, Join: cfg.Join,
		RaftGroups: cfg.RaftGroups, Retention: cfg.Retention, MaxDecisions: cfg.MaxDecisions,
	}, raftgroup.Deps{Log: deps.Log, Now: deps.Now, Host: host, OnCommit: m.recordCommit})
	if err != nil {
		return nil, err
	}
	if err := observeDecisions(deps.Meter, node); err != nil {
		return nil, errors.Join(err, node.Close())
	}

	deps.Memory.Track(membudget.SamplingDecisions, func() int64 {
		_, sizeBytes := decisionsSize(node)
		return sizeBytes
	})

	s := &Service{log: deps.Log, node: node}
	store := func(tenant string) adaptive.Store { return node.Primary().Tenant(tenant) }
	if s.adaptive, err = adaptive.NewTenants(store, deps.Meter, deps.Log, deps.Now); err != nil {
		return nil, errors.Join(err, node.Close())
	}

	listeners := remote.Config{GRPC: cfg.RemoteGRPC, HTTP: cfg.RemoteHTTP, Access: deps.Access, Guard: deps.Guard}
	if s.remote, err = remote.NewServer(listeners, s.adaptive.Strategies, deps.Log); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	if s.agents, err = opamp.NewServer(cfg.OpAMP, node.Primary().FSM, deps.AgentAccess, deps.Guard, deps.Log, deps.Now); err != nil {
		s.remote.Close()
		return nil, errors.Join(err, node.Close())
	}

	s.api = api.NewServer(api.Deps{
		Node: node, Agents: s.agents, Remote: s.remote, Adaptive: s.adaptive,
		VoterRPC: cfg.VoterRPC, Dial: deps.Dial, Forwarded: m.forwarded,
	})
	return s, nil
}

// Register adds the sampling, document, lease and agent services to r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	samplingv1.RegisterSamplingServiceServer(r, s.api)
	samplingv1.RegisterDocumentServiceServer(r, s.api)
	samplingv1.RegisterLeaseServiceServer(r, s.api)
	samplingv1.RegisterAgentServiceServer(r, s.api)
}

// Ready returns nil if every Raft group has a leader and the policies are loaded.
func (s *Service) Ready() error { return s.node.Ready() }

// Run serves until ctx ends, then tries to transfer leadership and closes the stores. After a disk
// failure the voter goes offline, reports the error through Ready and retries every five seconds.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	var agentsErr error
	wg.Go(func() { s.adaptive.Run(ctx) })
	wg.Go(func() { s.remote.Run(ctx) })
	wg.Go(func() { s.logPolicyErrors(ctx) })
	wg.Go(func() { agentsErr = s.agents.Run(ctx) })

	err := s.node.Run(ctx)
	wg.Wait()
	return errors.Join(err, agentsErr, s.api.Close())
}

// logPolicyErrors logs the errors of each tenant's stored policies when they change.
func (s *Service) logPolicyErrors(ctx context.Context) {
	state := s.node.Primary().FSM
	logged := map[string]string{}
	for {
		changed := state.DocumentsChanged()
		for _, tenant := range state.DocumentOwners() {
			text := strings.Join(state.Rules(tenant).Proto.GetErrors(), "\n")
			if text != "" && text != logged[tenant] {
				s.log.Error("stored sampling policies are invalid", "tenant", tenant, "error", text)
			}

			logged[tenant] = text
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
