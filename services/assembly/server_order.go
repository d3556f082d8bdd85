package assembly

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func (v *server) GetExecutionOrder(ctx context.Context, req *assemblyv1.GetExecutionOrderRequest) (*assemblyv1.GetExecutionOrderResponse, error) {
	r, err := v.read(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	p := r.pic
	o := executionOrder(p, r.row.clocks(), r.row.trace())
	resp := new(assemblyv1.GetExecutionOrderResponse)
	for _, s := range o.Sections() {
		resp.Sections = append(resp.Sections, &assemblyv1.Section{
			ParentSpanId: p.entries[s.Parent].id.String(), SpanIds: spanIDs(p, s.Spans),
			Shape: assemblyv1.SectionShape(s.Shape), Distributed: s.Distributed,
		})
	}
	for _, f := range findings(r) {
		detail := f.GetDetail()
		if f.GetExplainedByClocks() {
			detail += "; explained by clock skew between the hosts"
		}
		resp.Violations = append(resp.Violations, detail)
	}
	resp.Violations = append(resp.Violations, o.Explain(p.title)...)
	if req.GetSpanId() != "" || req.GetOtherSpanId() != "" {
		if req.GetOtherTraceId() != "" {
			resp.Relation, err = v.across(ctx, r, req)
		} else {
			resp.Relation, err = spanRelation(p, o, req)
		}
	}
	p.align(r.row.clocks())
	resp.Operations, resp.Services = operationLoads(p), serviceLoads(p)
	return resp, err
}

// executionOrder returns the happens-before order of the spans, which belong to the given traces.
func executionOrder(p *picture, c clocks.Clocks, traces ...id.Trace) *order.Order {
	return order.WithClocks(p.tree, p.links(traces...), c.Order(p.timed()))
}

// Links returns the span links and message edges among the spans, which belong to the given traces.
func (p *picture) links(traces ...id.Trace) []order.Link {
	links := order.Links(p.tree, func(i int32) iter.Seq[id.Span] {
		return func(yield func(id.Span) bool) {
			for _, t := range traces {
				p.linked(t, i)(yield)
			}
		}
	})
	return append(links, order.Messages(p.tree, p.message)...)
}

// crossTraceRelation orders a span of r against a span of another trace.
func (v *server) across(ctx context.Context, r *reading, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
	if _, err := id.ParseTrace(req.GetOtherTraceId()); err != nil {
		return 0, rpc.InvalidArgument("other_trace_id", err.Error())
	}
	other, err := v.read(ctx, req.GetOtherTraceId())
	if err != nil {
		return 0, err
	}
	both, err := openPicture(slices.Concat(r.spans, other.spans))
	if err != nil {
		return 0, failure(err)
	}
	o := executionOrder(both, r.row.clocks().Join(other.row.clocks()), r.row.trace(), other.row.trace())
	return spanRelation(both, o, req)
}

// spanRelation orders the start or an event of one span against that of another.
func spanRelation(p *picture, o *order.Order, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
	one, err := parseMoment(p, "span_id", req.GetSpanId(), "event", req.Event)
	if err != nil {
		return 0, err
	}
	other, err := parseMoment(p, "other_span_id", req.GetOtherSpanId(), "other_event", req.OtherEvent)
	switch {
	case err != nil:
		return 0, err
	case o.Before(one, other):
		return assemblyv1.SpanRelation_SPAN_RELATION_BEFORE, nil
	case o.Before(other, one):
		return assemblyv1.SpanRelation_SPAN_RELATION_AFTER, nil
	}
	return assemblyv1.SpanRelation_SPAN_RELATION_CONCURRENT, nil
}

// parseMoment resolves an event index of a span, or the span's start if event is nil.
func parseMoment(p *picture, field, hex, eventField string, event *uint32) (order.Moment, error) {
	i, err := findSpan(p, field, hex)
	if err != nil || event == nil {
		return order.Start(i), err
	}
	n := uint32(0)
	for e := range p.view(i).Events(&otlp.Span{Raw: p.entries[i].raw}) {
		if n++; n <= *event {
			continue
		}
		if e.Time == 0 {
			return order.Moment{}, rpc.InvalidArgument(eventField, fmt.Sprintf("event %d has no timestamp", *event))
		}
		return order.Event(i, e.Time), nil
	}
	return order.Moment{}, rpc.InvalidArgument(eventField, fmt.Sprintf("index %d is out of range: span %s has %d events", *event, hex, n))
}

// findSpan returns the first span with the ID given in a request field.
func findSpan(p *picture, field, hex string) (int32, error) {
	want, err := id.ParseSpan(hex)
	if err != nil {
		return tree.None, rpc.InvalidArgument(field, err.Error())
	}
	for _, i := range p.tree.Order {
		if p.entries[i].id == want {
			return i, nil
		}
	}
	return tree.None, rpc.NotFound("span", hex)
}

// linked yields the targets of span i's links into trace.
func (p *picture) linked(trace id.Trace, i int32) iter.Seq[id.Span] {
	return func(yield func(id.Span) bool) {
		if p.entries[i].links == 0 {
			return
		}
		view := p.view(i)
		for l := range view.Links(&otlp.Span{Raw: p.entries[i].raw}) {
			if t, span := view.Linked(l); t == trace && !yield(span) {
				return
			}
		}
	}
}

// message identifies the message that span i sent or received, or returns "".
func (p *picture) message(i int32) string {
	return order.MessageOf(func(keys ...string) string { return p.attrText(i, keys...) })
}
