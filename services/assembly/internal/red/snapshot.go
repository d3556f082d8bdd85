package red

import (
	"cmp"
	"slices"
)

// Snapshot holds the statistics of a window from one or more aggregators.
type Reading struct {
	Nodes []NodeFigures // by name
	Edges []EdgeFigures // by client, then server
	// Operations belong to a single node and are sorted busiest first.
	Operations []OperationFigures
}

// Snapshot returns all nodes and edges and, if service is not empty, its operations.
func (a *Book) Over(s Span, service string) Reading {
	r := Reading{Nodes: a.Nodes(s), Edges: a.Edges(s)}
	if service != "" {
		r.Operations = a.Operations(service, s)
	}
	return r
}

// Merge adds a snapshot of the same window that covers different requests. It takes ownership of o.
func (r *Reading) Merge(o Reading) {
	r.Nodes = mergeSorted(r.Nodes, o.Nodes, func(x, y NodeFigures) int { return cmp.Compare(x.Name, y.Name) }, func(x, y *NodeFigures) {
		last := max(x.Last, y.Last)
		switch {
		case x.Kind < y.Kind: // x inferred from client spans the same requests that y counted directly
			*x = *y
		case x.Kind == y.Kind:
			x.merge(&y.Figures)
		}
		x.Last = last
	})
	r.Edges = mergeSorted(r.Edges, o.Edges, compareEdges, func(x, y *EdgeFigures) { x.merge(&y.Figures) })
	byName := func(x, y OperationFigures) int { return cmp.Compare(x.Name, y.Name) }
	r.Operations = mergeSorted(r.Operations, o.Operations, byName, func(x, y *OperationFigures) {
		if y.Requests > x.Requests {
			x.WaitsByDesign = y.WaitsByDesign
		}
		x.merge(&y.Figures)
	})
	slices.SortFunc(r.Operations, compareOperations)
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
