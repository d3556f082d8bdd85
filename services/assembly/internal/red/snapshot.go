package red

import (
	"cmp"
	"slices"
)

// Snapshot holds the statistics of a window from one or more aggregators.
type Snapshot struct {
	Nodes []NodeStats // by name
	Edges []EdgeStats // by client, then server
	// Operations belong to a single node and are sorted busiest first.
	Operations []OperationStats
}

// Snapshot returns all nodes and edges and, if service is not empty, its operations.
func (a *Aggregator) Snapshot(s Window, service string) Snapshot {
	r := Snapshot{Nodes: a.Nodes(s), Edges: a.Edges(s)}
	if service != "" {
		r.Operations = a.Operations(service, s)
	}
	return r
}

// Merge adds a snapshot of the same window that covers different requests. It takes ownership of o.
func (s *Snapshot) Merge(o Snapshot) {
	s.Nodes = mergeSorted(s.Nodes, o.Nodes, func(x, y NodeStats) int { return cmp.Compare(x.Name, y.Name) }, func(x, y *NodeStats) {
		last := max(x.Last, y.Last)
		switch {
		case x.Kind < y.Kind: // x inferred from client spans the same requests that y counted directly
			*x = *y
		case x.Kind == y.Kind:
			x.merge(&y.Stats)
		}
		x.Last = last
	})
	s.Edges = mergeSorted(s.Edges, o.Edges, compareEdges, func(x, y *EdgeStats) { x.merge(&y.Stats) })
	byName := func(x, y OperationStats) int { return cmp.Compare(x.Name, y.Name) }
	s.Operations = mergeSorted(s.Operations, o.Operations, byName, func(x, y *OperationStats) {
		if y.Requests > x.Requests {
			x.LongRunning = y.LongRunning
		}
		x.merge(&y.Stats)
	})
	slices.SortFunc(s.Operations, compareOperations)
}

// mergeSorted returns the sorted union of a and b, merging equal elements.
func mergeSorted[T any](a, b []T, compare func(x, y T) int, merge func(x, y *T)) []T {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, compare)
	n := 0
	for i := range all {
		if n > 0 && compare(all[n-1], all[i]) == 0 {
			merge(&all[n-1], &all[i])
			continue
		}
		all[n] = all[i]
		n++
	}
	return all[:n]
}
