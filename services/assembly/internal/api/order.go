package api

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/occupancy"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
)

func (v *Server) GetExecutionOrder(ctx context.Context, req *assemblyv1.GetExecutionOrderRequest) (*assemblyv1.GetExecutionOrderResponse, error) {
	r, err := v.readTrace(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	p := r.View
	o := executionOrder(p, r.Summary.Clocks(), r.Summary.ID())
	resp := new(assemblyv1.GetExecutionOrderResponse)
	for _, s := range o.Sections() {
		resp.Sections = append(resp.Sections, &assemblyv1.Section{
			ParentSpanId: p.Entries[s.Parent].ID.String(), SpanIds: spanIDs(p, s.Spans),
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
	resp.Violations = append(resp.Violations, o.Explain(p.Title)...)
	if req.GetSpanId() != "" || req.GetOtherSpanId() != "" {
		if req.GetOtherTraceId() != "" {
			resp.Relation, err = v.crossTraceRelation(ctx, r, req)
		} else {
			resp.Relation, err = spanRelation(p, o, req)
		}
	}
	p.Align(r.Summary.Clocks())
	resp.Operations, resp.Services = operationLoads(p), serviceLoads(p)
	return resp, err
}

// executionOrder returns the happens-before order of the spans, which belong to the given traces.
func executionOrder(p *model.TraceView, c clocks.Clocks, traces ...id.Trace) *order.Order {
	return order.WithClocks(p.Tree, p.Links(traces...), c.Order(p.ClockTrace()))
}

// crossTraceRelation orders a span of r against a span of another trace.
func (v *Server) crossTraceRelation(ctx context.Context, r *query.Trace, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
	if _, err := id.ParseTrace(req.GetOtherTraceId()); err != nil {
		return 0, rpc.InvalidArgument("other_trace_id", err.Error())
	}
	other, err := v.readTrace(ctx, req.GetOtherTraceId())
	if err != nil {
		return 0, err
	}
	both, err := model.ParseView(slices.Concat(r.Spans, other.Spans))
	if err != nil {
		return 0, toStatus(err)
	}
	o := executionOrder(both, r.Summary.Clocks().Join(other.Summary.Clocks()), r.Summary.ID(), other.Summary.ID())
	return spanRelation(both, o, req)
}

// spanRelation orders the start or an event of one span against that of another.
func spanRelation(p *model.TraceView, o *order.Order, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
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
func parseMoment(p *model.TraceView, field, hex, eventField string, event *uint32) (order.Moment, error) {
	i, err := findSpan(p, field, hex)
	if err != nil || event == nil {
		return order.Start(i), err
	}
	n := uint32(0)
	for e := range p.Request(i).Events(&otlp.Span{Raw: p.Entries[i].Raw}) {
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
func findSpan(p *model.TraceView, field, hex string) (int32, error) {
	want, err := id.ParseSpan(hex)
	if err != nil {
		return tree.None, rpc.InvalidArgument(field, err.Error())
	}
	for _, i := range p.Tree.Order {
		if p.Entries[i].ID == want {
			return i, nil
		}
	}
	return tree.None, rpc.NotFound("span", hex)
}

// operationLoads returns the latency and concurrency of each operation.
func operationLoads(p *model.TraceView) (all []*assemblyv1.OperationLoad) {
	stays := make([]occupancy.Stay[flame.Frame], 0, len(p.Entries))
	for i, s := range p.Tree.Spans {
		if p.Tree.Timed(int32(i)) {
			stays = append(stays, occupancy.Stay[flame.Frame]{Key: p.Frame(int32(i)), Start: s.Start, End: s.End})
		}
	}
	for _, l := range occupancy.Of(stays) {
		all = append(all, &assemblyv1.OperationLoad{
			Service: l.Key.Service, Operation: l.Key.Operation, Spans: uint32(l.Count),
			P50: durationProto(l.P50), P90: durationProto(l.P90), P99: durationProto(l.P99), Max: durationProto(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Most), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

// serviceLoads returns the request latency and concurrency of each service.
func serviceLoads(p *model.TraceView) (all []*assemblyv1.ServiceLoad) {
	p.Workload.Measure(p.Tree)
	var stays []occupancy.Stay[string]
	for _, r := range p.Workload.Requests {
		if s := &p.Tree.Spans[r.Root]; p.Tree.Timed(r.Root) {
			stays = append(stays, occupancy.Stay[string]{Key: p.Service(r.Root), Start: s.Start, End: s.End})
		}
	}
	for _, l := range occupancy.Within(p.Tree.Start, p.Tree.End, stays) {
		all = append(all, &assemblyv1.ServiceLoad{
			Service: l.Key, Requests: uint32(l.Count),
			P50: durationProto(l.P50), P90: durationProto(l.P90), P99: durationProto(l.P99), Max: durationProto(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Most), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

func durationProto(ns uint64) *durationpb.Duration { return durationpb.New(model.Duration(ns)) }
