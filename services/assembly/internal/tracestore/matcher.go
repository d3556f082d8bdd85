package tracestore

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Matcher evaluates the span conditions of a query incrementally.
type Matcher struct {
	query *Query
	// The operation and the error count only in spans of the queried service.
	hasService, hasOperation, hasError bool
	// missing holds the attributes not seen yet.
	missing []Attribute
	// unsatisfied holds the filters that no span has satisfied yet.
	unsatisfied []filter.Expr
	// required must be satisfied by every span. violated is set once a span does not.
	required filter.Expr
	violated bool
	trace    *filter.Trace
}

// Matcher returns a matcher for one trace. If trace is nil, conditions on the root and duration of
// the trace are assumed to match, and the caller must check a match again once it has a summary.
func (q *Query) Matcher(trace *filter.Trace) Matcher {
	m := Matcher{
		query: q, hasService: q.Service == "", hasOperation: q.Operation == "",
		missing: slices.Clone(q.Attributes), unsatisfied: slices.Clone(q.Filters), trace: trace,
	}
	if len(q.Excluded) > 0 {
		m.required = filter.Not{Expr: filter.AnyOf(q.Excluded...)}
	}
	return m
}

// FilterTrace returns the values of a summary that filters can refer to.
func FilterTrace(s *assemblyv1.TraceSummary) *filter.Trace {
	return &filter.Trace{Duration: s.GetDuration().AsDuration(), RootName: s.GetRootOperation(), RootService: s.GetRootService()}
}

// Add examines a span, which must have the fields that filter.Span requires. service is its service
// ID and may be empty if the query has no service and no filters.
func (m *Matcher) Add(v *otlp.Traces, s *otlp.Span, service string) {
	if len(m.missing) > 0 {
		span := filter.Span{Traces: v, Span: s}
		m.missing = slices.DeleteFunc(m.missing, func(a Attribute) bool { return span.HasText(a.Key, a.Value) })
	}
	if len(m.unsatisfied) > 0 || m.required != nil {
		span := filter.Span{Traces: v, Span: s, Service: entity.ServiceName(service), Trace: m.trace}
		m.unsatisfied = slices.DeleteFunc(m.unsatisfied, span.Match)
		m.violated = m.violated || !span.Match(m.required)
	}
	if !entity.MatchService(m.query.Service, service) {
		return
	}

	m.hasService = true
	m.hasError = m.hasError || s.Status == otlp.StatusError
	m.hasOperation = m.hasOperation || string(v.BytesOf(s.Name)) == m.query.Operation
}

// Matches reports whether the spans added so far satisfy the query, ignoring its time bounds.
func (m *Matcher) Matches() bool {
	if !m.hasService || !m.hasOperation {
		return false
	}

	filtersMatch := len(m.unsatisfied) == 0 && !m.violated
	return len(m.missing) == 0 && filtersMatch && StatusMatches(m.query.Status, m.hasError)
}

// IsDecided reports whether no further span can change the result of Matches.
func (m *Matcher) IsDecided() bool {
	canBeViolated := m.required != nil || m.query.Status == assemblyv1.StatusFilter_STATUS_FILTER_OK
	return m.violated || (!canBeViolated && m.Matches())
}

// AddEntry is Add for an indexed span.
func (m *Matcher) AddEntry(v *otlp.Traces, e *model.Entry, service string) {
	m.Add(v, &otlp.Span{
		Raw: e.Raw, Name: e.Name, Keys: e.Keys, Resource: e.Resource, Scope: e.Scope, Kind: e.Kind, Status: e.Status, Start: e.Start, End: e.End,
	}, service)
}

// MatchesTrace evaluates the filters and exclusions of q, which must satisfy FiltersOnlyTraces.
func (q *Query) MatchesTrace(trace *filter.Trace) bool {
	if !q.HasFilters() {
		return true
	}

	anySpan := filter.Span{Trace: trace}

	for _, e := range q.Filters {
		if !anySpan.Match(e) {
			return false
		}
	}
	return !slices.ContainsFunc(q.Excluded, anySpan.Match)
}

// MatchesSpan reports whether one span satisfies all conditions of q except the time range.
// Conditions on the duration of the trace apply to the span. q must not refer to the root span.
func (q *Query) MatchesSpan(v *otlp.Traces, s *otlp.Span, service string) bool {
	duration := time.Duration(min(model.SpanDuration(s.Start, s.End), math.MaxInt64))
	if !q.matchesDuration(duration) || !StatusMatches(q.Status, s.Status == otlp.StatusError) {
		return false
	}
	if q.Operation != "" && string(v.BytesOf(s.Name)) != q.Operation {
		return false
	}
	if !entity.MatchService(q.Service, service) {
		return false
	}
	if !q.ReadsSpans() {
		return true
	}

	span := filter.Span{Traces: v, Span: s, Service: entity.ServiceName(service), Trace: &filter.Trace{Duration: duration}}
	for _, a := range q.Attributes {
		if !span.HasText(a.Key, a.Value) {
			return false
		}
	}

	for _, e := range q.Filters {
		if !span.Match(e) {
			return false
		}
	}
	return !slices.ContainsFunc(q.Excluded, span.Match)
}

func (q *Query) matchesDuration(duration time.Duration) bool {
	isTooLong := q.MaxDuration > 0 && duration > q.MaxDuration
	return duration >= q.MinDuration && !isTooLong
}

// MatchesTimes reports whether a start in Unix nanoseconds and a duration are within the bounds.
func (q *Query) MatchesTimes(start int64, duration time.Duration) bool {
	if !q.matchesDuration(duration) {
		return false
	}

	at := time.Unix(0, start)
	if !q.From.IsZero() && at.Before(q.From) {
		return false
	}
	return q.Until.IsZero() || at.Before(q.Until)
}

// StatusMatches applies a status filter.
func StatusMatches(f assemblyv1.StatusFilter, failed bool) bool {
	switch f {
	case assemblyv1.StatusFilter_STATUS_FILTER_ERROR:
		return failed
	case assemblyv1.StatusFilter_STATUS_FILTER_OK:
		return !failed
	}
	return true
}
