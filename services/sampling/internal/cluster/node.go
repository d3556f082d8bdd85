package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/transport"
)

const (
	// MaxGroups is the maximum number of Raft groups.
	MaxGroups = 16
	// restartDelay is how long a voter stays offline after a storage failure.
	restartDelay = 5 * time.Second
)

// Node is one voter, with a replica of every Raft group. It is safe for concurrent use.
type Node struct {
	name     string
	log      *slog.Logger
	mux      *transport.Mux
	client   *transport.Client
	replicas []*raftgroup.Replica
	lastErr  []error // per group, from the latest Open or Run; used only by Open and Run
}

// Open listens for other voters on address and opens the replicas under dir. The caller must call
// either Run or Close.
func Open(dir, address string, cfg raftgroup.Config, deps raftgroup.Deps) (*Node, error) {
	if err := checkGroupCount(deps.Host, dir, cfg.RaftGroups); err != nil {
		return nil, err
	}

	l, err := deps.Host.Listen(address)
	if err != nil {
		return nil, fmt.Errorf("sampling.raft: %w", err)
	}

	n := &Node{name: cfg.Node, log: deps.Log, lastErr: make([]error, cfg.RaftGroups)}
	n.mux = transport.NewMux(l, deps.Host.Dial, func(group int, c net.Conn) {
		if group < len(n.replicas) {
			n.replicas[group].ServeControl(c)
		}
	})
	n.client = transport.NewClient(n.mux)
	for i := range cfg.RaftGroups {
		o := raftgroup.Options{Group: i, Dir: filepath.Join(dir, groupDir(i)), Mux: n.mux, Client: n.client}
		if i > 0 {
			o.Policies = n.Primary().FSM
		}

		r, err := raftgroup.New(cfg, deps, o)
		if err != nil {
			return nil, errors.Join(err, n.mux.Close())
		}

		n.replicas = append(n.replicas, r)
	}
	if err := n.openReplicas(); err != nil {
		return nil, errors.Join(err, n.mux.Close())
	}
	return n, nil
}

func groupDir(n int) string { return fmt.Sprintf("group-%02d", n) }

// checkGroupCount rejects a change of the group count, which would route traces to groups that do
// not hold their decisions.
func checkGroupCount(h raftgroup.Host, dir string, groups int) error {
	found := 0
	for found < MaxGroups {
		if _, err := h.FS.Stat(filepath.Join(dir, groupDir(found))); errors.Is(err, os.ErrNotExist) {
			break
		} else if err != nil {
			return fmt.Errorf("list Raft groups: %w", err)
		}
		found++
	}
	if found > 0 && found != groups {
		return fmt.Errorf("sampling.raft-groups must be %d to match the existing data, got %d", found, groups)
	}
	return nil
}

// openReplicas opens either all replicas or none.
func (n *Node) openReplicas() error {
	for i, r := range n.replicas {
		if err := r.Open(n.lastErr[i]); err != nil {
			n.lastErr[i] = err
			for _, opened := range n.replicas[:i] {
				err = errors.Join(err, opened.Close())
			}
			return err
		}
	}
	return nil
}

// Close releases a Node that was never run.
func (n *Node) Close() error {
	return errors.Join(n.forEach((*raftgroup.Replica).Close), n.mux.Close())
}

// Name returns the name of this voter.
func (n *Node) Name() string { return n.name }

// Replicas returns the replicas in group order. The caller must not modify the slice.
func (n *Node) Replicas() []*raftgroup.Replica { return n.replicas }

// Primary returns the replica of group 0, which also stores the documents and leases.
func (n *Node) Primary() *raftgroup.Replica { return n.replicas[0] }

// Ready returns nil if every group has a leader and the policies are loaded.
func (n *Node) Ready() error {
	for _, r := range n.replicas {
		if err := r.Ready(); err != nil {
			return fmt.Errorf("sampling: Raft group %d: %w", r.Group, err)
		}
	}
	if !n.Primary().FSM.Initialized() {
		return fmt.Errorf("sampling: %w", raftgroup.ErrNoPolicies)
	}
	return nil
}

// Run runs the replicas until ctx ends, restarting them after storage failures.
func (n *Node) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(n.mux.Serve)
	err := n.runReplicas(ctx)
	for ctx.Err() == nil {
		n.suspend(ctx)
		if ctx.Err() != nil {
			err = nil
			break
		}
		if err = n.openReplicas(); err == nil {
			err = n.runReplicas(ctx)
		}
	}
	if errors.Is(err, context.Canceled) { // shut down while waiting to bootstrap
		err = nil
	}

	for _, r := range n.replicas {
		r.Stop()
	}
	n.client.Close()
	return errors.Join(err, n.mux.Close())
}

// runReplicas runs until ctx ends or any replica fails. All replicas stop together because they
// share a disk and depend on the policies of group 0.
func (n *Node) runReplicas(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { n.rebalance(ctx) })
	return n.forEach(func(r *raftgroup.Replica) error {
		defer cancel()

		n.lastErr[r.Group] = r.Run(ctx)
		return n.lastErr[r.Group]
	})
}

// suspend keeps all replicas offline for restartDelay.
func (n *Node) suspend(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restartDelay)
	defer cancel()
	var wg sync.WaitGroup
	for i, r := range n.replicas {
		reason := "another Raft group on this voter failed"
		if err := n.lastErr[i]; err != nil {
			reason = err.Error()
			n.log.Error("replica is offline", "raft_group", i, "error", err)
		}
		wg.Go(func() { r.Suspend(ctx, reason) })
	}
	wg.Wait()
}

// Reconfigure sets the membership of all groups. It sorts wanted and blocks until the change is
// complete or ctx ends.
func (n *Node) Reconfigure(ctx context.Context, wanted []transport.Member) error {
	slices.SortFunc(wanted, func(a, b transport.Member) int { return strings.Compare(a.Name, b.Name) })
	return n.forEach(func(r *raftgroup.Replica) error { return r.Reconfigure(ctx, wanted) })
}
