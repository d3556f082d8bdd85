//go:build linux

package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// resize changes the cluster from one voter to three, five and three again under load, and returns
// all violations.
func (c *cluster) resize(ctx context.Context, seed uint64, artifactDir string) (result, error) {
	r, err := c.newRun(ctx, seed)
	if err != nil {
		return result{}, err
	}

	working, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	clients := r.startClients(working, &group, c.voters)
	out := result{}
	for _, size := range []int{3, 5} {
		from := len(c.voters)
		for len(c.voters) < size && err == nil {
			err = c.join(ctx)
		}

		clients = append(clients, r.startClients(working, &group, c.voters[from:])...)
		if err == nil {
			out.recovery, err = awaitRecovery(ctx, clients)
		}
	}
	if err == nil {
		err = c.shrink(ctx, 0, 2, 4)
	}
	if err == nil { // removed voters may reject requests, but their responses are still checked
		out.recovery, err = awaitRecovery(ctx, slices.DeleteFunc(clients, func(client *client) bool {
			return !slices.ContainsFunc(c.voters, func(v *voter) bool { return client.voter == v })
		}))
	}
	stop()
	if err = errors.Join(err, group.Wait()); err == nil {
		err = c.finalReads(ctx, r)
	}

	out.counts, out.traces = r.history.counts, len(r.ledger.observed)
	return out, c.verify(r, err, artifactDir)
}

// join starts another voter and waits until it is a member.
func (c *cluster) join(ctx context.Context) error {
	i := len(c.voters)
	err := c.add("--sampling-join", address(c.subnet, 0, raftPort), "--sampling-voter-rpc", fmt.Sprintf("v%d=%s", i, address(c.subnet, i, rpcPort)))
	if err != nil {
		return err
	}
	return c.awaitVoters(ctx, i+1)
}

// shrink removes all voters except those at the given indexes.
func (c *cluster) shrink(ctx context.Context, keep ...int) error {
	members := &samplingv1.UpdateVotersRequest{}
	var staying []*voter
	for i, v := range c.voters {
		if !slices.Contains(keep, i) {
			c.removed = append(c.removed, v)
			continue
		}

		staying = append(staying, v)
		members.Voters = append(members.Voters, &samplingv1.Voter{
			NodeId: v.name, RaftAddress: address(c.subnet, i, raftPort), RpcAddress: address(c.subnet, i, rpcPort),
		})
	}

	call, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if _, err := c.voters[0].UpdateVoters(call, members); err != nil {
		return fmt.Errorf("remove voters: %w", err)
	}

	c.voters = staying
	return c.awaitVoters(ctx, len(keep))
}

// awaitVoters waits until the first voter reports the wanted number of members.
func (c *cluster) awaitVoters(ctx context.Context, want int) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()

	for {
		call, done := context.WithTimeout(ctx, callTimeout)
		got, err := c.voters[0].GetCluster(call, &samplingv1.GetClusterRequest{})
		done()
		if err == nil && len(got.GetVoters()) == want {
			return nil
		}
		if program.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("%d of %d voters within %v: %w", len(got.GetVoters()), want, recoveryTimeout, err)
		}
	}
}
