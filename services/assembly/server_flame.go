package assembly

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/flame"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func (v *server) GetFlameGraph(ctx context.Context, req *assemblyv1.GetFlameGraphRequest) (*assemblyv1.GetFlameGraphResponse, error) {
	traces, base, most, err := flameQueries(req)
	if err != nil {
		return nil, err
	}
	resp := new(assemblyv1.GetFlameGraphResponse)
	graph, was := new(flame.Graph), new(flame.Graph)
	if req.GetTraceId() != "" {
		r, err := v.read(ctx, req.GetTraceId())
		if err != nil {
			return nil, err
		}
		r.pic.align(r.row.clocks())
		graph.Add(r.pic.tree, 1, r.pic.frame)
		resp.Traces = 1
	} else if resp.Traces, resp.More, err = v.burn(ctx, graph, traces, most); err != nil {
		return nil, failure(err)
	}
	profile := graph.Profile()
	if req.GetBase() != nil {
		var more bool
		if resp.BaseTraces, more, err = v.burn(ctx, was, base, most); err != nil {
			return nil, failure(err)
		}
		profile, resp.More = graph.Against(was), resp.GetMore() || more
	}
	return resp, present(resp, profile, req.GetFormat())
}

// parseFlameRequest validates a request and returns all field violations.
func flameQueries(req *assemblyv1.GetFlameGraphRequest) (traces, base Query, most int, err error) {
	var faults rpc.Violations
	traces, base = subquery(&faults, "traces", req.GetTraces()), subquery(&faults, "base", req.GetBase())
	most = readBound(&faults, req.GetMaxTraces())
	if _, known := assemblyv1.FlameFormat_name[int32(req.GetFormat())]; !known {
		faults.Add("format", fmt.Sprintf("must be FOLDED, PPROF, SPEEDSCOPE or SVG, got %d", req.GetFormat()))
	}
	return traces, base, most, faults.Err()
}

// addToFlameGraph adds up to limit matching traces. It returns their number and whether more match.
func (s *server) burn(ctx context.Context, g *flame.Graph, q Query, most int) (traces uint32, more bool, err error) {
	found, err := s.querier.choose(ctx, q, most, nil)
	if err != nil {
		return 0, false, err
	}
	all, err := s.querier.visit(ctx, found.traces, func(i int, p *picture) {
		g.Add(p.tree, found.traces[i].weight, p.frame)
		traces++
	})
	return traces, found.more || !all, err
}

// Frame returns the service and operation of span i.
func (p *picture) frame(i int32) flame.Frame {
	return flame.Frame{Service: p.Service(i), Operation: p.operation(i)}
}

// renderProfile writes a profile to the response as frames or as a file.
func present(resp *assemblyv1.GetFlameGraphResponse, p flame.Profile, format assemblyv1.FlameFormat) error {
	var write func(io.Writer) error
	switch format {
	case assemblyv1.FlameFormat_FLAME_FORMAT_FOLDED:
		write, resp.MediaType = p.Folded, "text/plain; charset=utf-8"
	case assemblyv1.FlameFormat_FLAME_FORMAT_PPROF:
		write, resp.MediaType = p.PProf, "application/octet-stream"
	case assemblyv1.FlameFormat_FLAME_FORMAT_SPEEDSCOPE:
		write, resp.MediaType = p.Speedscope, "application/json"
	case assemblyv1.FlameFormat_FLAME_FORMAT_SVG:
		write, resp.MediaType = p.SVG, "image/svg+xml"
	default:
		for _, n := range p.Nodes {
			f := &assemblyv1.FlameFrame{
				Service: n.Service, Operation: n.Operation, Depth: uint32(n.Depth),
				Self: span64(n.Self), Total: span64(n.Total), Spans: n.Spans,
			}
			if p.Compared {
				f.BaseSelf, f.BaseTotal = span64(n.Was), span64(n.WasTotal)
			}
			resp.Frames = append(resp.Frames, f)
		}
		return nil
	}
	var file bytes.Buffer
	if err := write(&file); err != nil {
		return failure(err)
	}
	resp.File = file.Bytes()
	return nil
}

// roundedDuration converts a non-negative number of nanoseconds.
func span64(ns float64) *durationpb.Duration { return durationpb.New(length(uint64(ns + 0.5))) }
