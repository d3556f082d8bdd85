package gateway

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/traceql"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/search"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// traceQLConn extends SearchTraces to the TraceQL queries that assembly cannot evaluate: those with
// structural operators or pipelines.
type traceQLConn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c traceQLConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	req, ok := in.(*assemblyv1.SearchTracesRequest)
	if !ok {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}

	_, searchErr := search.ParseTraces(req.GetQuery())
	if searchErr == nil {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}

	query, err := traceql.Parse(req.GetQuery())
	if err != nil {
		// The parser that got further is the one for the intended syntax.
		searchGotFurther := position(err) < position(searchErr)
		searchWinsTie := position(err) == position(searchErr) && !startsWithSpanset(req.GetQuery())
		if searchGotFurther || searchWinsTie {
			err = searchErr
		}
		return rpc.InvalidArgument("query", err.Error())
	}

	page, err := searchTraceQL(ctx, assemblyv1.NewAssemblyServiceClient(c.ClientConnInterface), proto.CloneOf(req), query, opts...)
	if err == nil {
		proto.Merge(out.(proto.Message), page)
	}
	return err
}

func startsWithSpanset(query string) bool {
	return strings.HasPrefix(strings.TrimLeft(query, " \t\n("), "{")
}

func position(err error) int {
	if syntax, ok := errors.AsType[*filter.SyntaxError](err); ok {
		return syntax.Position
	}
	return 0
}

// searchTraceQL returns the matches among one page of candidates.
func searchTraceQL(ctx context.Context, client lookup.Assembly, req *assemblyv1.SearchTracesRequest, query *traceql.Query, opts ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	req.Query, req.Filter = "", append(req.GetFilter(), lookup.FilterTexts(query.Filters())...)
	page, err := client.SearchTraces(ctx, req, opts...)
	if err != nil {
		return nil, err
	}

	candidates := page.GetTraces()
	page.Traces = nil
	for _, summary := range candidates {
		trace, err := client.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: summary.GetTraceId()})
		if status.Code(err) == codes.NotFound { // dropped or deleted since the search
			continue
		}
		if err != nil {
			return nil, err
		}

		spans, err := lookup.Index(trace)
		if err != nil {
			return nil, err
		}
		if len(query.Find(spans)) > 0 {
			page.Traces = append(page.Traces, summary)
		}
	}
	return page, nil
}
