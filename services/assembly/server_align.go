package assembly

import (
	"context"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/align"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// maxAligned bounds the rows in a comparison of two traces.
const maxAligned = 1000

func (v *server) CompareTwoTraces(ctx context.Context, req *assemblyv1.CompareTwoTracesRequest) (*assemblyv1.CompareTwoTracesResponse, error) {
	if _, err := id.ParseTrace(req.GetOtherTraceId()); err != nil {
		return nil, rpc.InvalidArgument("other_trace_id", err.Error())
	}
	one, err := v.read(ctx, req.GetTraceId())
	if err != nil {
		return nil, err
	}
	other, err := v.read(ctx, req.GetOtherTraceId())
	if err != nil {
		return nil, err
	}
	one.pic.align(one.row.clocks())
	other.pic.align(other.row.clocks())
	c := align.Compare(alignInput(one), alignInput(other))
	nodes := c.Widest(maxAligned)
	resp := &assemblyv1.CompareTwoTracesResponse{
		Duration: took(one.pic.tree.End - one.pic.tree.Start), OtherDuration: took(other.pic.tree.End - other.pic.tree.Start),
		Gap: took(c.Gaps[0]), OtherGap: took(c.Gaps[1]), More: len(nodes) < len(c.Nodes),
	}
	for _, n := range nodes {
		s := &assemblyv1.AlignedSpans{
			Service: n.Service, Operation: n.Operation, Kind: tracev1.Span_SpanKind(n.Kind), Depth: uint32(n.Depth),
			Count: uint32(n.Spans[0]), OtherCount: uint32(n.Spans[1]), PathTime: took(n.Path[0]), OtherPathTime: took(n.Path[1]), Moved: n.Moved,
		}
		if n.Pair[0] != tree.None {
			s.SpanId, s.OtherSpanId = one.pic.entries[n.Pair[0]].id.String(), other.pic.entries[n.Pair[1]].id.String()
		}
		resp.Spans = append(resp.Spans, s)
	}
	return resp, nil
}

// alignInput adapts a trace to package align.
func alignInput(r *reading) align.Trace {
	return align.Trace{Tree: r.pic.tree, Links: r.pic.links(r.row.trace()), Frame: r.pic.frame}
}
