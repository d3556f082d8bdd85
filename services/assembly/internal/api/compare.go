package api

import (
	"context"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/align"
	"github.com/triflow/triflow/pkg/trace/contrast"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// falseDiscoveryRate is the accepted share of spurious differences.
	falseDiscoveryRate = 0.05
	// maxDifferences bounds each result list, and maxCorrelated each set of co-occurring facts.
	maxDifferences, maxCorrelated = 100, 20
)

func (srv *Server) CompareTraces(ctx context.Context, req *assemblyv1.CompareTracesRequest) (*assemblyv1.CompareTracesResponse, error) {
	var violations rpc.Violations
	q, base := parseSubquery(&violations, "selected", req.GetSelected()), parseSubquery(&violations, "baseline", req.GetBaseline())
	limit := parseMaxTraces(&violations, req.GetMaxTraces())
	if err := violations.Err(); err != nil {
		return nil, err
	}
	if req.GetBaseline() == nil {
		base = defaultBaseline(q)
	}

	selected, err := srv.querier.Select(ctx, q, limit, nil)
	if err != nil {
		return nil, toStatus(err)
	}

	var baseline query.Selection

	switch {
	case base.From.IsZero() && base.Until.IsZero():
		baseline, err = srv.querier.SelectBaseline(ctx, base, selected, limit)
	case overlaps(&base, &q) && haveSameConditions(req.GetBaseline(), req.GetSelected()):
		baseline, err = srv.querier.SelectRest(ctx, base, q, limit)
	default:
		baseline, err = srv.querier.Select(ctx, base, limit, selected.IDs())
	}

	if err != nil {
		return nil, toStatus(err)
	}

	resp := &assemblyv1.CompareTracesResponse{
		Selected: &assemblyv1.TraceSet{More: selected.More}, Baseline: &assemblyv1.TraceSet{More: baseline.More},
	}
	both, isSelected := interleave(selected.Traces, baseline.Traces)
	found := contrast.New()
	all, err := srv.querier.Visit(ctx, both, func(i int, tv *model.TraceView) {
		set, counts := contrast.Baseline, resp.GetBaseline()
		if isSelected[i] {
			set, counts = contrast.Selected, resp.GetSelected()
		}
		found.Add(set, contrast.Trace{Tree: tv.Tree, Weight: both[i].Weight, Frame: tv.Frame, Span: tv.Span})
		counts.Traces++
		counts.AdjustedCount += both[i].Weight
	})
	if err != nil {
		return nil, toStatus(err)
	}
	if !all {
		resp.Selected.More, resp.Baseline.More = true, true
	}
	fillComparison(resp, found.Report(falseDiscoveryRate))
	return resp, nil
}

// overlaps reports whether outer has a closed time range that overlaps the time range of inner.
func overlaps(outer, inner *tracestore.Query) bool {
	if outer.From.IsZero() || outer.Until.IsZero() {
		return false
	}

	return inner.From.Before(outer.Until) && (inner.Until.IsZero() || inner.Until.After(outer.From))
}

// haveSameConditions reports whether two searches differ only in their bounds for the start and the duration.
func haveSameConditions(a, b *assemblyv1.SearchTracesRequest) bool {
	withoutBounds := func(search *assemblyv1.SearchTracesRequest) *assemblyv1.SearchTracesRequest {
		c := new(assemblyv1.SearchTracesRequest)
		proto.Merge(c, search)
		c.StartTime, c.EndTime = nil, nil
		c.MinDuration, c.MaxDuration = nil, nil

		return c
	}

	return proto.Equal(withoutBounds(a), withoutBounds(b))
}

// defaultBaseline returns the baseline query for a request that specifies none.
func defaultBaseline(q tracestore.Query) tracestore.Query {
	filtersDuration := q.MinDuration != 0 || q.MaxDuration != 0
	if q.Status != 0 || filtersDuration || q.ReadsSpans() {
		return tracestore.Query{Service: q.Service, Operation: q.Operation}
	}
	return tracestore.Query{}
}

// fillComparison copies a report into the response.
func fillComparison(resp *assemblyv1.CompareTracesResponse, r contrast.Report) {
	resp.Compared = uint32(r.Compared)
	resp.Partial = factsToProto(r.Partial, maxDifferences)
	if resp.GetSelected().GetTraces() > 0 && resp.GetBaseline().GetTraces() > 0 {
		resp.Duration = timeShift(r.Duration)
	}

	for _, f := range r.Findings[:min(len(r.Findings), maxDifferences)] {
		resp.Facts = append(resp.Facts, &assemblyv1.FactDifference{
			Facts: factsToProto(f.Features, maxCorrelated), Instead: factsToProto(f.Complement, maxCorrelated),
			Selected: f.Selected, Baseline: f.Baseline, Difference: estimate(f.Difference), OtherValues: uint32(f.Others),
		})
	}

	for _, s := range r.Shifts {
		switch {
		case s.Calls && len(resp.GetCalls()) < maxDifferences:
			resp.Calls = append(resp.Calls, &assemblyv1.CallShift{
				Service: entity.ServiceName(s.Frame.Service), ServiceId: s.Frame.Service,
				Operation: s.Frame.Operation, Selected: s.Selected, Baseline: s.Baseline, Difference: estimate(s.Difference),
			})
		case !s.Calls && len(resp.GetTimes()) < maxDifferences:
			resp.Times = append(resp.Times, timeShift(s))
		}
	}

	resp.More = r.Full || len(r.Findings)+len(r.Shifts) > len(resp.GetFacts())+len(resp.GetTimes())+len(resp.GetCalls())
}

func timeShift(s contrast.Shift) *assemblyv1.TimeShift {
	return &assemblyv1.TimeShift{
		Service: entity.ServiceName(s.Frame.Service), ServiceId: s.Frame.Service,
		Operation: s.Frame.Operation, Selected: roundedDuration(s.Selected), Baseline: roundedDuration(s.Baseline),
		Difference: estimate(s.Difference),
	}
}

func estimate(e contrast.Estimate) *assemblyv1.Difference {
	return &assemblyv1.Difference{Value: e.Value, Low: e.Low, High: e.High, FalseDiscoveryRate: e.P}
}

// factsToProto converts up to limit facts.
func factsToProto(all []contrast.Feature, limit int) (list []*assemblyv1.Fact) {
	for _, f := range all[:min(len(all), limit)] {
		fact := &assemblyv1.Fact{Kind: factKinds[f.Kind], Service: entity.ServiceName(f.Service), ServiceId: f.Service, Name: f.Name}
		if f.HasValue {
			fact.Value = &f.Value
		}

		for _, c := range f.Ancestors {
			fact.Callers = append(fact.Callers, &assemblyv1.Caller{Service: entity.ServiceName(c.Service), ServiceId: c.Service, Operation: c.Operation})
		}

		list = append(list, fact)
	}
	return list
}

var factKinds = map[contrast.Kind]assemblyv1.FactKind{
	contrast.Service:           assemblyv1.FactKind_FACT_KIND_SERVICE,
	contrast.Operation:         assemblyv1.FactKind_FACT_KIND_OPERATION,
	contrast.Failure:           assemblyv1.FactKind_FACT_KIND_FAILURE,
	contrast.ResourceAttribute: assemblyv1.FactKind_FACT_KIND_RESOURCE_ATTRIBUTE,
	contrast.SpanAttribute:     assemblyv1.FactKind_FACT_KIND_SPAN_ATTRIBUTE,
	contrast.EventAttribute:    assemblyv1.FactKind_FACT_KIND_EVENT_ATTRIBUTE,
	contrast.Event:             assemblyv1.FactKind_FACT_KIND_EVENT,
	contrast.Path:              assemblyv1.FactKind_FACT_KIND_PATH,
}

// interleave merges a and b proportionally and reports which elements came from a.
func interleave(a, b []query.Selected) (both []query.Selected, first []bool) {
	for i, j := 0, 0; i < len(a) || j < len(b); {
		isTurnOfA := i < len(a) && i*len(b) <= j*len(a)
		if isTurnOfA || j == len(b) {
			both = append(both, a[i])
			first = append(first, true)
			i++
		} else {
			both = append(both, b[j])
			first = append(first, false)
			j++
		}
	}
	return both, first
}

// maxAligned bounds the rows in a comparison of two traces.
const maxAligned = 1000

func (srv *Server) CompareTwoTraces(ctx context.Context, req *assemblyv1.CompareTwoTracesRequest) (*assemblyv1.CompareTwoTracesResponse, error) {
	if _, err := id.ParseTrace(req.GetOtherTraceId()); err != nil {
		return nil, rpc.InvalidArgument("other_trace_id", err.Error())
	}

	one, err := srv.readTrace(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}

	other, err := srv.readSecondTrace(ctx, one, req.GetOtherTraceId())
	if err != nil {
		return nil, err
	}
	one.View.Align(one.Summary.Clocks())
	other.View.Align(other.Summary.Clocks())
	c := align.Compare(alignInput(one), alignInput(other))
	nodes := c.TopDifferences(maxAligned)
	resp := &assemblyv1.CompareTwoTracesResponse{
		Duration: durationProto(one.View.Tree.End - one.View.Tree.Start), OtherDuration: durationProto(other.View.Tree.End - other.View.Tree.Start),
		Gap: durationProto(c.Gaps[0]), OtherGap: durationProto(c.Gaps[1]), More: len(nodes) < len(c.Nodes),
	}
	for _, n := range nodes {
		s := &assemblyv1.AlignedSpans{
			Service: entity.ServiceName(n.Service), ServiceId: n.Service,
			Operation: n.Operation, Kind: tracev1.Span_SpanKind(n.Kind), Depth: uint32(n.Depth),
			Count: uint32(n.Spans[0]), OtherCount: uint32(n.Spans[1]), PathTime: durationProto(n.Path[0]), OtherPathTime: durationProto(n.Path[1]), Moved: n.Moved,
		}
		if n.Pair[0] != tree.None {
			s.SpanId, s.OtherSpanId = one.View.Entries[n.Pair[0]].ID.String(), other.View.Entries[n.Pair[1]].ID.String()
		}

		resp.Spans = append(resp.Spans, s)
	}
	return resp, nil
}

// alignInput adapts a trace to package align.
func alignInput(r *query.Trace) align.Trace {
	return align.Trace{Tree: r.View.Tree, Links: r.View.Links(r.Summary.ID()), Frame: r.View.Frame}
}
