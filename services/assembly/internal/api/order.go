package api

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/clocks"
	"github.com/triflow/triflow/pkg/trace/flame"
	"github.com/triflow/triflow/pkg/trace/order"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
)

func (srv *Server) GetExecutionOrder(ctx context.Context, req *assemblyv1.GetExecutionOrderRequest) (*assemblyv1.GetExecutionOrderResponse, error) {
	r, err := srv.readTrace(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}

	tv := r.View
	o := executionOrder(tv, r.Summary.Clocks(), r.Summary.ID())
	resp := new(assemblyv1.GetExecutionOrderResponse)
	for _, s := range o.Sections() {
		resp.Sections = append(resp.Sections, &assemblyv1.Section{
			ParentSpanId: tv.Entries[s.Parent].ID.String(), SpanIds: spanIDs(tv, s.Spans),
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

	resp.Violations = append(resp.Violations, o.Explain(tv.Title)...)
	if req.GetSpanId() != "" || req.GetOtherSpanId() != "" {
		if req.GetOtherTraceId() != "" {
			resp.Relation, err = srv.crossTraceRelation(ctx, r, req)
		} else {
			resp.Relation, err = spanRelation(tv, o, req)
		}
	}
	tv.Align(r.Summary.Clocks())
	resp.Operations, resp.Services = operationLoads(tv), serviceLoads(tv)
	return resp, err
}

// executionOrder returns the happens-before order of the spans, which belong to the given traces.
func executionOrder(tv *model.TraceView, c clocks.Clocks, traces ...id.Trace) *order.Order {
	return order.WithClocks(tv.Tree, tv.Links(traces...), c.Order(tv.ClockTrace()))
}

// crossTraceRelation orders a span of r against a span of another trace.
func (srv *Server) crossTraceRelation(ctx context.Context, r *query.Trace, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
	if _, err := id.ParseTrace(req.GetOtherTraceId()); err != nil {
		return 0, rpc.InvalidArgument("other_trace_id", err.Error())
	}

	other, err := srv.readSecondTrace(ctx, r, req.GetOtherTraceId())
	if err != nil {
		return 0, err
	}

	both, err := model.ParseView(slices.Concat(r.Spans, other.Spans))
	if err != nil {
		return 0, toStatus(err)
	}

	o := executionOrder(both, r.Summary.Clocks().Merge(other.Summary.Clocks()), r.Summary.ID(), other.Summary.ID())
	return spanRelation(both, o, req)
}

// spanRelation orders the start or an event of one span against that of another.
func spanRelation(tv *model.TraceView, o *order.Order, req *assemblyv1.GetExecutionOrderRequest) (assemblyv1.SpanRelation, error) {
	one, err := parseMoment(tv, "span_id", req.GetSpanId(), "event", req.Event)
	if err != nil {
		return 0, err
	}

	other, err := parseMoment(tv, "other_span_id", req.GetOtherSpanId(), "other_event", req.OtherEvent)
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
func parseMoment(tv *model.TraceView, field, hex, eventField string, event *uint32) (order.Moment, error) {
	i, err := findSpan(tv, field, hex)
	if err != nil || event == nil {
		return order.Start(i), err
	}

	n := uint32(0)
	for e := range tv.Request(i).Events(&otlp.Span{Raw: tv.Entries[i].Raw}) {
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
func findSpan(tv *model.TraceView, field, hex string) (int32, error) {
	want, err := id.ParseSpan(hex)
	if err != nil {
		return tree.None, rpc.InvalidArgument(field, err.Error())
	}

	for _, i := range tv.Tree.Order {
		if tv.Entries[i].ID == want {
			return i, nil
		}
	}
	return tree.None, rpc.NotFound("span", hex)
}

// operationLoads returns the latency and concurrency of each operation.
func operationLoads(tv *model.TraceView) (all []*assemblyv1.OperationLoad) {
	intervals := make([]order.Interval[flame.Frame], 0, len(tv.Entries))
	for i, s := range tv.Tree.Spans {
		if tv.Tree.Timed(int32(i)) {
			intervals = append(intervals, order.Interval[flame.Frame]{Key: tv.Frame(int32(i)), Start: s.Start, End: s.End})
		}
	}

	for _, l := range order.ComputeLoad(intervals) {
		all = append(all, &assemblyv1.OperationLoad{
			Service: entity.ServiceName(l.Key.Service), ServiceId: l.Key.Service,
			Operation: l.Key.Operation, Spans: uint32(l.Count),
			P50: durationProto(l.P50), P90: durationProto(l.P90), P99: durationProto(l.P99), Max: durationProto(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Peak), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

// serviceLoads returns the request latency and concurrency of each service.
func serviceLoads(tv *model.TraceView) (all []*assemblyv1.ServiceLoad) {
	tv.Workload.Measure(tv.Tree)
	var intervals []order.Interval[string]
	for _, r := range tv.Workload.Requests {
		if s := &tv.Tree.Spans[r.Root]; tv.Tree.Timed(r.Root) {
			intervals = append(intervals, order.Interval[string]{Key: tv.ServiceID(r.Root), Start: s.Start, End: s.End})
		}
	}

	for _, l := range order.ComputeLoadWithin(tv.Tree.Start, tv.Tree.End, intervals) {
		all = append(all, &assemblyv1.ServiceLoad{
			Service: entity.ServiceName(l.Key), ServiceId: l.Key,
			Requests: uint32(l.Count),
			P50:      durationProto(l.P50), P90: durationProto(l.P90), P99: durationProto(l.P99), Max: durationProto(l.Max),
			Rate: l.Rate, MaxConcurrency: uint32(l.Peak), MeanConcurrency: l.Mean, Utilisation: l.Busy,
		})
	}
	return all
}

func durationProto(ns uint64) *durationpb.Duration { return durationpb.New(model.Duration(ns)) }
