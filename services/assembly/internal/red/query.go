package red

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Window is the time range of a query.
type Span struct {
	now    time.Time
	length time.Duration
}

// Last returns the window of the given length that ends at now. length must not exceed Retention.
func Last(length time.Duration, now time.Time) Span { return Span{now: now, length: length} }

// Length returns the window's duration.
func (s Span) Length() time.Duration { return s.length }

// Seconds returns the window's duration in seconds.
func (s Span) Seconds() float64 { return s.length.Seconds() }

// NodeStats holds the statistics of one node.
type NodeFigures struct {
	Name string
	Kind Kind
	// Last is the latest span end in Unix nanoseconds.
	Last uint64
	Figures
}

// OperationStats holds the statistics of one operation.
type OperationFigures struct {
	Name string
	// LongRunning reports that most slow requests are expected to be slow.
	WaitsByDesign bool
	Figures
}

// EdgeStats holds the statistics of one edge.
type EdgeFigures struct {
	Edge
	Figures
}

// Nodes returns all nodes, sorted by name.
func (a *Book) Nodes(s Span) []NodeFigures {
	all := make([]NodeFigures, 0, len(a.services))
	for _, name := range slices.Sorted(maps.Keys(a.services)) {
		n := a.services[name]
		all = append(all, NodeFigures{Name: name, Kind: max(n.kind, External), Last: n.requests.last, Figures: a.windowStats(&n.requests, s)})
	}
	return all
}

// Operations returns a node's operations, busiest first, or nil if the node is unknown.
func (a *Book) Operations(service string, s Span) []OperationFigures {
	n := a.services[service]
	if n == nil {
		return nil
	}
	all := make([]OperationFigures, 0, len(n.operations))
	for name, o := range n.operations {
		all = append(all, OperationFigures{Name: name, WaitsByDesign: o.isLongRunning(), Figures: a.windowStats(&o.history, s)})
	}
	slices.SortFunc(all, compareOperations)
	return all
}

func compareOperations(x, y OperationFigures) int {
	return cmp.Or(cmp.Compare(y.Requests, x.Requests), cmp.Compare(x.Name, y.Name))
}

// Edges returns all edges, sorted by client and then server.
func (a *Book) Edges(s Span) []EdgeFigures {
	all := make([]EdgeFigures, 0, len(a.edges))
	for e, l := range a.edges {
		all = append(all, EdgeFigures{Edge: e, Figures: a.windowStats(&l.history, s)})
	}
	slices.SortFunc(all, compareEdges)
	return all
}

func compareEdges(x, y EdgeFigures) int {
	return cmp.Or(cmp.Compare(x.Client, y.Client), cmp.Compare(x.Server, y.Server))
}

// steps selects the ring for a window and returns the inclusive range of steps to read.
func (a *Book) steps(w *history, s Span) (r *ring, res *resolution, from, until int64) {
	r, res = &w.fine, &a.fine
	if s.length > a.limits.Step*fineSteps*2/3 {
		r, res = &w.coarse, &a.coarse
	}
	step, begin := int64(res.step), s.now.Add(-s.length).UnixNano()
	if from = begin / step; begin%step > 0 {
		from++
	}
	return r, res, from, s.now.Add(Ahead).UnixNano() / step
}

func (a *Book) windowStats(w *history, s Span) (f Figures) {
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
	Reading
}

// Step returns the fine step that ends at end, which must be a multiple of Limits.Step.
func (a *Book) Step(end time.Time) Step {
	number := end.UnixNano()/int64(a.limits.Step) - 1
	step := Step{End: end, Length: a.limits.Step}
	for _, name := range slices.Sorted(maps.Keys(a.services)) {
		n := a.services[name]
		f := NodeFigures{Name: name, Kind: max(n.kind, External), Last: n.requests.last}
		n.requests.fine.sum(&f.Figures, number, number)
		step.Nodes = append(step.Nodes, f)
	}
	for e, l := range a.edges {
		f := EdgeFigures{Edge: e}
		l.fine.sum(&f.Figures, number, number)
		step.Edges = append(step.Edges, f)
	}
	slices.SortFunc(step.Edges, compareEdges)
	return step
}
