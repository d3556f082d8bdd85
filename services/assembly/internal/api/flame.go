package api

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/trace/flame"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

func (srv *Server) GetFlameGraph(ctx context.Context, req *assemblyv1.GetFlameGraphRequest) (*assemblyv1.GetFlameGraphResponse, error) {
	traces, base, limit, err := parseFlameRequest(req)
	if err != nil {
		return nil, err
	}

	resp := new(assemblyv1.GetFlameGraphResponse)
	graph, baseGraph := new(flame.Graph), new(flame.Graph)
	if req.GetTraceId() != "" {
		r, err := srv.readTrace(ctx, req.GetTraceId())
		if err != nil {
			return nil, err
		}
		r.View.Align(r.Summary.Clocks())
		graph.Add(r.View.Tree, 1, r.View.Frame)

		resp.Traces = 1
	} else if resp.Traces, resp.More, err = srv.addToFlameGraph(ctx, graph, traces, limit); err != nil {
		return nil, toStatus(err)
	}

	profile := graph.Profile()
	if req.GetBase() != nil {
		var more bool
		if resp.BaseTraces, more, err = srv.addToFlameGraph(ctx, baseGraph, base, limit); err != nil {
			return nil, toStatus(err)
		}

		profile, resp.More = graph.Diff(baseGraph), resp.GetMore() || more
	}
	return resp, renderProfile(resp, profile, req.GetFormat())
}

// parseFlameRequest validates a request and returns all field violations.
func parseFlameRequest(req *assemblyv1.GetFlameGraphRequest) (traces, base tracestore.Query, limit int, err error) {
	var violations rpc.Violations
	traces, base = parseSubquery(&violations, "traces", req.GetTraces()), parseSubquery(&violations, "base", req.GetBase())
	limit = parseMaxTraces(&violations, req.GetMaxTraces())
	if _, known := assemblyv1.FlameFormat_name[int32(req.GetFormat())]; !known {
		violations.Add("format", fmt.Sprintf("must be FOLDED, PPROF, SPEEDSCOPE or SVG, got %d", req.GetFormat()))
	}
	return traces, base, limit, violations.Err()
}

// addToFlameGraph adds up to limit matching traces. It returns their number and whether more match.
func (srv *Server) addToFlameGraph(ctx context.Context, g *flame.Graph, q tracestore.Query, limit int) (traces uint32, more bool, err error) {
	found, err := srv.querier.Select(ctx, q, limit, nil)
	if err != nil {
		return 0, false, err
	}

	all, err := srv.querier.Visit(ctx, found.Traces, func(i int, tv *model.TraceView) {
		g.Add(tv.Tree, found.Traces[i].Weight, tv.Frame)
		traces++
	})
	return traces, found.More || !all, err
}

// renderProfile writes a profile to the response as frames or as a file.
func renderProfile(resp *assemblyv1.GetFlameGraphResponse, p flame.Profile, format assemblyv1.FlameFormat) error {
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
				Service: entity.ServiceName(n.Service), ServiceId: n.Service,
				Operation: n.Operation, Depth: uint32(n.Depth),
				Self: roundedDuration(n.Self), Total: roundedDuration(n.Total), Transit: roundedDuration(n.Transit), Spans: n.Spans,
			}
			if p.Compared {
				f.BaseSelf, f.BaseTotal = roundedDuration(n.BaselineSelf), roundedDuration(n.BaselineTotal)
				f.BaseTransit = roundedDuration(n.BaselineTransit)
			}

			resp.Frames = append(resp.Frames, f)
		}
		return nil
	}
	shortenServices(p)
	var file bytes.Buffer
	if err := write(&file); err != nil {
		return toStatus(err)
	}

	resp.File = file.Bytes()
	return nil
}

// shortenServices replaces each service ID in p with the plain name, unless that is ambiguous.
func shortenServices(p flame.Profile) {
	seen, idsByName := make(map[string]bool), make(map[string]int)
	for _, n := range p.Nodes {
		if !seen[n.Service] {
			seen[n.Service] = true
			idsByName[entity.ServiceName(n.Service)]++
		}
	}

	for i := range p.Nodes {
		if name := entity.ServiceName(p.Nodes[i].Service); idsByName[name] == 1 {
			p.Nodes[i].Service = name
		}
	}
}

// roundedDuration converts a non-negative number of nanoseconds.
func roundedDuration(ns float64) *durationpb.Duration {
	return durationpb.New(model.Duration(uint64(ns + 0.5)))
}
