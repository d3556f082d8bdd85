package sampling

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/id"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(crashDirEnv); dir != "" {
		fmt.Fprintln(os.Stderr, voteUntilKilled(dir))
		os.Exit(1)
	}
	// hashicorp/raft 1.7.3 abandons some futures at shutdown, and nothing can release their waiters. See waitFuture.
	const waiter = "github.com/triflow/triflow/services/sampling/internal/raftgroup.waitFuture.func1"

	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(waiter))
}

const (
	testTimeout = 20 * time.Second
	testTick    = 5 * time.Millisecond

	// Expected timing and limits of the cluster and raftgroup packages.
	electionTimeout     = 500 * time.Millisecond
	diskTimeout         = 2 * time.Second
	probeTimeout        = 100 * time.Millisecond
	minCooldown         = 30 * time.Second
	maxRepeatedInstalls = 3
)

// voter is a running Service with a gRPC server and clients.
type voter struct {
	*Service
	cfg       Config
	client    samplingv1.SamplingServiceClient
	documents samplingv1.DocumentServiceClient
	leases    samplingv1.LeaseServiceClient
	fleet     samplingv1.AgentServiceClient
	// stop shuts down gracefully; kill skips the leadership transfer. Both are idempotent.
	stop, kill func()
}

func addresses(t testing.TB, n int) []string {
	t.Helper()

	at, err := loopback.Ports(n)
	require.NoError(t, err)

	for i, port := range at {
		at[i] = "127.0.0.1:" + port
	}
	return at
}

func dial(address string) (grpc.ClientConnInterface, func() error, error) {
	c, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, nil, err
	}
	return c, c.Close, nil
}

func testDeps(dir string) Deps {
	return Deps{Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Dir: dir, Dial: dial}
}

// defaults returns a configuration that uses no fixed ports.
func defaults() Config {
	cfg := settings.Defaults[Config]()
	cfg.OpAMP, cfg.RemoteGRPC, cfg.RemoteHTTP = "127.0.0.1:0", "", ""
	return cfg
}

// start runs a voter whose gRPC server listens at rpcAddress.
func start(t testing.TB, cfg Config, dir, rpcAddress string) *voter {
	t.Helper()
	return startWith(t, cfg, testDeps(dir), rpcAddress)
}

func startWith(t testing.TB, cfg Config, deps Deps, rpcAddress string) *voter {
	t.Helper()

	s, err := New(cfg, deps)
	require.NoError(t, err)
	listener, err := net.Listen("tcp", rpcAddress)
	require.NoError(t, err)

	srv := grpc.NewServer()
	s.Register(srv)

	conn, closeConn, err := dial(listener.Addr().String())
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = srv.Serve(listener) })
	group.Go(func() { require.NoError(t, s.Run(ctx)) })

	v := &voter{
		Service: s, cfg: cfg, client: samplingv1.NewSamplingServiceClient(conn),
		documents: samplingv1.NewDocumentServiceClient(conn), leases: samplingv1.NewLeaseServiceClient(conn),
		fleet: samplingv1.NewAgentServiceClient(conn),
	}
	v.stop = sync.OnceFunc(func() {
		cancel()
		group.Go(srv.Stop)
		group.Wait()
	})
	v.kill = func() {
		srv.Stop()

		for _, r := range s.node.Replicas() {
			if node := r.Raft(); node != nil {
				_ = node.Shutdown().Error()
			}
		}
		v.stop()
	}
	t.Cleanup(func() {
		v.stop()
		require.NoError(t, closeConn())
	})
	return v
}

// startSingle starts a single-voter cluster and waits until it is ready.
func startSingle(t testing.TB, dir string, change func(*Config)) *voter {
	t.Helper()

	cfg := defaults()
	if change != nil {
		change(&cfg)
	}

	v := start(t, cfg, dir, "127.0.0.1:0")
	v.awaitReady(t)
	return v
}

func (v *voter) awaitReady(t testing.TB) {
	t.Helper()
	require.Eventually(t, func() bool {
		// Check Ready first: a replica elected after the loop would not be initialized yet.
		if v.Ready() != nil {
			return false
		}

		for _, r := range v.node.Replicas() {
			if r.Raft() == nil {
				return false
			}

			isInitializing := r.Raft().State() == raft.Leader && !r.IsLeader()
			if isInitializing {
				return false
			}
		}
		return true
	}, testTimeout, testTick)
}

// testCluster is a cluster of three voters.
type testCluster struct {
	configs []Config
	dirs    []string
	rpc     []string
	voters  []*voter // nil while a voter is down
}

func newCluster(t testing.TB, change ...func(*Config)) *testCluster {
	t.Helper()
	const size = 3
	at := addresses(t, 2*size)
	names := []string{"a", "b", "c"}
	raftAddrs, rpcAddrs := map[string]string{}, map[string]string{}
	for i, n := range names {
		raftAddrs[n], rpcAddrs[n] = at[i], at[size+i]
	}

	c := &testCluster{rpc: at[size:], voters: make([]*voter, size)}
	for i, n := range names {
		cfg := defaults()
		cfg.Node, cfg.Raft, cfg.Voters, cfg.VoterRPC = n, at[i], raftAddrs, rpcAddrs
		for _, f := range change {
			f(&cfg)
		}

		c.configs, c.dirs = append(c.configs, cfg), append(c.dirs, t.TempDir())
	}

	for i := range names {
		c.start(t, i)
	}

	for _, v := range c.voters {
		v.awaitReady(t)
	}
	return c
}

func (c *testCluster) start(t testing.TB, i int) {
	t.Helper()
	c.voters[i] = start(t, c.configs[i], c.dirs[i], c.rpc[i])
}

// leader waits for an initialized leader of group 0 and returns its index.
func (c *testCluster) leader(t testing.TB) int {
	t.Helper()

	at := -1
	require.Eventually(t, func() bool {
		for i, v := range c.voters {
			if v != nil && v.node.Primary().IsLeader() {
				at = i
				return true
			}
		}
		return false
	}, testTimeout, testTick)
	return at
}

// traceID returns the n-th test trace ID. The randomness bits are evenly distributed.
func traceID(n int) string {
	var t id.Trace
	binary.BigEndian.PutUint64(t[:], uint64(n)+1)
	binary.BigEndian.PutUint64(t[8:], (uint64(n)+1)*0x9e3779b97f4a7c15)
	return t.String()
}

func facts(from, n int) *samplingv1.DecideRequest {
	r := &samplingv1.DecideRequest{}
	for i := range n {
		r.Traces = append(r.Traces, &samplingv1.TraceFacts{TraceId: traceID(from + i), SpanCount: 1})
	}
	return r
}
