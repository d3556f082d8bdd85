package system

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	maxVoters = 5
	nodes     = 3
)

// node is an ingestion process and the assembly process it forwards to.
type node struct {
	*process // assembly
	assembly assemblyv1.AssemblyServiceClient
	otlp     collectorpb.TraceServiceClient
}

// cluster is a set of sampling voters and the nodes that use them.
type cluster struct {
	t          *testing.T
	data       string
	clickhouse *clickhousetest.Server // shared by the nodes
	raft, rpc  []string               // addresses of all voters, including those not started yet
	voters     []*voter               // started voters
	nodes      [nodes]*node
}

// Three nodes each receive part of every trace. The cluster goes from one voter to three, five and
// three again, and the leader is killed in each configuration.
func TestIntegrationNoPartialTracesAcrossMembershipChanges(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.setPolicies(false)
	l := newLoad(c)
	defer l.stop()
	c.killLeader(0)
	c.grow(3)
	c.killLeader(0, 1, 2)
	c.setPolicies(true)
	c.grow(5)
	c.killLeader(0, 1, 2, 3, 4)
	leader := leaderOf(t, c.voters)
	remaining := slices.DeleteFunc([]int{0, 1, 2, 3, 4}, func(i int) bool { return i == leader || i == (leader+1)%maxVoters })
	c.setVoters(remaining...)
	c.killLeader(remaining...)
	l.stop()
	c.drain(l)
	l.check(c.decisions(l, remaining))
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, data: t.TempDir(), clickhouse: clickhousetest.New(t)}
	for i, port := range freePorts(t, 2*maxVoters+nodes) {
		address := "127.0.0.1:" + port
		switch {
		case i < maxVoters:
			c.raft = append(c.raft, address)
		case i < 2*maxVoters:
			c.rpc = append(c.rpc, address)
		default:
			c.nodes[i-2*maxVoters] = c.newNode(i-2*maxVoters, address)
		}
	}

	c.voters = append(c.voters, c.startVoter(0))
	return c
}

func (c *cluster) newNode(i int, address string, args ...string) *node {
	dir := fmt.Sprintf("%s/node%d", c.data, i)
	n := &node{process: start(c.t, append([]string{
		"assembly", "--data", dir, "--listen", address, "--admin", "127.0.0.1:0", "--peer", "sampling=static:///" + strings.Join(c.rpc, ","),
		"--clickhouse", c.clickhouse.URL, "--peer", unreachablePeer("anomaly"), "--assembly-trace-idle-timeout", "300ms", "--assembly-trace-max-wait", "1s",
	}, args...)...)}
	n.assembly = assemblyv1.NewAssemblyServiceClient(c.dial(address))
	in := start(c.t, "ingestion", "--data", dir, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0", "--peer", "assembly=static:///"+address,
		"--peer", unreachablePeer("anomaly"), "--peer", unreachablePeer("logs"))
	n.otlp = collectorpb.NewTraceServiceClient(c.dial(in.match(`receiving OTLP.*grpc.address=(\S+)`)[0]))
	return n
}

// unreachablePeer returns a --peer value that prevents connecting to an unrelated process on the
// service's default port.
func unreachablePeer(service string) string { return service + "=static:///127.0.0.1:1" }

func (c *cluster) dial(address string) *grpc.ClientConn {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, conn.Close()) })
	return conn
}

// startVoter starts or restarts voter i. All but the first join the existing cluster.
func (c *cluster) startVoter(i int) *voter {
	name := fmt.Sprintf("v%d", i)
	args := []string{
		"sampling", "--data", c.data + "/" + name, "--listen", c.rpc[i], "--admin", "127.0.0.1:0", "--sampling-node", name,
		"--sampling-raft", c.raft[i], "--sampling-voter-rpc", name + "=" + c.rpc[i], "--sampling-opamp", "",
	}
	if i > 0 {
		args = append(args, "--sampling-join", c.raft[0])
	}
	return &voter{start(c.t, args...), samplingv1.NewSamplingServiceClient(c.dial(c.rpc[i]))}
}

// retry repeats call until it succeeds.
func (c *cluster) retry(description string, call func(context.Context) error) {
	c.t.Helper()
	var err error
	defer func() {
		if err != nil {
			c.t.Logf("%s: %v", description, err)
		}
	}()
	c.nodes[0].await(time.Minute, description, func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
		defer cancel()

		err = call(ctx)
		return err == nil
	})
}

// setPolicies keeps traces with errors and 10% of the rest.
func (c *cluster) setPolicies(upgrade bool) {
	c.t.Helper()

	errors := &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}
	set := &samplingv1.PolicySet{UpgradeLateErrors: upgrade, Policies: []*samplingv1.Policy{
		{Name: "errors", Rule: &samplingv1.Policy_Status{Status: errors}},
		{Name: "rest", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: 0.1}}},
	}}
	c.retry("policies", func(ctx context.Context) error {
		current, err := c.voters[0].client.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
		if err != nil {
			return err
		}

		_, err = c.voters[0].client.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{PolicySet: set, Etag: current.GetPolicySet().GetEtag()})
		return err
	})
}

// grow adds voters until the cluster has the given size.
func (c *cluster) grow(size int) {
	c.t.Helper()
	var all []int
	for i := range size {
		if i == len(c.voters) {
			c.voters = append(c.voters, c.startVoter(i))
		}

		all = append(all, i)
	}
	c.setVoters(all...)
}

// setVoters replaces the cluster membership.
func (c *cluster) setVoters(members ...int) {
	c.t.Helper()

	in := &samplingv1.UpdateVotersRequest{}
	for _, i := range members {
		in.Voters = append(in.Voters, &samplingv1.Voter{NodeId: fmt.Sprintf("v%d", i), RaftAddress: c.raft[i], RpcAddress: c.rpc[i]})
	}
	c.retry(fmt.Sprint("voters ", members), func(ctx context.Context) error {
		_, err := c.voters[members[0]].client.UpdateVoters(ctx, in)
		return err
	})
	c.awaitProgress(fmt.Sprint("with voters ", members))
}

// killLeader kills the leader and restarts it after the other members, if any, have made progress.
func (c *cluster) killLeader(members ...int) {
	c.t.Helper()
	c.awaitProgress("before a kill")

	leader := members[0]
	c.retry("leader", func(ctx context.Context) error {
		got, err := c.voters[members[0]].client.GetCluster(ctx, &samplingv1.GetClusterRequest{})
		if err == nil {
			_, err = fmt.Sscanf(got.GetLeaderId(), "v%d", &leader)
		}
		return err
	})
	c.voters[leader].kill()
	if len(members) > 1 {
		c.awaitProgress(fmt.Sprintf("without v%d", leader))
	}

	c.voters[leader] = c.startVoter(leader)
	c.awaitProgress(fmt.Sprintf("with v%d again", leader))
}

// awaitProgress waits until every node has decided at least 30 more traces.
func (c *cluster) awaitProgress(when string) {
	c.t.Helper()

	begin := time.Now()

	for i, n := range c.nodes {
		from := n.ledger(c.t)
		n.await(time.Minute, fmt.Sprintf("decisions on node %d %s", i, when), func() bool {
			current := n.ledger(c.t)
			return current.GetTracesKept()+current.GetTracesDropped() >= from.GetTracesKept()+from.GetTracesDropped()+30
		})
	}
	c.t.Logf("decisions %s after %v", when, time.Since(begin).Round(time.Millisecond))
}

func (n *node) ledger(t *testing.T) *assemblyv1.GetLedgerResponse {
	t.Helper()
	l, err := n.assembly.GetLedger(t.Context(), &assemblyv1.GetLedgerRequest{})
	require.NoError(t, err)

	sum := l.GetKept() + l.GetDuplicates() + l.GetPending()
	for _, d := range l.GetDropped() {
		sum += d.GetSpans()
	}
	require.Equal(t, l.GetReceived(), sum, "the ledger must always balance: %v", l)
	return l
}

// drain waits until every span sent has been decided.
func (c *cluster) drain(l *load) {
	c.t.Helper()

	for i, n := range c.nodes {
		n.await(time.Minute, "pending spans to drain", func() bool {
			current := n.ledger(c.t)
			return current.GetPending() == 0 && current.GetReceived() >= l.total(i)
		})
	}
	// The ledger counts spans just before they are written.
	c.nodes[0].await(time.Minute, "kept spans to be stored", func() bool {
		missing := 0
		for _, n := range c.nodes {
			missing += int(n.ledger(c.t).GetKept())
		}

		for _, spans := range c.nodes[0].traces(c) {
			missing -= spans
		}
		return missing <= 0
	})
}

// decisions returns the decision for each trace and checks that the voters agree.
func (c *cluster) decisions(l *load, voters []int) map[string]*samplingv1.Decision {
	c.t.Helper()
	var all map[string]*samplingv1.Decision
	for _, i := range voters {
		byTrace := map[string]*samplingv1.Decision{}
		for traces := range slices.Chunk(l.traces(), 4096) {
			c.retry("decisions", func(ctx context.Context) error {
				got, err := c.voters[i].client.BatchGetDecisions(ctx, &samplingv1.BatchGetDecisionsRequest{TraceIds: traces})
				if err != nil {
					return err
				}
				require.Empty(c.t, got.GetUnknownTraceIds(), "v%d is missing decisions", i)

				for _, d := range got.GetDecisions() {
					byTrace[d.GetTraceId()] = d
				}
				return nil
			})
		}
		if all == nil {
			all = byTrace
		}

		for trace, d := range all {
			require.Equal(c.t, d.String(), byTrace[trace].String(), "v%d disagrees", i)
		}
	}
	return all
}
