package contrast

import (
	"iter"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Trace is an input to Add.
type Trace struct {
	Tree *tree.Tree
	// Weight is the adjusted count.
	Weight float64
	// Frame returns a span's service and operation.
	Frame func(span int32) flame.Frame
	// Span returns a span and the request that contains it.
	Span func(span int32) (*otlp.Traces, *otlp.Span)
}

// traceState is scratch state for the trace being added.
type traceState struct {
	number int
	set    Set
	weight float64
	// hash is a pseudorandom identifier of the trace.
	hash uint64
	// depth of the current span.
	depth int
	// usage is keyed by the operation's feature index.
	usage map[int32]*operationUsage
	// resources holds those already recorded.
	resources map[resource]bool
}

type operationUsage struct{ self, calls uint64 }

type resource struct {
	request *otlp.Traces
	index   int32
}

func (s *traceState) begin(set Set, weight float64) {
	s.number++
	s.set = set
	s.weight = weight
	s.hash = splitMix64(uint64(s.number))
	if s.usage == nil {
		s.usage, s.resources = make(map[int32]*operationUsage), make(map[resource]bool)
	}
	clear(s.usage)
	clear(s.resources)
}

// splitMix64 hashes x with the SplitMix64 finalizer.
func splitMix64(x uint64) uint64 {
	x *= 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Add adds a trace to a set.
func (c *Contrast) Add(set Set, t Trace) {
	c.begin(set, t.Weight)
	c.durations.add(set, t.Tree.End-t.Tree.Start, t.Weight)
	var measured tree.Workload
	measured.Measure(t.Tree)
	paths := make([]path, len(t.Tree.Spans))
	for i := range t.Tree.PreOrder(t.Tree.Tops...) {
		above := path{feature: none}
		if p := t.Tree.Parent[i]; p != tree.None {
			above = paths[p]
		}

		frame := t.Frame(i)
		paths[i] = c.recordPath(above, frame)
		c.trace.depth = paths[i].depth
		c.recordSpan(t, i, frame, measured.Self[i])
	}

	for operation, usage := range c.trace.usage {
		w := c.operations[operation]
		if w == nil {
			w = new(operationStats)
			c.operations[operation] = w
		}
		w.selfTime.add(set, usage.self, t.Weight)
		w.calls.add(set, usage.calls, t.Weight)
	}
}

// AddValues adds a trace that consists only of attribute values, given by their Kind, Service, Name
// and Value. The frequency of a value is conditional on its key, whose own frequency is not tested.
// A Contrast takes either Add or AddValues, not both.
func (c *Contrast) AddValues(set Set, weight float64, values []Feature) {
	c.begin(set, weight)

	for _, v := range values {
		name := []byte(v.Name)
		key, _ := c.record(none, v.Kind, v.Service, name)
		if key == none {
			continue
		}

		c.features[key].isCondition = true
		c.record(key, v.Kind, v.Service, name, []byte(v.Value))
	}
}

// path is the feature index and length of a call path.
type path struct {
	feature int32
	depth   int
}

// recordPath records the path that extends above by f.
func (c *Contrast) recordPath(above path, f flame.Frame) path {
	parentOmitted := above.depth > 0 && above.feature == none
	if above.depth == maxDepth || parentOmitted {
		return path{none, maxDepth}
	}

	feature, _ := c.record(above.feature, Path, f.Service, []byte(f.Operation), strconv.AppendInt(nil, int64(above.feature), 10))
	return path{feature, above.depth + 1}
}

// recordSpan records the remaining features of span i.
func (c *Contrast) recordSpan(t Trace, i int32, f flame.Frame, self uint64) {
	request, s := t.Span(i)
	service, _ := c.record(none, Service, f.Service)
	name := []byte(f.Operation)
	operation, _ := c.record(service, Operation, f.Service, name)
	if operation != none {
		usage := c.trace.usage[operation]
		if usage == nil {
			usage = new(operationUsage)
			c.trace.usage[operation] = usage
		}

		usage.self += self
		usage.calls++
	}
	if t.Tree.Spans[i].Error {
		if message := request.StatusMessage(s); message != "" {
			c.record(operation, Failure, f.Service, name, []byte(message))
		}
		c.record(operation, Failure, f.Service, name)
	}
	if r := (resource{request, s.Resource}); !c.trace.resources[r] {
		c.trace.resources[r] = true
		c.recordAttributes(service, ResourceAttribute, f.Service, request.ResourceAttrs(s.Resource))
	}
	c.recordAttributes(service, SpanAttribute, f.Service, request.SpanAttrs(s))

	for e := range request.Events(s) {
		c.record(service, Event, f.Service, request.BytesOf(e.Name))
		c.recordAttributes(service, EventAttribute, f.Service, request.EventOrLinkAttrs(e))
	}
}

// isEphemeral reports whether an attribute identifies a connection or a thread. Those are ignored
// because they differ between any two time ranges. The old spelling of server.port was also used for
// the port of a client.
func isEphemeral(key []byte) bool {
	switch attribute, isNewest := semconv.Lookup(key); attribute {
	case semconv.ClientPort, semconv.PeerPort, semconv.ThreadID, semconv.ThreadName:
		return true
	case semconv.ServerPort:
		return !isNewest
	}
	return false
}

func (c *Contrast) recordAttributes(parent int32, kind Kind, service string, all iter.Seq2[[]byte, otlp.Value]) {
	for key, value := range all {
		if isEphemeral(key) {
			continue
		}

		text, ok := value.Bytes()
		if !ok || value.Kind() != otlp.ValueString {
			text = []byte(value.Text())
		}
		c.recordValue(parent, kind, service, key, text)
	}
}

// recordValue records both the key-value pair and the presence of the key.
func (c *Contrast) recordValue(parent int32, kind Kind, service string, name, value []byte) {
	if _, seen := c.record(parent, kind, service, name, value); !seen {
		c.record(parent, kind, service, name)
	}
}
