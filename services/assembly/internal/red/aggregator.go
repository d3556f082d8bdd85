// Package red aggregates rate, error and duration (RED) statistics by service, operation and edge,
// before sampling.
//
// A request is counted in the time step in which it ended. Steps are kept at two resolutions:
//
//	fine     Step  × 36   (3 min at 5 s)   windows up to two thirds of that
//	coarse   1 min × 61                    longer windows, rounded to minutes
//
// The package also keeps cumulative totals of all spans, not only requests, for Prometheus.
//
// Keys beyond Limits are aggregated under Other and counted as overflow. Keys that are idle for an
// hour expire. Callers supply the time and must reject spans that fail InRange.
package red

import (
	"time"

	"github.com/triflow/triflow/pkg/trace/tree"
)

// Other is the name under which keys beyond a limit are aggregated.
const Other = "other"

// MaxClockSkew is how far in the future a span may end.
const MaxClockSkew = 10 * time.Second

const (
	fineSteps   = 36
	coarseSteps = 61
	coarseStep  = time.Minute
	// Retention is both the lifetime of an idle key and the longest query window.
	Retention = time.Hour
)

// Limits bounds the size of an Aggregator.
type Limits struct {
	// Step is the fine resolution. It must be at least one second.
	Step time.Duration
	// Maximum services, operations per service and edges. Each must be positive.
	Services, Operations, Edges int
	// Series is the maximum number of span histograms across all services.
	Series int
}

// Kind is the type of a node in the service graph.
type Kind uint8

// Node kinds in ascending precedence.
const (
	External Kind = iota + 1
	Queue
	Database
	Service
)

// Edge identifies a caller and a callee.
type Edge struct{ Client, Server string }

// Aggregator accumulates RED statistics. It is not safe for concurrent use.
type Aggregator struct {
	limits         Limits
	fine           resolution
	coarse         resolution
	services       map[string]*Node
	edges          map[Edge]*edgeState
	overflow       uint64
	hasLongRunning bool
	seriesCount    int    // span histograms in use
	overflowSeries series // shared by spans beyond Limits.Series
	lastCollected  uint64 // Unix ns
}

// Node is a service or an uninstrumented dependency.
type Node struct {
	name       string
	kind       Kind
	requests   history
	operations map[string]*operation // request spans
	otherSpans map[string]*operation // other spans; totals only
}

// operation holds the statistics for one span name.
type operation struct {
	history
	series series
	// slow counts spans of at least SlowThreshold; longRunning counts those expected to be slow.
	slow, longRunning uint32
}

// SlowThreshold is the minimum duration of a long-running span in nanoseconds, about one second.
const SlowThreshold = 1 << 30

// isLongRunning reports whether at least half of the slow spans were expected to be slow.
func (o *operation) isLongRunning() bool { return o.longRunning > 0 && 2*o.longRunning >= o.slow }

// edgeState holds the statistics for one edge.
type edgeState struct {
	history
	totals [ToVirtualNode + 1]*Traffic
}

// Request describes a finished span.
type Request struct {
	// End is in Unix nanoseconds and Duration in nanoseconds.
	End, Duration uint64
	Error         bool
	// Asynchronous reports that the caller did not wait for a response.
	Asynchronous bool
	// LongRunning excludes a call from its edge's latency. See Node.IsLongRunning.
	LongRunning bool
	// Kind and Status are OTLP enum values.
	Kind, Status uint8
}

// Work holds the properties of a request that require its complete trace.
type Work struct {
	// End is in Unix nanoseconds. Self is the service's self time in nanoseconds.
	End, Self uint64
	// OwnError reports a failure without a failed callee. Root reports that the request began the
	// trace.
	OwnError, Root bool
}

// New returns an empty Aggregator.
func New(l Limits) *Aggregator {
	return &Aggregator{
		limits: l, fine: newResolution(l.Step, fineSteps), coarse: newResolution(coarseStep, coarseSteps),
		services: make(map[string]*Node), edges: make(map[Edge]*edgeState),
	}
}

// Overflow returns how often a key was aggregated under Other.
func (a *Aggregator) Overflow() uint64 { return a.overflow }

// InRange reports whether a span that ended at end, in Unix nanoseconds, can be recorded now.
func InRange(end uint64, now time.Time) bool {
	at := now.UnixNano()
	return end > uint64(at-int64(Retention)) && end <= uint64(at+int64(MaxClockSkew))
}

// Node returns the named node, creating it if necessary, and raises its kind to at least k. The
// node is valid until the next call to Expire.
func (a *Aggregator) Node(name string, k Kind) *Node {
	n, ok := a.services[name]
	if !ok {
		if len(a.services) >= a.limits.Services && name != Other {
			a.overflow++
			return a.Node(Other, k)
		}
		n = &Node{name: name, operations: make(map[string]*operation), otherSpans: make(map[string]*operation)}
		a.services[name] = n
	}
	n.kind = max(n.kind, k)
	return n
}

// Touch marks the node as active at end, in Unix nanoseconds.
func (n *Node) Touch(end uint64) { n.requests.last = max(n.requests.last, end) }

// RecordRequest records a request for a node and one of its operations. Long-running operations are
// excluded from the node's latency. It does not retain name.
func (a *Aggregator) RecordRequest(n *Node, name []byte, r Request) {
	o := a.operation(n.operations, name)
	a.addTotal(&o.series, r)
	a.count(&o.history, r, true)
	a.count(&n.requests, r, !o.isLongRunning())
}

// RecordSpan records a span that is not a request.
func (a *Aggregator) RecordSpan(n *Node, name []byte, r Request) {
	o := a.operation(n.otherSpans, name)
	o.last = max(o.last, r.End)
	a.addTotal(&o.series, r)
}

// SlowSpan describes a span that lasted at least SlowThreshold.
type SlowSpan struct {
	Name []byte // not retained
	// Kind is an OTLP enum value.
	Kind uint8
	// LongRunning reports that the span is expected to be slow, such as a stream or long poll.
	LongRunning bool
}

// RecordSlow classifies a slow span that has already been recorded.
func (a *Aggregator) RecordSlow(n *Node, s SlowSpan) {
	o := a.operation(n.operationsOfKind(s.Kind), s.Name)
	o.slow++
	o.longRunning += uint32(boolToCount(s.LongRunning))
	a.hasLongRunning = a.hasLongRunning || s.LongRunning
}

// HasLongRunning reports whether any long-running span has been recorded.
func (a *Aggregator) HasLongRunning() bool { return a.hasLongRunning }

// IsLongRunning reports whether most slow spans of this name and OTLP kind are expected to be slow.
func (n *Node) IsLongRunning(name []byte, kind uint8) bool {
	o := n.operationsOfKind(kind)[string(name)]
	return o != nil && o.isLongRunning()
}

func (n *Node) operationsOfKind(kind uint8) map[string]*operation {
	if tree.Kind(kind).Receives() {
		return n.operations
	}
	return n.otherSpans
}

func (a *Aggregator) operation(names map[string]*operation, name []byte) *operation {
	o, ok := names[string(name)]
	if !ok {
		name := string(name)
		if len(names) >= a.limits.Operations {
			a.overflow++
			name = Other
		}
		if o = names[name]; o == nil {
			o = new(operation)
			names[name] = o
		}
	}
	return o
}

// RecordCall records a call on an edge. r is the client's view, and served is the server's or,
// without a server span, the client's again. For an uninstrumented server, the call also counts as
// its request.
func (a *Aggregator) RecordCall(e Edge, server Kind, r, served Request) {
	n := a.Node(e.Server, server)
	e = Edge{a.Node(e.Client, 0).name, n.name}
	if n.kind != Service {
		a.count(&n.requests, r, !r.LongRunning)
	}
	l, ok := a.edges[e]
	if !ok {
		if len(a.edges) >= a.limits.Edges {
			a.overflow++
			e = Edge{Other, Other}
		}
		if l = a.edges[e]; l == nil {
			l = new(edgeState)
			a.edges[e] = l
		}
	}
	a.count(&l.history, r, !r.LongRunning)
	t := &l.totals[ConnectionOf(server, r.Asynchronous)]
	if *t == nil {
		*t = &Traffic{Client: Histogram{StartTime: a.lastCollected}, Server: Histogram{StartTime: a.lastCollected}}
	}
	(*t).Failed += boolToCount(r.Error || served.Error)
	(*t).Client.Add(r.Duration)
	(*t).Server.Add(served.Duration)
}

// RecordWork records the self time and error origin of a request.
func (a *Aggregator) RecordWork(n *Node, k Work) {
	a.each(&n.requests, k.End, func(f *slot) {
		f.Done++
		f.Self.Add(k.Self)
		f.OwnErrors += boolToCount(k.OwnError)
		f.Roots += boolToCount(k.Root)
	})
}

func (a *Aggregator) count(w *history, r Request, latency bool) {
	start := r.End - min(r.Duration, r.End)
	long := a.fine.crossesTick(start, r.End)
	if long {
		w.fine.addActivity(start, r.End, &a.fine)
		w.coarse.addActivity(start, r.End, &a.coarse)
	}
	a.each(w, r.End, func(f *slot) {
		if !long {
			f.spent += r.Duration
		}
		f.Requests++
		f.Errors += boolToCount(r.Error)
		f.Asynchronous += boolToCount(r.Asynchronous)
		if latency {
			f.Duration.Add(r.Duration)
		}
	})
}

// each calls add for the fine and the coarse step that contain end.
func (a *Aggregator) each(w *history, end uint64, add func(*slot)) {
	w.last = max(w.last, end)
	if s := w.fine.at(int64(end)/int64(a.limits.Step), fineSteps); s != nil {
		add(s)
	}
	if s := w.coarse.at(int64(end)/int64(coarseStep), coarseSteps); s != nil {
		add(s)
	}
}

// Expire removes keys that have been idle for Retention.
func (a *Aggregator) Expire(now time.Time) {
	before := uint64(now.Add(-Retention).UnixNano())
	for name, n := range a.services {
		for _, names := range []map[string]*operation{n.operations, n.otherSpans} {
			for name, o := range names {
				if o.last < before {
					a.release(&o.series)
					delete(names, name)
				}
			}
		}
		if n.requests.last < before {
			delete(a.services, name)
		}
	}
	for e, l := range a.edges {
		if l.last < before {
			delete(a.edges, e)
		}
	}
}

func boolToCount(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
