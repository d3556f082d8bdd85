package api

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/search"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// parseQuery converts a search request and returns all field violations.
func parseQuery(req *assemblyv1.SearchTracesRequest) (q tracestore.Query, violations rpc.Violations) {
	q = tracestore.Query{
		Service: req.GetService(), Operation: req.GetOperation(), Status: req.GetStatus(),
		MinDuration: req.GetMinDuration().AsDuration(), MaxDuration: req.GetMaxDuration().AsDuration(),
	}
	q.Limit, q.Cursor = pagination.Parse(&violations, req, 20, 200)
	q.From, q.Until = parseInterval(&violations, req.GetStartTime(), req.GetEndTime())

	if q.MinDuration < 0 {
		violations.Add("min_duration", fmt.Sprintf("must not be negative, got %v", q.MinDuration))
	}

	isBelowMin := q.MaxDuration > 0 && q.MaxDuration < q.MinDuration
	if q.MaxDuration < 0 || isBelowMin {
		violations.Add("max_duration", fmt.Sprintf("must be at least min_duration, got %v", q.MaxDuration))
	}
	if _, ok := assemblyv1.StatusFilter_name[int32(q.Status)]; !ok {
		violations.Add("status", fmt.Sprintf("must be OK or ERROR, got %d", q.Status))
	}

	if n := len(req.GetAttribute()); n > 10 {
		violations.Add("attribute", fmt.Sprintf("must have at most 10 elements, got %d", n))
	}

	for i, a := range req.GetAttribute() {
		key, value, ok := strings.Cut(a, "=")
		if !ok || key == "" {
			violations.Add(fmt.Sprintf("attribute[%d]", i), fmt.Sprintf("must be key=value, got %q", a))
		}

		q.Attributes = append(q.Attributes, tracestore.Attribute{Key: key, Value: value})
	}

	q.Filters = parseFilters(&violations, "filter", req.GetFilter())
	q.Excluded = parseFilters(&violations, "exclude", req.GetExclude())
	violations.Check("query", addSearch(&q, req.GetQuery()))
	return q, violations
}

// addSearch adds the conditions of a search text to q.
func addSearch(q *tracestore.Query, text string) error {
	s, err := search.ParseTraces(text)
	if err != nil {
		return err
	}
	if s.Service != "" || s.Operation != "" {
		if q.Service != "" || q.Operation != "" || q.Status != 0 {
			return errors.New("must not select a service or an operation if the service, operation or status field is set")
		}

		q.Service, q.Operation = s.Service, s.Operation
	}

	q.Filters, q.Excluded = append(q.Filters, s.Filters...), append(q.Excluded, s.Excluded...)
	if n := max(len(q.Filters), len(q.Excluded)); n > filter.MaxPerSearch {
		return fmt.Errorf("must have at most %d conditions on separate spans, got %d", filter.MaxPerSearch, n)
	}
	return nil
}

func parseFilters(violations *rpc.Violations, field string, texts []string) (all []filter.Expr) {
	if len(texts) > filter.MaxPerSearch {
		violations.Add(field, fmt.Sprintf("must have at most %d elements, got %d", filter.MaxPerSearch, len(texts)))
		return nil
	}

	for i, text := range texts {
		e, err := filter.Parse(otlp.SignalTraces, text)
		violations.Check(fmt.Sprintf("%s[%d]", field, i), err)

		all = append(all, e)
	}
	return all
}

// parseSubquery validates a search nested in the given request field.
func parseSubquery(violations *rpc.Violations, field string, req *assemblyv1.SearchTracesRequest) tracestore.Query {
	q, found := parseQuery(req)
	for _, f := range found {
		violations.Add(field+"."+f.GetField(), f.GetDescription())
	}
	return q
}

// parseInterval validates the optional start_time and end_time.
func parseInterval(violations *rpc.Violations, start, end *timestamppb.Timestamp) (from, until time.Time) {
	from, until = parseTime(violations, "start_time", start), parseTime(violations, "end_time", end)
	if !from.IsZero() && !until.IsZero() && !from.Before(until) {
		violations.Add("end_time", fmt.Sprintf("must be after start_time, got %s", until.Format(time.RFC3339Nano)))
	}
	return from, until
}

// parseTime validates an optional timestamp.
func parseTime(violations *rpc.Violations, field string, t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	if err := t.CheckValid(); err != nil {
		violations.Add(field, err.Error())
		return time.Time{}
	}
	return t.AsTime()
}

// The limit and default of max_traces.
const maxReadTraces, defaultReadTraces = 5000, 500

// parseMaxTraces validates max_traces and applies its default.
func parseMaxTraces(violations *rpc.Violations, n int32) int {
	if n < 0 || n > maxReadTraces {
		violations.Add("max_traces", fmt.Sprintf("must be between 1 and %d, got %d", maxReadTraces, n))
	}
	if n == 0 {
		return defaultReadTraces
	}
	return int(n)
}
