package clickhouse

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// maxSearchScan bounds the candidates that one Search call reads.
	maxSearchScan = 10_000
	// maxCandidates bounds the candidates of one query.
	maxCandidates = 4096
	// Conditions on spans are evaluated for firstWindow traces, and then for windowGrowth times as many
	// at each step, so that a common condition reads only the newest spans.
	firstWindow, windowGrowth = 10_000, 16
	// maxDirectCandidates is the number of traces that are cheaper to read than the spans written with them.
	maxDirectCandidates = 500
)

// spanColumns locates the fields of filters in spansTable.
var spanColumns = clickhouse.FilterColumns{
	Attributes: map[filter.Scope]clickhouse.Column{
		filter.ScopeSpan: {Expression: "SpanAttributes"}, filter.ScopeResource: {Expression: "ResourceAttributes"},
		filter.ScopeEvent: {Expression: "Events.Attributes", Repeated: true}, filter.ScopeLink: {Expression: "Links.Attributes", Repeated: true},
	},
	Unscoped: []filter.Scope{filter.ScopeSpan, filter.ScopeResource, filter.ScopeEvent},
	Intrinsics: map[filter.Intrinsic]clickhouse.Column{
		filter.TraceID: {Expression: "TraceId"}, filter.SpanID: {Expression: "SpanId"}, filter.ParentID: {Expression: "ParentSpanId"},
		filter.ScopeName: {Expression: "ScopeName"}, filter.ScopeVersion: {Expression: "ScopeVersion"}, filter.Name: {Expression: "SpanName"},
		filter.Status: {Expression: "StatusCode"}, filter.StatusMessage: {Expression: "StatusMessage"}, filter.Kind: {Expression: "SpanKind"},
		filter.SpanDuration: {Expression: "Duration"}, filter.TraceState: {Expression: "TraceState"}, filter.Service: {Expression: "ServiceName"},
		filter.EventName: {Expression: "Events.Name", Repeated: true}, filter.LinkTraceID: {Expression: "Links.TraceId", Repeated: true},
		filter.LinkSpanID: {Expression: "Links.SpanId", Repeated: true},
	},
}

// indexColumns locates the fields of filters in indexTable.
var indexColumns = clickhouse.FilterColumns{
	Intrinsics: map[filter.Intrinsic]clickhouse.Column{filter.TraceDuration: {Expression: "TraceDuration"}, filter.RootName: {Expression: "RootOperation"}},
}

// indexScope selects the retained index rows in the tenant and time range of q.
func (s *Store) indexScope(q *tracestore.Query) clickhouse.SQL {
	all := []clickhouse.SQL{clickhouse.Bind("Tenant = ? AND StoredAt >= ?", q.Tenant, dateTime(s.expiredBefore.Load()))}
	if !q.From.IsZero() {
		all = append(all, clickhouse.Bind("ReverseStart <= ?", ^blockstore.UnixNano(q.From)))
	}
	if !q.Until.IsZero() {
		all = append(all, clickhouse.Bind("ReverseStart >= ?", ^blockstore.UnixNano(q.Until.Add(-1))))
	}
	return clickhouse.And(all...)
}

// dateTime is a DateTime64 value. The driver would truncate a time.Time to seconds.
func dateTime(ns int64) clickhouse.SQL {
	return clickhouse.Bind("fromUnixTimestamp64Nano(toInt64(?))", ns)
}

// storedBetween selects the rows that were written in an inclusive range.
func storedBetween(first, last time.Time) clickhouse.SQL {
	return clickhouse.Bind("StoredAt BETWEEN ? AND ?", dateTime(first.UnixNano()), dateTime(last.UnixNano()))
}

// matchService is entity.MatchService for two columns.
func matchService(service, idColumn, nameColumn string) clickhouse.SQL {
	if service == "" {
		return clickhouse.And()
	}
	return clickhouse.Bind(idColumn+" IN (?, ?) OR "+nameColumn+" = ?", service, entity.ParseService(service).ID(), service)
}

// indexCondition selects the index rows that match q. It is exact unless q.ReadsSpans.
func indexCondition(q *tracestore.Query) clickhouse.SQL {
	all := []clickhouse.SQL{clickhouse.Bind("NOT Superseded")}
	if q.MinDuration > 0 {
		all = append(all, clickhouse.Bind("TraceDuration >= ?", int64(q.MinDuration)))
	}
	if q.MaxDuration > 0 {
		all = append(all, clickhouse.Bind("TraceDuration <= ?", int64(q.MaxDuration)))
	}
	// inService holds if a group of the queried service satisfies a condition on an array element.
	inService := func(array string, condition clickhouse.SQL) clickhouse.SQL {
		if q.Service == "" {
			return clickhouse.Bind("arrayExists(element -> ?, "+array+")", condition)
		}
		return clickhouse.Bind("arrayExists((element, id, name) -> ?, "+array+", ServiceIds, ServiceNames)", clickhouse.And(condition, matchService(q.Service, "id", "name")))
	}
	if q.Operation != "" {
		all = append(all, inService("Operations", clickhouse.Bind("element = ?", q.Operation)))
	} else if q.Service != "" {
		all = append(all, inService("Failures", clickhouse.And()))
	}
	switch failed := inService("Failures", clickhouse.Bind("element")); q.Status {
	case assemblyv1.StatusFilter_STATUS_FILTER_ERROR:
		all = append(all, failed)
	case assemblyv1.StatusFilter_STATUS_FILTER_OK:
		all = append(all, clickhouse.Bind("NOT ?", failed))
	}
	for _, e := range q.Filters {
		all = append(all, indexColumns.Candidates(e))
	}
	return clickhouse.And(all...)
}

// hasTerms selects the index rows that have the terms of q.
func hasTerms(q *tracestore.Query) clickhouse.SQL {
	var all []clickhouse.SQL
	for _, term := range q.Terms() {
		if term != tracestore.TenantTerm(q.Tenant) {
			all = append(all, clickhouse.Bind("has(Terms, toUInt32(?))", shortTerm(term)))
		}
	}
	return clickhouse.And(all...)
}

// spanConditions returns conditions on spansTable that some span of each matching trace satisfies. It
// omits single equalities, for which the terms select nearly the same traces.
func spanConditions(q *tracestore.Query) (all []clickhouse.SQL) {
	for _, e := range q.Filters {
		if c, ok := e.(filter.Comparison); ok && c.Field.Intrinsic == "" && len(filter.Terms(e)) > 0 {
			continue
		}
		if condition := spanColumns.Candidates(e); !condition.IsTrue() {
			all = append(all, condition)
		}
	}
	return all
}

// after selects the index rows that follow a position, which may be nil.
func after(at *blockstore.Position) clickhouse.SQL {
	if at == nil {
		return clickhouse.And()
	}
	return clickhouse.Bind("ReverseStart >= ? AND (ReverseStart > ? OR Digest > toFixedString(unhex(?), 16))", ^at.Start, ^at.Start, hex.EncodeToString(at.ID[:]))
}

// candidates lists in search order the traces that may match a query. It includes outdated index rows,
// which is cheaper than merging the table.
type candidates struct {
	store      *Store
	tenant     string
	index      clickhouse.SQL
	conditions []clickhouse.SQL
	at         *blockstore.Position // the last position that was examined
	done       bool

	// window evaluates conditions for the index rows up to windowEnd, which is nil in the last window.
	window     clickhouse.SQL
	windowEnd  *blockstore.Position
	windowSize uint64
}

// nextWindow limits the conditions on spans to those written with the next index rows.
func (c *candidates) nextWindow(ctx context.Context) error {
	var rows uint64
	var first, last time.Time
	var reverseStart int64
	var digest string
	err := c.store.queryRow(ctx, clickhouse.Bind(
		"SELECT count(), min(FirstStoredAt), max(StoredAt), max(ReverseStart), argMax(Digest, (ReverseStart, Digest)) FROM "+
			"(SELECT FirstStoredAt, StoredAt, ReverseStart, Digest FROM "+indexTable+" WHERE ? ORDER BY ReverseStart, Digest LIMIT ?)",
		clickhouse.And(c.index, after(c.at)), c.windowSize), &rows, &first, &last, &reverseStart, &digest)
	if err != nil {
		return err
	}
	var all []clickhouse.SQL
	if c.windowEnd = nil; rows == c.windowSize {
		c.windowEnd = &blockstore.Position{Start: ^reverseStart}
		copy(c.windowEnd.ID[:], digest)
		all = append(all, clickhouse.Bind("ReverseStart <= ? AND NOT (?)", reverseStart, after(c.windowEnd)))
	}
	if rows > maxDirectCandidates {
		for _, condition := range c.conditions {
			all = append(all, clickhouse.Bind("TraceId GLOBAL IN (SELECT TraceId FROM "+spansTable+" WHERE Tenant = ? AND ? AND (?))", c.tenant, storedBetween(first, last), condition))
		}
	}
	c.window, c.windowSize = clickhouse.And(all...), c.windowSize*windowGrowth
	return nil
}

// next returns up to limit candidates. Even if it returns none, more follow unless c.done is set.
func (c *candidates) next(ctx context.Context, limit int) (found []model.Match, err error) {
	where := []clickhouse.SQL{c.index, after(c.at)}
	if len(c.conditions) > 0 {
		if c.window.Text == "" {
			if err := c.nextWindow(ctx); err != nil {
				return nil, err
			}
		}
		where = append(where, c.window)
	}
	var text string
	var reverseStart int64
	statement := clickhouse.Bind("SELECT TraceId, ReverseStart FROM "+indexTable+" WHERE ? ORDER BY ReverseStart, Digest LIMIT ?", clickhouse.And(where...), limit)
	err = c.store.query(ctx, statement, []any{&text, &reverseStart}, func() error {
		t, err := id.ParseTrace(text)
		found = append(found, model.TraceKey{Tenant: c.tenant, ID: t}.Match(^reverseStart))
		return err
	})
	switch {
	case len(found) == limit:
		c.at = new(found[limit-1].Position)
	case c.windowEnd != nil:
		c.at, c.window = c.windowEnd, clickhouse.SQL{}
	default:
		c.done = true
	}
	return found, err
}

// scan visits the traces that match q in search order, until visit returns false. If it stops because
// it has read maxScan candidates, it returns the position to resume from.
func (s *Store) scan(ctx context.Context, q *tracestore.Query, d detail, batch, maxScan int, visit func(*trace) (bool, error)) (*blockstore.Position, error) {
	at, err := tracestore.ParseCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	c := candidates{
		store: s, tenant: q.Tenant, index: clickhouse.And(s.indexScope(q), hasTerms(q), indexCondition(q)), conditions: spanConditions(q),
		at: at, windowSize: firstWindow,
	}
	if q.ReadsSpans() {
		d = withSpans
	}
	for scanned, more := 0, true; more && !c.done; batch = min(4*batch, maxCandidates) {
		if scanned >= maxScan {
			return c.at, nil
		}
		found, err := c.next(ctx, batch)
		if err != nil {
			return nil, err
		}
		scanned += len(found)
		if more, err = s.confirm(ctx, q, found, d, visit); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// confirm visits the candidates that match q at their current position, and returns false if visit did.
func (s *Store) confirm(ctx context.Context, q *tracestore.Query, found []model.Match, d detail, visit func(*trace) (bool, error)) (more bool, err error) {
	found = slices.Compact(found)
	keys := make([]model.TraceKey, len(found))
	for i, at := range found {
		keys[i] = model.TraceKey{Tenant: q.Tenant, ID: at.Trace}
	}
	stored, err := s.findRetained(ctx, keys, nil)
	if err != nil {
		return false, err
	}
	byID := make(map[id.Trace]*trace, len(stored))
	for _, t := range stored {
		byID[t.key.ID] = t
	}
	var traces []*trace // one per candidate, because a trace can be found at several starts
	for _, at := range found {
		if t := byID[at.Trace]; t != nil {
			traces = append(traces, &trace{key: t.key, parts: slices.Clone(t.parts), foundAt: at.Position})
		}
	}
	more = true
	err = s.each(ctx, traces, d, func(t *trace) (bool, error) {
		if t.indexStart() != t.foundAt.Start {
			return true, nil
		}
		match, err := t.matches(q)
		if match {
			more, err = visit(t)
		}
		return more, err
	})
	return more, err
}

// matches evaluates q. A trace whose spans were not read has one part, for which its index row is exact.
func (t *trace) matches(q *tracestore.Query) (bool, error) {
	if t.spans == nil {
		return true, nil
	}
	view, err := t.parse()
	if err != nil {
		return false, err
	}
	m := q.Matcher(tracestore.FilterTrace(t.summary.Proto))
	for i := range int32(len(view.Entries)) {
		m.AddEntry(view.Request(i), &view.Entries[i], view.ServiceID(i))
	}
	return m.Matches() && q.MatchesTimes(t.indexStart(), t.summary.Proto.GetDuration().AsDuration()), nil
}

// Search implements tracestore.Store. SQL selects candidates, which are confirmed from their parts.
func (s *Store) Search(ctx context.Context, q tracestore.Query) (page tracestore.Page, err error) {
	err = s.call(ctx, callTimeout, "search traces", func(ctx context.Context) error {
		var matches []*model.TraceSummary
		// One match beyond the limit shows that there is another page.
		resume, err := s.scan(ctx, &q, summaryOnly, min(q.Limit+1, maxCandidates), maxSearchScan, func(t *trace) (bool, error) {
			t.summary.FoundAt = t.foundAt
			matches = append(matches, t.summary)
			return len(matches) <= q.Limit, nil
		})
		if page.Traces = matches[:min(len(matches), q.Limit)]; len(matches) > q.Limit && q.Limit > 0 {
			resume = new(matches[q.Limit-1].Position())
		}
		if resume != nil {
			page.Cursor = tracestore.FormatCursor(*resume)
		}
		return err
	})
	return page, err
}
