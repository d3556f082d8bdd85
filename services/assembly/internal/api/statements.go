package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracesample"
)

// maxStatements bounds a response that is not paginated.
const maxStatements = 200

func (srv *Server) ListStatements(ctx context.Context, req *assemblyv1.ListStatementsRequest) (*assemblyv1.ListStatementsResponse, error) {
	var violations rpc.Violations

	q := parseSubquery(&violations, "traces", req.GetTraces())
	limit := parseMaxTraces(&violations, req.GetMaxTraces())

	if req.GetDependency() == "" {
		violations.Add("dependency", "is required")
	}

	if err := violations.Err(); err != nil {
		return nil, err
	}

	found, err := srv.querier.Select(ctx, q, limit, nil)
	if err != nil {
		return nil, toStatus(err)
	}

	resp := &assemblyv1.ListStatementsResponse{Traces: new(assemblyv1.TraceSet)}
	byText := statements{}
	converter := tracesample.NewConverter(srv.facts)

	all, err := srv.querier.Visit(ctx, found.Traces, func(i int, tv *model.TraceView) {
		t := found.Traces[i]
		byText.add(converter.Convert(t.ID, t.Weight, tv), req.GetDependency())

		resp.Traces.Traces++
		resp.Traces.AdjustedCount += t.Weight
	})
	if err != nil {
		return nil, toStatus(err)
	}

	sorted := slices.SortedFunc(maps.Values(byText), func(a, b *assemblyv1.Statement) int {
		return cmp.Or(cmp.Compare(b.GetSeconds(), a.GetSeconds()), cmp.Compare(a.GetText(), b.GetText()))
	})

	resp.Traces.More = found.More || !all
	resp.Statements = sorted

	// The gateway selects a requested page from the whole list.
	if len(sorted) > maxStatements && !pagination.IsRequested(req) {
		resp.Statements = sorted[:maxStatements]
		resp.More = true
	}

	return resp, nil
}

// statements has the totals of each statement, by its text.
type statements map[string]*assemblyv1.Statement

// add counts the calls of a trace to a dependency. Nested spans of one call count once.
func (all statements) add(t *evidencev1.Trace, dependency string) {
	isCall := func(s *evidencev1.Span) bool {
		return s.GetQuery() != "" && !s.GetConnect() && entity.MatchService(dependency, s.GetAddress())
	}

	for _, span := range t.GetSpans() {
		isNested := span.GetParent() >= 0 && isCall(t.GetSpans()[span.GetParent()])
		if !isCall(span) || isNested {
			continue
		}

		s := all[span.GetQuery()]
		if s == nil {
			s = &assemblyv1.Statement{Text: span.GetQuery()}
			all[span.GetQuery()] = s
		}

		duration := time.Duration(span.GetDuration())
		s.Calls += t.GetWeight()
		s.Seconds += t.GetWeight() * duration.Seconds()

		if span.GetFailed() {
			s.FailedCalls += t.GetWeight()
		}

		if s.GetMaxDuration() == nil || duration > s.GetMaxDuration().AsDuration() {
			s.MaxDuration = durationpb.New(duration)
			s.SlowestTraceId = hex.EncodeToString(t.GetId())
		}
	}
}
