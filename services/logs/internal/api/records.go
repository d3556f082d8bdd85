package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/pkg/storage/search"
	"github.com/triflow/triflow/pkg/tenant"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/fold"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func (srv *server) SearchLogs(ctx context.Context, in *logsv1.SearchLogsRequest) (*logsv1.SearchLogsResponse, error) {
	q, violations := srv.parseQuery(in)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	found, err := srv.search(ctx, in.GetTenant(), q)
	if err != nil {
		return nil, err
	}
	return &logsv1.SearchLogsResponse{Logs: found.Logs, NextPageToken: pagination.Encode(in, found.Cursor)}, nil
}

// search returns one page of records with their templates, or a gRPC status error.
func (srv *server) search(ctx context.Context, tenantFilter string, q logstore.Query) (logstore.Page, error) {
	t, err := srv.bind(ctx, tenantFilter, &q)
	if t == nil {
		return logstore.Page{}, err
	}

	found, err := t.Records().Search(ctx, q)
	if err != nil {
		return logstore.Page{}, toStatus(err)
	}
	t.SetTemplates(found.Logs...)
	parameterSet(found.Logs...)
	return found, nil
}

// bind returns the logs of the caller's tenant and resolves the templates of q. It returns nil
// after an error, or if the tenant has no logs or tenantFilter excludes it.
func (srv *server) bind(ctx context.Context, tenantFilter string, q *logstore.Query) (Tenant, error) {
	if tenantFilter != "" && tenantFilter != tenant.FromContext(ctx) {
		return nil, nil
	}

	t, err := srv.lookup(ctx)
	if t != nil {
		t.ResolveTemplates(q)
	}
	return t, err
}

// parseQuery converts a request to a query and collects its field violations.
func (srv *server) parseQuery(in *logsv1.SearchLogsRequest) (q logstore.Query, violations rpc.Violations) {
	q = logstore.Query{Service: in.GetService(), MinSeverity: in.GetMinSeverityNumber(), ScanLimit: srv.scanLimit}
	var err error
	if in.GetTraceId() != "" {
		q.Trace, err = id.ParseTrace(in.GetTraceId())
		violations.Check("trace_id", err)
	}
	if in.GetSpanId() != "" {
		q.Span, err = id.ParseSpan(in.GetSpanId())
		violations.Check("span_id", err)
	}
	if n := len(in.GetAttribute()); n > maxAttrs {
		violations.Add("attribute", fmt.Sprintf("must have at most %d entries, got %d", maxAttrs, n))
	}

	for i, a := range in.GetAttribute() {
		key, value, ok := strings.Cut(a, "=")
		key, without := strings.CutSuffix(key, "!")
		if !ok || key == "" {
			violations.Add(fmt.Sprintf("attribute[%d]", i), fmt.Sprintf("must be key=value or key!=value, got %q", a))
		}
		if without {
			q.Without = append(q.Without, logstore.Attribute{Key: key, Value: value})
		} else {
			q.Attributes = append(q.Attributes, logstore.Attribute{Key: key, Value: value})
		}
	}
	if in.GetFilter() != "" {
		q.Filter, err = filter.Parse(otlp.SignalLogs, in.GetFilter())
		violations.Check("filter", err)
	}
	if in.GetTemplateId() != "" {
		q.Templates = make([]drain.ID, 1)
		if err = q.Templates[0].UnmarshalText([]byte(in.GetTemplateId())); err == nil && q.Templates[0] == (drain.ID{}) {
			err = errors.New("must not be all zeros")
		}
		violations.Check("template_id", err)
	}
	violations.Check("service", checkLength(in.GetService(), maxService))
	violations.Check("contains", checkLength(in.GetContains(), maxContains))
	q.Contains = fold.Lower(in.GetContains())
	violations.Check("min_severity_number", checkSeverity(in.GetMinSeverityNumber()))
	violations.Check("query", addSearch(&q, in.GetQuery()))
	q.From, err = parseTime(in.GetStartTime())
	violations.Check("start_time", err)
	q.Until, err = parseTime(in.GetEndTime())
	violations.Check("end_time", err)
	if !q.From.IsZero() && !q.Until.IsZero() && !q.From.Before(q.Until) {
		violations.Add("end_time", fmt.Sprintf("must be after start_time, got %s", q.Until.Format(time.RFC3339Nano)))
	}

	q.Limit, q.Cursor = pagination.Parse(&violations, in, defaultPage, maxPage)
	if q.Cursor != "" && len(q.Cursor) != logstore.CursorSize {
		violations.Check("page_token", pagination.ErrInvalidToken)
	}
	return q, violations
}

// addSearch adds the conditions of a search text to q.
func addSearch(q *logstore.Query, text string) error {
	s, err := search.ParseLogs(text)
	switch {
	case err != nil:
		return err
	case s.Service != "" && q.Service != "":
		return errors.New("must not select a service if the service field is set")
	case len(s.Templates) > 0 && len(q.Templates) > 0:
		return errors.New("must not select a template if the template_id field is set")
	}

	if q.Service == "" {
		q.Service = s.Service
	}
	if len(q.Templates) == 0 {
		q.Templates = s.Templates
	}
	if q.Trace.IsZero() {
		q.Trace = s.Trace
	}

	q.FilterText = s.Text
	q.MinSeverity = max(q.MinSeverity, s.MinSeverity)

	if q.Filter != nil {
		s.Filters = append(s.Filters, q.Filter)
	}

	q.Filter = filter.AllOf(s.Filters...)
	return nil
}

func (srv *server) GetLog(ctx context.Context, in *logsv1.GetLogRequest) (*logsv1.GetLogResponse, error) {
	r, err := id.ParseTrace(in.GetId())
	if err != nil {
		return nil, rpc.InvalidArgument("id", err.Error())
	}

	t, err := srv.lookup(ctx)
	if t == nil {
		if err == nil {
			err = toStatus(logstore.ErrNotFound)
		}
		return nil, err
	}

	log, err := t.Records().Record(ctx, r)
	if err != nil {
		return nil, toStatus(err)
	}
	t.SetTemplates(log)
	parameterSet(log)
	return &logsv1.GetLogResponse{Log: log}, nil
}

func (srv *server) AggregateLogs(ctx context.Context, in *logsv1.AggregateLogsRequest) (*logsv1.AggregateLogsResponse, error) {
	q, by, groups, err := srv.parseAggregation(in)
	if err != nil {
		return nil, err
	}

	t, err := srv.bind(ctx, in.GetLogs().GetTenant(), &q)
	if t == nil {
		return &logsv1.AggregateLogsResponse{}, err
	}

	table, err := t.Records().Aggregate(ctx, q, by)
	if err != nil {
		return nil, toStatus(err)
	}

	rows, other := table.Top(groups)
	out := &logsv1.AggregateLogsResponse{Other: other.Kept}
	for _, r := range rows {
		out.Groups = append(out.Groups, &logsv1.LogGroup{Values: by.Values(r.Key), Count: r.Kept})
	}

	if at := by.KeyIndex(logstore.ByTime); at >= 0 {
		slices.SortStableFunc(out.Groups, func(a, b *logsv1.LogGroup) int {
			return cmp.Compare(a.GetValues()[at], b.GetValues()[at])
		})
	}
	return out, nil
}

func (srv *server) DeleteLogs(ctx context.Context, in *logsv1.DeleteLogsRequest) (*logsv1.DeleteLogsResponse, error) {
	if in.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	if in.GetTenant() != tenant.FromContext(ctx) {
		return nil, rpc.NotFound("tenant", in.GetTenant())
	}

	t, err := srv.lookup(ctx)
	if t == nil {
		return &logsv1.DeleteLogsResponse{}, err
	}

	n, err := t.Delete(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	if err := t.DeleteAnomalies(ctx); err != nil {
		return nil, rpc.Unavailable(time.Second, "the records were deleted, but their anomalies were not: "+err.Error())
	}
	return &logsv1.DeleteLogsResponse{Records: uint64(n)}, nil
}

// parseSubquery is parseQuery for a search in the request field "logs".
func (srv *server) parseSubquery(in *logsv1.SearchLogsRequest) (q logstore.Query, violations rpc.Violations) {
	q, found := srv.parseQuery(in)
	for _, f := range found {
		violations.Add("logs."+f.GetField(), f.GetDescription())
	}
	return q, violations
}

// parseAggregation validates and converts a request. The error lists every invalid field.
func (srv *server) parseAggregation(in *logsv1.AggregateLogsRequest) (q logstore.Query, by logstore.Grouping, groups int, err error) {
	q, violations := srv.parseSubquery(in.GetLogs())
	groups, err = pagination.Size(in.GetMaxGroups(), 100, logstore.MaxGroups)
	violations.Check("max_groups", err)
	if n := len(in.GetGroupBy()); n > 4 {
		violations.Add("group_by", fmt.Sprintf("must have at most 4 entries, got %d", n))
	}

	by.EmptyValue = in.GetEmptyValue()
	violations.Check("empty_value", checkLength(by.EmptyValue, groupby.MaxEmptyValueBytes))

	for i, text := range in.GetGroupBy() {
		k, err := logstore.ParseGroupKey(text)
		violations.Check(fmt.Sprintf("group_by[%d]", i), err)

		by.Keys = append(by.Keys, k)
	}

	by.Step = time.Minute
	if in.GetStep() != nil {
		if by.Step = in.GetStep().AsDuration(); by.Step < time.Second || by.Step > 24*time.Hour {
			violations.Add("step", fmt.Sprintf("must be between 1s and 24h, got %v", by.Step))
		}
	}
	return q, by, groups, violations.Err()
}
