package cluster

import (
	"sync"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
)

// ReplicaFor returns the replica that owns a trace. It uses the low bits of the ID, because some
// generators put a timestamp or zeros in the high bits.
func (n *Node) ReplicaFor(trace id.Trace) *raftgroup.Replica {
	return n.replicas[int(trace[len(trace)-1])&(len(n.replicas)-1)]
}

// Partition calls fn concurrently for each group that owns some of the traces, passing their
// indexes. It waits for all calls and returns the error of the lowest-numbered group that failed.
func (n *Node) Partition(traces []id.Trace, fn func(r *raftgroup.Replica, indexes []int) error) error {
	indexes := make([][]int, len(n.replicas))
	for i, t := range traces {
		group := n.ReplicaFor(t).Group
		indexes[group] = append(indexes[group], i)
	}

	for i, owned := range indexes {
		if len(owned) == len(traces) {
			return fn(n.replicas[i], owned)
		}
	}
	return n.forEach(func(r *raftgroup.Replica) error {
		if owned := indexes[r.Group]; len(owned) > 0 {
			return fn(r, owned)
		}
		return nil
	})
}

// forEach calls fn concurrently for every replica and returns the first error in group order.
func (n *Node) forEach(fn func(r *raftgroup.Replica) error) error {
	errs := make([]error, len(n.replicas))
	var wg sync.WaitGroup
	for i, r := range n.replicas {
		wg.Go(func() { errs[i] = fn(r) })
	}
	wg.Wait()

	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
