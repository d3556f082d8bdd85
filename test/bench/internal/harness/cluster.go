package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// Voter is a "triflow sampling" process.
type Voter struct {
	*program.Program
	name    string
	Address string // gRPC
	Admin   string
	conn    *grpc.ClientConn
	Client  samplingv1.SamplingServiceClient
}

// Cluster holds the running voters of a sampling cluster.
type Cluster struct {
	Voters []*Voter
	data   string
}

// StartCluster starts size voters with empty data directories under dir and waits for a leader.
func StartCluster(ctx context.Context, binary, dir string, size, decisions int) (_ *Cluster, err error) {
	c := &Cluster{}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if c.data, err = os.MkdirTemp(dir, "triflow-bench-"); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	var names, raft, rpc, admin []string
	for i := range size {
		names = append(names, fmt.Sprintf("v%d", i))
		for _, to := range []*[]string{&raft, &rpc, &admin} {
			address, err := FreeAddress()
			if err != nil {
				return nil, err
			}

			*to = append(*to, address)
		}
	}

	list := func(addresses []string) string {
		var pairs []string
		for i, a := range addresses {
			pairs = append(pairs, names[i]+"="+a)
		}
		return strings.Join(pairs, ";")
	}
	for i, name := range names {
		v := &Voter{name: name, Address: rpc[i], Admin: admin[i]}
		if v.Program, err = program.Start(binary, nil, "sampling", "--data", filepath.Join(c.data, name), "--listen", rpc[i], "--admin", admin[i],
			"--sampling-node", name, "--sampling-raft", raft[i], "--sampling-voters", list(raft), "--sampling-voter-rpc", list(rpc),
			"--sampling-max-decisions", fmt.Sprint(decisions)); err != nil {
			return nil, err
		}

		c.Voters = append(c.Voters, v)
		if v.conn, err = grpc.NewClient("passthrough:///"+rpc[i], grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
			return nil, fmt.Errorf("connect to %s: %w", rpc[i], err)
		}

		v.Client = samplingv1.NewSamplingServiceClient(v.conn)
	}

	ctx, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()

	for _, v := range c.Voters {
		if _, err := v.Match(ctx, regexp.MustCompile(`msg=serving `)); err != nil {
			return nil, err
		}
	}

	_, err = c.Leader(ctx)
	return c, err
}

// Leader waits until a running voter is the leader and returns it.
func (c *Cluster) Leader(ctx context.Context) (*Voter, error) {
	for {
		for _, peer := range c.Voters {
			state, err := peer.Client.GetCluster(ctx, &samplingv1.GetClusterRequest{})
			if err != nil {
				continue
			}

			for _, v := range c.Voters {
				if v.name == state.GetLeaderId() {
					return v, nil
				}
			}
		}
		if err := program.Sleep(ctx, 10*time.Millisecond); err != nil {
			return nil, fmt.Errorf("wait for a leader: %w", err)
		}
	}
}

// SetPolicies replaces the sampling policies.
func (c *Cluster) SetPolicies(ctx context.Context, policies ...*samplingv1.Policy) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}

	current, err := leader.Client.GetPolicySet(ctx, &samplingv1.GetPolicySetRequest{})
	if err != nil {
		return fmt.Errorf("read policies: %w", err)
	}
	if _, err := leader.Client.UpdatePolicySet(ctx, &samplingv1.UpdatePolicySetRequest{
		Etag: current.GetPolicySet().GetEtag(), PolicySet: &samplingv1.PolicySet{Policies: policies},
	}); err != nil {
		return fmt.Errorf("replace policies: %w", err)
	}
	return nil
}

// CPU returns the total CPU time of the running voters.
func (c *Cluster) CPU() (sum time.Duration, err error) {
	for _, v := range c.Voters {
		used, err := v.CPU()
		if err != nil {
			return 0, err
		}

		sum += used
	}
	return sum, nil
}

// Kill crashes a voter and removes it from Voters.
func (c *Cluster) Kill(v *Voter) error {
	var rest []*Voter
	for _, other := range c.Voters {
		if other != v {
			rest = append(rest, other)
		}
	}

	c.Voters = rest
	return errors.Join(v.Kill(), v.conn.Close())
}

// Close stops the voters and removes their data.
func (c *Cluster) Close() error {
	var errs []error
	for _, v := range c.Voters {
		errs = append(errs, v.Stop())
		if v.conn != nil {
			errs = append(errs, v.conn.Close())
		}
	}
	return errors.Join(append(errs, os.RemoveAll(c.data))...)
}

// Warnings summarizes the warnings and errors that the voters logged.
func (c *Cluster) Warnings() string {
	var all []string
	for _, v := range c.Voters {
		all = append(all, v.name+" logged "+FormatWarnings(Warnings(v.Output())))
	}
	return strings.Join(all, "; ")
}
