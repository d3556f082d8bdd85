package control

import "github.com/triflow/triflow/pkg/trace/tree"

// FlowKind classifies how work is dispatched within a trace.
type FlowKind uint8

// Flow kinds.
const (
	// Synchronous work blocks its caller.
	Synchronous FlowKind = iota
	// MessageQueue work involves a producer or consumer span.
	MessageQueue
	// BackgroundTask work outlives its caller.
	BackgroundTask
	// Batch work links to several messages or traces.
	Batch
	// Distributed work has its parent in another service.
	Distributed

	flowKinds
)

// Flow summarizes the spans of one FlowKind.
type Flow struct {
	Kind FlowKind
	// Spans is the number of spans.
	Spans int
	// First is the index of the earliest span.
	First int32
}

// batchLinks is the minimum number of links in a batch span.
const batchLinks = 2

// Flows returns the flows of a trace ordered by kind, defaulting to Synchronous. links returns a
// span's link count.
func Flows(t *tree.Tree, links func(span int32) int) []Flow {
	var found [flowKinds]Flow
	record := func(k FlowKind, i int32) {
		if found[k].Spans == 0 {
			found[k] = Flow{Kind: k, First: i}
		}
		found[k].Spans++
	}

	for _, i := range t.Order {
		s, parent := &t.Spans[i], t.Parent[i]
		if links(i) >= batchLinks {
			record(Batch, i)
		}
		if parent != tree.None && t.Spans[parent].Service != s.Service {
			record(Distributed, i)
		}

		switch {
		case s.Kind == tree.Producer || s.Kind == tree.Consumer:
			record(MessageQueue, i)
		case parent == tree.None:
		case outlives(t, i):
			record(BackgroundTask, i)
		default:
			record(Synchronous, i)
		}
	}
	var all []Flow
	for _, f := range found {
		if f.Spans > 0 {
			all = append(all, f)
		}
	}
	if len(all) == 0 && len(t.Order) > 0 {
		all = append(all, Flow{Kind: Synchronous, Spans: len(t.Order), First: t.Order[0]})
	}
	return all
}

// outlives reports whether span i continued after its parent ended. To tolerate clock skew, a span
// in another service must also have started after that.
func outlives(t *tree.Tree, i int32) bool {
	s, p := &t.Spans[i], &t.Spans[t.Parent[i]]
	if !t.Timed(i) || !t.Timed(t.Parent[i]) {
		return false
	}
	if s.Start > p.End {
		return true
	}
	return s.Service == p.Service && s.End > p.End
}
