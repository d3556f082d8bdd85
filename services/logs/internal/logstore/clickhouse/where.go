package clickhouse

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/logs/internal/fold"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

var filterColumns = clickhouse.FilterColumns{
	Attributes: map[filter.Scope]clickhouse.AttributeColumn{
		filter.ScopeLog:             {Name: "LogAttributes"},
		filter.ScopeResource:        {Name: "ResourceAttributes"},
		filter.ScopeInstrumentation: {Name: "ScopeAttributes"},
	},
	Unscoped: []filter.Scope{filter.ScopeLog, filter.ScopeResource, filter.ScopeInstrumentation},
	Intrinsics: map[filter.Intrinsic]clickhouse.Operand{
		filter.TraceID:        clickhouse.Value(clickhouse.HexID("TraceId")),
		filter.SpanID:         clickhouse.Value(clickhouse.HexID("SpanId")),
		filter.ScopeName:      clickhouse.Value("ScopeName"),
		filter.ScopeVersion:   clickhouse.Value("ScopeVersion"),
		filter.SeverityText:   clickhouse.Value("SeverityText"),
		filter.SeverityNumber: clickhouse.Value("SeverityRank"),
		filter.LogEventName:   clickhouse.Value("EventName"),
		filter.LogService:     clickhouse.Value("ServiceName"),
		filter.Body:           clickhouse.Value("if(FilterBody = '', " + bodyExpression + ", FilterBody)"),
	},
}

func and(c clickhouse.SQL, text string, args ...any) clickhouse.SQL {
	return clickhouse.And(c, clickhouse.Bind(text, args...))
}

// timeValue converts bound Unix nanoseconds. The driver would truncate a time.Time to seconds.
const timeValue = "fromUnixTimestamp64Nano(toInt64(?))"

// clampTime limits t to the range in which the functions of the sorting key do not overflow.
func clampTime(t time.Time) int64 {
	const year2100 = 4102444800e9
	return min(max(blockstore.UnixNano(t), 0), year2100)
}

// visible selects the records of the tenant that have not expired.
func (s *Store) visible() clickhouse.SQL {
	return clickhouse.Bind("Tenant = ? AND ReceiveTime >= "+timeValue, s.tenant, s.cutoff.Load())
}

// where returns a condition that selects the matches of q, ignoring its cursor. It is exact apart
// from the template.
func (s *Store) where(ctx context.Context, q *logstore.Query) (clickhouse.SQL, error) {
	if err := s.checkOpen(); err != nil {
		return clickhouse.SQL{}, err
	}

	c := s.visible()
	if !q.From.IsZero() {
		c = and(c, "Timestamp >= "+timeValue, clampTime(q.From))
	}
	if !q.Until.IsZero() {
		c = and(c, "Timestamp < "+timeValue, clampTime(q.Until))
	}
	if q.Service != "" {
		service := entity.ParseService(q.Service)
		c = and(c, "ServiceName = ? OR ServiceName = ? AND ServiceId IN (?, ?)", q.Service, service.Name, q.Service, service.ID())
	}
	if !q.Trace.IsZero() {
		c = and(c, "TraceId = "+idValue, q.Trace.String())
	}
	if !q.Span.IsZero() {
		c = and(c, "SpanId = toFixedString(unhex(?), 8)", q.Span.String())
	}
	if q.MinSeverity > 0 {
		c = and(c, "SeverityRank >= ?", q.MinSeverity)
	}

	for _, a := range q.Attributes {
		c = clickhouse.And(c, filterColumns.HasText(a.Key, a.Value))
	}

	for _, a := range q.Without {
		c = clickhouse.And(c, clickhouse.Not(filterColumns.HasText(a.Key, a.Value)))
	}
	return s.withTemplate(ctx, clickhouse.And(c, filterColumns.Match(q.Filter), bodyContains(q.Contains)), q)
}

// bodyContains selects the records whose body has a lower-case substring, in any case.
func bodyContains(text string) clickhouse.SQL {
	if text == "" {
		return clickhouse.And()
	}
	if fold.IsASCII(text) {
		return clickhouse.Bind("lower("+bodyExpression+") LIKE ?", "%"+strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`).Replace(text)+"%")
	}
	// lowerUTF8 differs from fold.Lower for some letters, so the pattern lists the cases of each.
	var pattern []byte
	for _, r := range text {
		pattern = fmt.Appendf(pattern, `[\x{%x}`, r)
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			if fold.LowerRune(other) == r {
				pattern = fmt.Appendf(pattern, `\x{%x}`, other)
			}
		}

		pattern = append(pattern, ']')
	}
	return clickhouse.Bind("match("+bodyExpression+", ?)", string(pattern))
}

// withTemplate limits c to the stored IDs that can resolve to the templates of q.
func (s *Store) withTemplate(ctx context.Context, c clickhouse.SQL, q *logstore.Query) (clickhouse.SQL, error) {
	const maxIDs = 5000 // keeps the query within the server's size limit
	if len(q.Templates) == 0 {
		return c, nil
	}

	var ids []string
	for _, template := range q.Templates {
		ids = append(ids, template.String())
	}

	if q.Merged {
		var service, stored string
		err := s.provider.query(ctx, "SELECT DISTINCT ServiceId, TemplateId FROM "+recordsTable+" WHERE "+c.Text, c.Args, []any{&service, &stored}, func() error {
			template, err := resolve(q, service, stored)
			if matchesTemplate(q, template) && len(ids) <= maxIDs {
				ids = append(ids, stored)
			}
			return err
		})
		if err != nil || len(ids) > maxIDs {
			return c, err
		}
	}
	return and(c, "TemplateId IN (?)", ids), nil
}

// resolve returns the current template of a record. It does not depend on the record number, because
// NextNumber is always 0.
func resolve(q *logstore.Query, service, stored string) (template drain.ID, err error) {
	if err := template.UnmarshalText([]byte(stored)); err != nil {
		return template, fmt.Errorf("template ID of stored log record: %w", err)
	}
	if q.Resolve != nil {
		template = q.Resolve(service, template, 0)
	}
	return template, nil
}

func matchesTemplate(q *logstore.Query, template drain.ID) bool {
	return len(q.Templates) == 0 || slices.Contains(q.Templates, template)
}

// after limits c to the records that follow a cursor.
func after(c clickhouse.SQL, cursor string) (clickhouse.SQL, error) {
	if cursor == "" {
		return c, nil
	}
	if len(cursor) != logstore.CursorSize {
		return c, fmt.Errorf("search logs: cursor must be %d bytes, got %d", logstore.CursorSize, len(cursor))
	}

	at := clampTime(time.Unix(0, int64(^binary.BigEndian.Uint64([]byte(cursor)))))
	c = and(c, "Timestamp <= "+timeValue, at)
	return and(c, "Timestamp < "+timeValue+" OR RecordId > "+idValue, at, logstore.RecordID([]byte(cursor[8:])).String()), nil
}

// idValue converts a bound record or trace ID in hex.
const idValue = "toFixedString(unhex(?), 16)"
