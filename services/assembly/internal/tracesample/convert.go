package tracesample

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spantext"
)

// maxTextBytes equals the limit on the labels of span metrics, so that names agree.
const maxTextBytes = 256

// Facts provides the facts that span metrics have learned, so that a trace has the same marks in both.
type Facts interface {
	ReceivesTelemetry(tenant, service string) bool
	PollTimeout(tenant, service, name string, kind tree.Kind, peer *spanclass.Peer) spanclass.PollTimeout
	IsAsynchronous(tenant, service, name string, kind tree.Kind, at uint64) bool
	Awaits(tenant, service, request, call string, at uint64) bool
}

// history implements spanclass.History for one trace.
type history struct {
	facts   Facts
	view    *model.TraceView
	classes []spanclass.Class
}

func (h *history) ReceivesTelemetry(i int32) bool {
	return h.facts.ReceivesTelemetry(h.view.Tenant(), h.view.ServiceID(i))
}

func (h *history) PollTimeout(i int32) spanclass.PollTimeout {
	tv := h.view
	return h.facts.PollTimeout(tv.Tenant(), tv.ServiceID(i), tv.Operation(i), tv.Tree.Spans[i].Kind, &h.classes[i].Peer)
}

func (h *history) IsAsynchronous(i int32) bool {
	tv, s := h.view, &h.view.Tree.Spans[i]
	return h.facts.IsAsynchronous(tv.Tenant(), tv.ServiceID(i), tv.Operation(i), s.Kind, s.End)
}

func (h *history) Awaits(request, call int32) bool {
	tv := h.view
	return h.facts.Awaits(tv.Tenant(), tv.ServiceID(request), tv.Operation(request), tv.Operation(call), tv.Tree.Spans[request].End)
}

// Converter converts the traces of one sample. It is not safe for concurrent use.
type Converter struct {
	facts Facts
	// statements has the results of statement.Normalize, which takes most of the time of a conversion.
	statements map[query]string
	frames     spantext.Frames
}

type query struct{ system, text string }

// NewConverter returns a Converter.
func NewConverter(facts Facts) *Converter {
	return &Converter{facts: facts, statements: map[query]string{}}
}

// Convert returns the evidence of a trace, with its spans in breadth-first order. An entry has the name of its
// operation in the request ledger. Jobs and the calls that start them have their inferred kinds, also in tv.Tree.
func (c *Converter) Convert(trace id.Trace, weight float64, tv *model.TraceView) *evidencev1.Trace {
	t := tv.Tree
	out := &evidencev1.Trace{Id: trace[:], Start: int64(t.Start) / int64(time.Millisecond), Weight: weight}
	position := make([]int32, len(t.Spans))
	classes, nodes := make([]spanclass.Class, len(t.Spans)), make([]spanclass.Node, len(t.Spans))
	topDown := breadthFirst(t)

	for _, i := range topDown {
		classes[i] = tv.Class(i)
		nodes[i] = spanclass.NewNode(tv.Operation(i), &classes[i])

		request, span := tv.Span(i)
		nodes[i].GraphQL = string(spanclass.AppendGraphQL(nil, request, span, uint8(t.Spans[i].Kind)))
	}
	spanclass.Mark(t, topDown, nodes, &history{facts: c.facts, view: tv, classes: classes})

	for _, i := range topDown {
		span := c.convertSpan(tv, i, &classes[i], &nodes[i])
		route, graphQL := spanclass.EntryOperation(t, nodes, i)
		span.Name = spanclass.EntryName(truncate.Valid(route, maxTextBytes), graphQL)

		if t.Timed(i) {
			span.Offset = int64(t.Spans[i].Start) - out.GetStart()*int64(time.Millisecond)
		}
		if parent := t.Parent[i]; parent != tree.None {
			span.Parent = position[parent]
		} else {
			span.Orphan = !t.Spans[i].Parent.IsZero()
		}

		position[i], out.Spans = int32(len(out.Spans)), append(out.Spans, span)
	}

	for _, segment := range critical.Find(t, tv.Links(trace)).Segments {
		if segment.Span != tree.None {
			out.Spans[position[segment.Span]].Critical += int64(segment.End - segment.Start)
		}
	}
	return out
}

func breadthFirst(t *tree.Tree) []int32 {
	order := slices.Clone(t.Tops)
	for next := 0; next < len(order); next++ {
		order = append(order, t.Children(order[next])...)
	}
	return order
}

func (c *Converter) convertSpan(tv *model.TraceView, i int32, class *spanclass.Class, node *spanclass.Node) *evidencev1.Span {
	s := &tv.Tree.Spans[i]
	resource := tv.Resource(i)
	isClientCall := s.Kind == tree.Client && class.Role == spanclass.Call
	out := &evidencev1.Span{
		Parent: -1, Entity: resource.ServiceID, Kind: int32(s.Kind),
		Instance: truncate.Valid(resource.Instance, maxTextBytes),
		Duration: int64(tv.Tree.Duration(i)), Connect: class.Role == spanclass.Connect, Failed: node.Failed(), Marks: uint32(node.Marks),
	}

	if class.Role != spanclass.Request {
		out.Address = resource.ResolvePeer(class.Peer).ID()
		out.Callee = callee(tv, i)
		out.Query = c.queryText(tv, i)
	}

	if isClientCall {
		out.Url = calledURL(tv, i)
	}

	if out.GetFailed() {
		out.Frame = truncate.Valid(c.frames.ApplicationFrame(tv, i), maxTextBytes)
	}

	if out.GetFailed() && node.Job&spanclass.Repeated != 0 {
		out.Error = "job was attempted again"
	} else if out.GetFailed() && node.Cause != tree.None {
		out.Error = truncate.Valid(errorText(tv, node.Cause, spanclass.Error), maxTextBytes)
	} else if out.GetFailed() {
		out.Error = truncate.Valid(errorText(tv, i, class.Outcome), maxTextBytes)
	} else if class.Outcome == spanclass.CallerError && class.Purpose != spanclass.Probe && !node.OwnExport {
		text := responseCode(tv, i)
		if text == "" { // as for a constraint violation
			text = cmp.Or(errorText(tv, i, class.Outcome), "invalid request")
		} else {
			text += proxyReason(tv, i)
		}

		out.Error = truncate.Valid(text, maxTextBytes)
		out.Denied = node.Handling == spanclass.Denied
	}
	return out
}

// callee returns the service that responded to span i, or "". A span without a kind is a call if
// its only child is in another service.
func callee(tv *model.TraceView, i int32) string {
	t := tv.Tree
	if server := t.Callee(i); server != tree.None {
		return tv.ServiceID(server)
	}

	isInnerSpan := t.Spans[i].Kind <= tree.Internal && !t.LocalRoot(i)
	mayCall := t.Spans[i].Kind == tree.Client || isInnerSpan
	if children := t.Children(i); mayCall && len(children) == 1 {
		if child := &t.Spans[children[0]]; child.Service != t.Spans[i].Service && child.Kind != tree.Consumer {
			return tv.ServiceID(children[0])
		}
	}
	return ""
}
