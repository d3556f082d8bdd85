package clickhouse

import (
	"context"
	"encoding/hex"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	ch "github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// A search evaluates its conditions for the newest firstWindow traces, and then for windowGrowth
	// times as many at each step. One call ends after a window of lastWindow traces.
	firstWindow, windowGrowth, lastWindow = 10_000, 16, 2_560_000
	// startMargin is the largest difference between the starts of two writes of a trace for which a
	// query of a time range combines them, if neither writer had read the other's.
	startMargin = int64(5 * time.Minute)
)

// selection builds the SQL for the traces that match a query and start in [from, to].
type selection struct {
	*tracestore.Query
	from, to      int64
	expiredBefore int64
}

func (s *Store) newSelection(q *tracestore.Query) *selection {
	sel := &selection{Query: q, from: math.MinInt64, to: math.MaxInt64, expiredBefore: s.expiredBefore.Load()}
	if !q.From.IsZero() {
		sel.from = blockstore.UnixNano(q.From)
	}
	if !q.Until.IsZero() {
		sel.to = blockstore.UnixNano(q.Until.Add(-1))
	}
	return sel
}

// inRange selects the rows of tracesTable that determine the traces in the time range.
func (s *selection) inRange() ch.SQL {
	from := max(s.from, math.MinInt64+startMargin) - startMargin
	to := min(s.to, math.MaxInt64-startMargin) + startMargin
	return ch.Bind("Tenant = ? AND StoredAt >= ? AND MaxStart >= ? AND MinStart <= ?", s.Tenant, s.expiredBefore, from, to)
}

// traces returns a query with one row per trace in the time range that satisfies a condition on TraceId.
// The latest summary applies if it covers all spans. Otherwise the summaries are combined.
func (s *selection) traces(condition ch.SQL) ch.SQL {
	return ch.Bind(`SELECT TraceId, toUInt32(max(Version)) >= sum(NewSpans) AS covered,
		if(covered, argMax(Start, Version), min(Start)) AS start,
		if(covered, argMax(Duration, Version), toInt64(max(Start + Duration) - start)) AS duration,
		if(covered, argMax(ErrorCount, Version), max(ErrorCount)) AS errors,
		if(covered, argMax((RootService, RootServiceId, RootOperation), Version), argMin((RootService, RootServiceId, RootOperation), (Start, -Duration))) AS root,
		argMax(Weight, Version) AS weight
		FROM `+tracesTable+` FINAL WHERE ? AND ? GROUP BY TraceId HAVING start BETWEEN ? AND ?`, s.inRange(), condition, s.from, s.to)
}

// writes returns a query for columns of the writes with spans, among the rows that satisfy a condition.
func (s *selection) writes(columns string, condition ch.SQL) ch.SQL {
	return ch.Bind("SELECT "+columns+" FROM "+tracesTable+" ARRAY JOIN Writes AS w WHERE ? AND ?", s.inRange(), condition)
}

// currentSpans selects the rows of spansTable that were written with the traces in the time range, except
// superseded copies. The order of copies is that of model.Deduplicate.
func (s *selection) currentSpans() ch.SQL {
	rewritten := ch.Bind("TraceId GLOBAL IN (SELECT TraceId FROM "+tracesTable+" WHERE ? GROUP BY TraceId HAVING sum(length(Writes)) > 1)", s.inRange())
	superseded := ch.Bind("SELECT TraceId, WriteId, Ordinal FROM "+spansTable+" FINAL WHERE Tenant = ? AND (StoredAt, TraceId, WriteId) GLOBAL IN (?) "+
		"ORDER BY EndTime DESC, toUInt64(StartTime - 1), Precedence, WriteId LIMIT 1, ? BY TraceId, SpanId, Kind, ServiceId, InstanceHash",
		s.Tenant, s.writes("w.StoredAt, TraceId, w.WriteId", rewritten), math.MaxInt32)
	return ch.Bind("Tenant = ? AND StoredAt GLOBAL IN (?) AND (TraceId, WriteId, Ordinal) GLOBAL NOT IN (?)", s.Tenant, s.writes("w.StoredAt", ch.And()), superseded)
}

// hasSpan selects the traces with a span that satisfies a condition.
func (s *selection) hasSpan(condition ch.SQL) ch.SQL {
	return ch.Bind("TraceId GLOBAL IN (SELECT TraceId FROM "+spansTable+" WHERE ?)", ch.And(s.currentSpans(), condition))
}

// inService selects the spans of the queried service, as entity.MatchService does.
func (s *selection) inService() ch.SQL {
	if s.Service == "" {
		return ch.And()
	}

	service := entity.ParseService(s.Service)
	return ch.Bind("ServiceName = ? OR ServiceName = ? AND ServiceId IN (?, ?)", s.Service, service.Name, s.Service, service.ID())
}

// inOperation selects the spans of the queried service and operation.
func (s *selection) inOperation() ch.SQL {
	if s.Operation == "" {
		return s.inService()
	}
	return ch.And(s.inService(), ch.Bind("SpanName = ?", s.Operation))
}

// matches returns a query like that of traces, for the matches.
func (s *selection) matches() ch.SQL {
	var all []ch.SQL
	if s.Service != "" || s.Operation != "" {
		all = append(all, s.hasSpan(s.inOperation()))
	}

	switch failed := s.hasSpan(ch.And(s.inService(), ch.Bind("StatusCode = 2"))); s.Status {
	case assemblyv1.StatusFilter_STATUS_FILTER_ERROR:
		all = append(all, failed)
	case assemblyv1.StatusFilter_STATUS_FILTER_OK:
		all = append(all, ch.Not(failed))
	}

	columns := s.filterColumns()
	for _, a := range s.Attributes {
		all = append(all, s.hasSpan(columns.HasText(a.Key, a.Value)))
	}

	for _, e := range s.Filters {
		all = append(all, s.hasSpan(columns.Match(e)))
	}
	if len(s.Excluded) > 0 {
		all = append(all, ch.Not(s.hasSpan(columns.Match(filter.AnyOf(s.Excluded...)))))
	}
	return ch.Bind("? AND duration >= ? AND (? OR duration <= ?)", s.traces(ch.And(all...)), int64(s.MinDuration), s.MaxDuration <= 0, int64(s.MaxDuration))
}

func (s *selection) filterColumns() *ch.FilterColumns {
	ofTrace := func(expression string) ch.Operand {
		return func(test func(ch.SQL) ch.SQL) ch.SQL {
			return ch.Bind("TraceId GLOBAL IN (SELECT TraceId FROM (?) WHERE ?)", s.traces(ch.And()), test(ch.Bind(expression)))
		}
	}
	return &ch.FilterColumns{
		Attributes: map[filter.Scope]ch.AttributeColumn{
			filter.ScopeSpan:            {Name: "SpanAttributes"},
			filter.ScopeResource:        {Name: "ResourceAttributes"},
			filter.ScopeInstrumentation: {Name: "ScopeAttributes"},
			filter.ScopeEvent:           {Name: "Events.Attributes", Repeated: true},
			filter.ScopeLink:            {Name: "Links.Attributes", Repeated: true},
		},
		Unscoped: []filter.Scope{filter.ScopeSpan, filter.ScopeResource, filter.ScopeEvent},
		Intrinsics: map[filter.Intrinsic]ch.Operand{
			filter.TraceID:             ch.Value(ch.HexID("TraceId")),
			filter.SpanID:              ch.Value(ch.HexID("SpanId")),
			filter.ParentID:            ch.Value(ch.HexID("ParentSpanId")),
			filter.ScopeName:           ch.Value("ScopeName"),
			filter.ScopeVersion:        ch.Value("ScopeVersion"),
			filter.Name:                ch.Value("SpanName"),
			filter.Status:              ch.Value(spanStatus),
			filter.StatusMessage:       ch.Value("StatusMessage"),
			filter.Kind:                ch.Value(spanKind),
			filter.SpanDuration:        ch.Value("least(" + spanDuration + ", 9223372036854775807)"),
			filter.TraceState:          ch.Value("TraceState"),
			filter.Service:             ch.Value("ServiceName"),
			filter.EventName:           ch.AnyOf("Events.Name", "element"),
			filter.EventTimeSinceStart: ch.AnyOf("Events.Time", "toInt64(element - StartTime)"),
			filter.LinkTraceID:         ch.AnyOf("Links.TraceId", ch.HexID("element")),
			filter.LinkSpanID:          ch.AnyOf("Links.SpanId", ch.HexID("element")),
			filter.TraceDuration:       ofTrace("duration"),
			filter.RootService:         ofTrace("root.1"),
			filter.RootName:            ofTrace("root.3"),
		},
	}
}

// scan returns up to limit matches after a position, which may be nil, in search order. If it finds
// fewer before the end of the time range, it also returns the position to resume from.
func (s *Store) scan(ctx context.Context, q *tracestore.Query, at *blockstore.Position, limit int) (found []model.Match, resume *blockstore.Position, err error) {
	window := s.newSelection(q)
	from, after := window.from, ch.And()
	if at != nil {
		window.to = min(window.to, at.Start)
		// The digest is that of model.TraceKey.
		after = ch.Bind("start < ? OR digest > unhex(?)", at.Start, hex.EncodeToString(at.ID[:]))
	}

	for size := uint64(firstWindow); size <= lastWindow; size *= windowGrowth {
		window.from = from // unless there are more traces than fit in the window
		err := s.db.Each(ctx, ch.Bind("SELECT Start FROM "+tracesTable+" WHERE Tenant = ? AND Start BETWEEN ? AND ? ORDER BY Start DESC LIMIT 1 OFFSET ?",
			q.Tenant, from, window.to, size-1), []any{&window.from}, nil)
		if err != nil {
			return nil, nil, err
		}
		var traceID string
		var start int64
		query := ch.Bind("WITH substring(SHA256(concat(TraceId, ?)), 1, 16) AS digest SELECT TraceId, start FROM (?) WHERE ? ORDER BY start DESC, digest LIMIT ?",
			q.Tenant, window.matches(), after, limit-len(found))
		err = s.db.Each(ctx, query, []any{&traceID, &start}, func() error {
			found = append(found, model.TraceKey{Tenant: q.Tenant, ID: id.Trace([]byte(traceID))}.Match(start))
			return nil
		})
		if err != nil || len(found) == limit || window.from == from {
			return found, nil, err
		}

		window.to = window.from - 1
	}
	return found, &blockstore.Position{Start: window.to}, nil
}

// Search implements tracestore.Store.
func (s *Store) Search(ctx context.Context, q tracestore.Query) (page tracestore.Page, err error) {
	at, err := tracestore.ParseCursor(q.Cursor)
	if err != nil {
		return page, err
	}

	err = s.call(ctx, callTimeout, "search traces", func(ctx context.Context) error {
		found, resume, err := s.scan(ctx, &q, at, q.Limit+1) // one more shows that there is another page
		if err != nil || q.Limit == 0 {
			return err
		}
		if len(found) > q.Limit {
			found = found[:q.Limit]
			resume = &found[q.Limit-1].Position
		}
		if resume != nil {
			page.Cursor = tracestore.FormatCursor(*resume)
		}

		keys := make([]model.TraceKey, len(found))
		for i, m := range found {
			keys[i] = model.TraceKey{Tenant: q.Tenant, ID: m.Trace}
		}

		summaries, err := s.summaries(ctx, keys, nil)
		for i, key := range keys {
			if summary := summaries[key]; summary != nil {
				summary.FoundAt = found[i].Position
				page.Traces = append(page.Traces, summary)
				delete(summaries, key) // it may have been found in two windows
			}
		}
		return err
	})
	return page, err
}
