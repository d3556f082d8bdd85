package red

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Window is the time range of a query.
type Window struct {
	now    time.Time
	length time.Duration
}

// Last returns the window of the given length that ends at now. length must not exceed Retention.
func Last(length time.Duration, now time.Time) Window { return Window{now: now, length: length} }

// Length returns the window's duration.
func (w Window) Length() time.Duration { return w.length }

// Seconds returns the window's duration in seconds.
func (w Window) Seconds() float64 { return w.length.Seconds() }

// NodeStats holds the statistics of one node.
type NodeStats struct {
	Name string
	Kind Kind
	// Last is the latest span end in Unix nanoseconds.
	Last uint64
	Stats
}

// OperationStats holds the statistics of one operation.
type OperationStats struct {
	Name string
	// LongRunning reports that most slow requests are expected to be slow.
	LongRunning bool
	Stats
}

// EdgeStats holds the statistics of one edge.
type EdgeStats struct {
	Edge
	Stats
}

// Nodes returns all nodes, sorted by name.
func (a *Aggregator) Nodes(s Window) []NodeStats {
	all := make([]NodeStats, 0, len(a.services))
	for _, name := range slices.Sorted(maps.Keys(a.services)) {
		n := a.services[name]
		all = append(all, NodeStats{Name: name, Kind: max(n.kind, External), Last: n.requests.last, Stats: a.windowStats(&n.requests, s)})
	}
	return all
}

// Operations returns a node's operations, busiest first, or nil if the node is unknown.
func (a *Aggregator) Operations(service string, s Window) []OperationStats {
	n := a.services[service]
	if n == nil {
		return nil
	}
	all := make([]OperationStats, 0, len(n.operations))
	for name, o := range n.operations {
		all = append(all, OperationStats{Name: name, LongRunning: o.isLongRunning(), Stats: a.windowStats(&o.history, s)})
	}
	slices.SortFunc(all, compareOperations)
	return all
}

func compareOperations(x, y OperationStats) int {
	return cmp.Or(cmp.Compare(y.Requests, x.Requests), cmp.Compare(x.Name, y.Name))
}

// Edges returns all edges, sorted by client and then server.
func (a *Aggregator) Edges(s Window) []EdgeStats {
	all := make([]EdgeStats, 0, len(a.edges))
	for e, l := range a.edges {
		all = append(all, EdgeStats{Edge: e, Stats: a.windowStats(&l.history, s)})
	}
	slices.SortFunc(all, compareEdges)
	return all
}

func compareEdges(x, y EdgeStats) int {
	return cmp.Or(cmp.Compare(x.Client, y.Client), cmp.Compare(x.Server, y.Server))
}

// steps selects the ring for a window and returns the inclusive range of steps to read.
func (a *Aggregator) steps(w *history, s Window) (r *ring, res *resolution, from, until int64) {
	r, res = &w.fine, &a.fine
	if s.length > a.limits.Step*fineSteps*2/3 {
		r, res = &w.coarse, &a.coarse
	}
	step, begin := int64(res.step), s.now.Add(-s.length).UnixNano()
	if from = begin / step; begin%step > 0 {
		from++
	}
	return r, res, from, s.now.Add(MaxClockSkew).UnixNano() / step
}

func (a *Aggregator) windowStats(w *history, s Window) (f Stats) {
	r, _, from, until := a.steps(w, s)
	r.sum(&f, from, until)
	f.Load = a.load(w, s)
	return f
}

// Step holds the statistics of one finished fine step.
type Step struct {
	End    time.Time
	Length time.Duration
	// Snapshot includes every known node and edge, with zeros for idle ones.
	Snapshot
}

// Step returns the fine step that ends at end, which must be a multiple of Limits.Step.
func (a *Aggregator) Step(end time.Time) Step {
	number := end.UnixNano()/int64(a.limits.Step) - 1
	step := Step{End: end, Length: a.limits.Step}
	for _, name := range slices.Sorted(maps.Keys(a.services)) {
		n := a.services[name]
		f := NodeStats{Name: name, Kind: max(n.kind, External), Last: n.requests.last}
		n.requests.fine.sum(&f.Stats, number, number)
		step.Nodes = append(step.Nodes, f)
	}
	for e, l := range a.edges {
		f := EdgeStats{Edge: e}
		l.fine.sum(&f.Stats, number, number)
		step.Edges = append(step.Edges, f)
	}
	slices.SortFunc(step.Edges, compareEdges)
	return step
}
