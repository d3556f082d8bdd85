package sampling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	snapshotsKept   = 2
	snapshotEvery   = 30 * time.Second
	snapshotEntries = 4096  // an entry holds up to several thousand traces of about 25 bytes
	trailingEntries = 10240 // maximum lag that can be recovered without a snapshot
	recentEntries   = 256   // size of the in-memory log cache
	raftIOTimeout   = 5 * time.Second
	raftPool        = 2
	// maxRPCsInFlight disables pipelining, which can stall replication in hashicorp/raft v1.7.3.
	callsInFlight = 1
	// electionTimeout is the minimum time a follower waits for its leader; the maximum is three
	// times as long. The leader sends ten heartbeats per timeout on separate connections.
	// watchLeader detects an exited leader sooner.
	electionTimeout = 500 * time.Millisecond
)

type transport interface {
	raft.Transport
	raft.WithClose
}

// startRaft starts Raft and returns a function that triggers an election. A replica without state
// may first have to bootstrap the group, which blocks until the other voters respond or ctx ends.
func (r *replica) begin(ctx context.Context, c *copied) (node *raft.Raft, stand func(), err error) {
	if !c.stored() {
		if err := r.found(ctx, c); err != nil {
			return nil, nil, fmt.Errorf("bootstrap Raft group: %w", err)
		}
	}
	r.driver.renew(c.guard)
	log := raftLogger(r.deps.Log.With("raft_group", r.number))
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger: log, Stream: c.stream, MaxPool: raftPool, Timeout: raftIOTimeout, MaxRPCsInFlight: callsInFlight,
	})
	node, err = raft.NewRaft(r.raftConfig(log), r.driver, c.guard, c.guard, snapshots{c.snaps, c.guard}, trans)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	stand = func() { r.stand(trans, c.self) }
	if list, _ := members(node); len(list) == 1 && string(list[0].ID) == c.self.Name {
		stand() // a sole voter need not wait for the election timeout
	}
	return node, stand, nil
}

// campaign starts an election, even if a leader is known.
func (r *replica) stand(trans transport, self member) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self.Name), Addr: []byte(self.address())}
	err := trans.TimeoutNow(raft.ServerID(self.Name), self.address(), &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	if err != nil { // fall back to the election timeout
		r.deps.Log.Debug("failed to trigger election", "raft_group", r.number, "error", err)
	}
}

func (r *replica) raftConfig(log hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(r.cfg.Node)
	c.Logger = log
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = snapshotEvery, snapshotEntries, trailingEntries
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = electionTimeout, electionTimeout, electionTimeout
	return c
}

// bootstrapper returns the voter that bootstraps and first leads this group, assigned round-robin.
// It returns "" if this voter joins an existing cluster.
func (r *replica) founder() string {
	if len(r.cfg.Join) > 0 {
		return ""
	}
	names := r.cfg.names()
	return names[r.number%len(names)]
}

// bootstrap writes the initial membership if this voter is the bootstrapper and all other voters
// confirm that they have no state. If one has state, this voter has lost its data and must rejoin.
func (r *replica) found(ctx context.Context, c *copied) error {
	if r.founder() != r.cfg.Node {
		return nil
	}
	list, stored, err := r.survey(ctx, c)
	for ; err != nil; list, stored, err = r.survey(ctx, c) {
		r.deps.Log.Debug("waiting for the other voters", "raft_group", r.number, "error", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.guard.failed:
			return c.guard.fault()
		case <-time.After(stepTime):
		}
	}
	if stored {
		return nil
	}
	if err := c.guard.Set([]byte(votedKey), []byte{1}); err != nil {
		return err
	}
	r.voted.Store(true)
	return c.guard.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(list)})
}

// pollVoters returns the initial membership, or hasState if any voter already has Raft state.
func (r *replica) survey(ctx context.Context, c *copied) (list raft.Configuration, stored bool, err error) {
	var errs []error
	for _, name := range r.cfg.names() {
		m := c.self
		if name != r.cfg.Node {
			other, err := r.askOther(ctx, name)
			if err == nil && other.Stored {
				return list, true, nil
			}
			errs = append(errs, err)
			m = memberOf(other)
		}
		list.Servers = append(list.Servers, raft.Server{ID: raft.ServerID(m.Name), Address: m.address()})
	}
	return list, false, errors.Join(errs...)
}

// voterStatus queries a configured voter and checks that its configuration matches ours.
func (r *replica) askOther(ctx context.Context, name string) (standing, error) {
	var other standing
	if err := r.askSoon(ctx, r.cfg.Voters[name], "Status", r.cfg.Node, &other); err != nil {
		return standing{}, err // the RPC may still be writing to other
	}
	if other.Name != name || other.Logs != r.cfg.Logs {
		return other, fmt.Errorf("found voter %s with %d Raft groups, expected %s with %d", other.Name, other.Logs, name, r.cfg.Logs)
	}
	if !other.Stored && other.Founder != "" && other.Founder != r.cfg.Node { // two bootstrappers could form separate clusters
		return other, fmt.Errorf("voter %s expects %s to bootstrap the group", name, other.Founder)
	}
	return other, nil
}
