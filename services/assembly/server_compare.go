package assembly

import (
	"context"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/contrast"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	// falseDiscoveryRate is the accepted share of spurious differences.
	falseDiscoveries = 0.05
	// maxDifferences bounds each result list, and maxCorrelated each set of co-occurring facts.
	maxDifferences, maxAlike = 100, 20
)

func (v *server) CompareTraces(ctx context.Context, req *assemblyv1.CompareTracesRequest) (*assemblyv1.CompareTracesResponse, error) {
	var faults rpc.Violations
	q, base := subquery(&faults, "selected", req.GetSelected()), subquery(&faults, "baseline", req.GetBaseline())
	most := readBound(&faults, req.GetMaxTraces())
	if err := faults.Err(); err != nil {
		return nil, err
	}
	if req.GetBaseline() == nil {
		base = defaultBaseline(q)
	}
	selected, err := v.querier.choose(ctx, q, most, nil)
	if err != nil {
		return nil, failure(err)
	}
	find := func() (selection, error) { return v.querier.beside(ctx, base, selected, most) }
	if !base.From.IsZero() || !base.Until.IsZero() {
		find = func() (selection, error) { return v.querier.choose(ctx, base, most, selected.ids()) }
	}
	baseline, err := find()
	if err != nil {
		return nil, failure(err)
	}
	resp := &assemblyv1.CompareTracesResponse{
		Selected: &assemblyv1.TraceSet{More: selected.more}, Baseline: &assemblyv1.TraceSet{More: baseline.more},
	}
	both, isSelected := byTurns(selected.traces, baseline.traces)
	found := contrast.New()
	all, err := v.querier.visit(ctx, both, func(i int, p *picture) {
		set, of := contrast.Baseline, resp.GetBaseline()
		if isSelected[i] {
			set, of = contrast.Selected, resp.GetSelected()
		}
		found.Add(set, contrast.Trace{Tree: p.tree, Weight: both[i].weight, Frame: p.frame, Span: p.span})
		of.Traces++
		of.AdjustedCount += both[i].weight
	})
	if err != nil {
		return nil, failure(err)
	}
	if !all {
		resp.Selected.More, resp.Baseline.More = true, true
	}
	tell(resp, found.Report(falseDiscoveries))
	return resp, nil
}

// defaultBaseline returns the baseline query for a request that specifies none.
func defaultBaseline(q Query) Query {
	rest := Query{Service: q.Service, Operation: q.Operation}
	if q.Status == 0 && q.MinDuration == 0 && q.MaxDuration == 0 && len(q.Attributes) == 0 {
		return Query{}
	}
	return rest
}

// Span returns the request that contains span i and a reference for reading its attributes.
func (p *picture) span(i int32) (*otlp.Traces, *otlp.Span) {
	e := &p.entries[i]
	return p.view(i), &otlp.Span{Raw: e.raw, Keys: e.keys, Resource: e.resource}
}

// fillComparison copies a report into the response.
func tell(resp *assemblyv1.CompareTracesResponse, r contrast.Report) {
	resp.Compared = uint32(r.Compared)
	resp.Partial = facts(r.Partial, maxDifferences)
	if resp.GetSelected().GetTraces() > 0 && resp.GetBaseline().GetTraces() > 0 {
		resp.Duration = timeShift(r.Duration)
	}
	for _, f := range r.Findings[:min(len(r.Findings), maxDifferences)] {
		resp.Facts = append(resp.Facts, &assemblyv1.FactDifference{
			Facts: facts(f.Facts, maxAlike), Instead: facts(f.Instead, maxAlike),
			Selected: f.Selected, Baseline: f.Baseline, Difference: estimate(f.Difference), OtherValues: uint32(f.Others),
		})
	}
	for _, s := range r.Shifts {
		switch {
		case s.Calls && len(resp.GetCalls()) < maxDifferences:
			resp.Calls = append(resp.Calls, &assemblyv1.CallShift{
				Service: s.Frame.Service, Operation: s.Frame.Operation, Selected: s.Selected, Baseline: s.Baseline, Difference: estimate(s.Difference),
			})
		case !s.Calls && len(resp.GetTimes()) < maxDifferences:
			resp.Times = append(resp.Times, timeShift(s))
		}
	}
	resp.More = len(r.Findings)+len(r.Shifts) > len(resp.GetFacts())+len(resp.GetTimes())+len(resp.GetCalls())
}

func timeShift(s contrast.Shift) *assemblyv1.TimeShift {
	return &assemblyv1.TimeShift{
		Service: s.Frame.Service, Operation: s.Frame.Operation, Selected: span64(s.Selected), Baseline: span64(s.Baseline),
		Difference: estimate(s.Difference),
	}
}

func estimate(e contrast.Estimate) *assemblyv1.Difference {
	return &assemblyv1.Difference{Value: e.Value, Low: e.Low, High: e.High, FalseDiscoveryRate: e.P}
}

// factsToProto converts up to limit facts.
func facts(all []contrast.Fact, most int) (list []*assemblyv1.Fact) {
	for _, f := range all[:min(len(all), most)] {
		fact := &assemblyv1.Fact{Kind: factKinds[f.Kind], Service: f.Service, Name: f.Name}
		if f.Valued {
			fact.Value = &f.Value
		}
		for _, c := range f.Above {
			fact.Callers = append(fact.Callers, &assemblyv1.Caller{Service: c.Service, Operation: c.Operation})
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
