package clickhouse

import (
	"context"
	"fmt"
	"strings"

	ch "github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// durationBucket numbers the histogram bucket of nanos as groupby.Group.AddBucket expects.
const durationBucket = "toInt64(if(nanos = 0, 0, ceil(log2(nanos / 1e9) * 32) + 959))"

// Aggregate implements tracestore.Store. ClickHouse returns one row per group and duration bucket.
func (s *Store) Aggregate(ctx context.Context, q tracestore.Query, by tracestore.Grouping) (*groupby.Table, error) {
	key := func(column, unused string, fields ...tracestore.Field) string {
		for _, field := range fields {
			if by.KeyIndex(field) >= 0 {
				return column
			}
		}
		return unused
	}
	keys := strings.Join([]string{
		key("service", "''", tracestore.ByService, tracestore.ByServiceID) + " AS k1",
		key("operation", "''", tracestore.ByOperation) + " AS k2",
		key("kind", "0", tracestore.ByKind) + " AS k3",
		key("status", "0", tracestore.ByStatus) + " AS k4",
		key(fmt.Sprintf("toInt64(at - at %% %d)", by.Step), "toInt64(0)", tracestore.ByTime) + " AS k5",
	}, ", ")
	query := ch.Bind("SELECT "+keys+", attributes, "+durationBucket+" AS bucket, count(), sum(weight), sumIf(weight, status = 2), max(nanos) "+
		"FROM (?) GROUP BY k1, k2, k3, k4, k5, attributes, bucket", s.newSelection(&q).samples(&by))

	var service, operation []byte
	var attributes []string
	var o model.SpanOutline
	var bucket int64
	var sums groupby.Group
	dest := []any{&service, &operation, &o.Kind, &o.Status, &o.Start, &attributes, &bucket, &sums.Kept, &sums.Count, &sums.Failed, &sums.Max}
	values := make([][]byte, len(by.Keys))

	table := groupby.New(tracestore.MaxAggregateGroups)
	return table, s.call(ctx, callTimeout, "aggregate traces", func(ctx context.Context) error {
		return s.db.Each(ctx, query, dest, func() error {
			for i, text := range attributes {
				values[i] = []byte(text)
			}

			// The buckets of the rows are parts of the buckets of ByDuration, so any duration of a row selects its group.
			o.Duration = sums.Max

			g := sums
			if !g.AddBucket(int(bucket), g.Count) {
				return fmt.Errorf("invalid duration bucket %d", bucket)
			}
			table.MergeRow(groupby.Row{Key: string(by.AppendKey(nil, service, operation, &o, values)), Group: &g})
			return nil
		})
	})
}

// samples returns a query with one row per trace or span. Its columns are service, operation, kind,
// status, at, nanos, attributes and weight.
func (s *selection) samples(by *tracestore.Grouping) ch.SQL {
	attributes := s.attributes(by)
	// The spans of an interrupted write have no summary. They are stored again when they are replayed.
	spans := ch.Bind(spansTable+" FINAL WHERE ? AND (TraceId, WriteId) GLOBAL IN (?)", s.currentSpans(), s.writes("TraceId, w.WriteId", ch.And()))
	const ofTrace = "root.2 AS service, root.3 AS operation, 0 AS kind, if(errors > 0, 2, 0) AS status, start AS at, toUInt64(duration) AS nanos, weight"
	switch {
	case !by.Traces:
		rows := ch.Bind("SELECT TraceId, ServiceId AS service, SpanName AS operation, "+spanKind+" AS kind, "+spanStatus+" AS status, "+
			"toInt64(if(StartTime = 0, EndTime, StartTime)) AS time, "+spanDuration+" AS nanos, ? AS attributes FROM ? AND (?)", attributes, spans, s.inOperation())
		return ch.Bind("SELECT service, operation, kind, status, if(time = 0, start, time) AS at, nanos, attributes, weight "+
			"FROM (?) AS spans GLOBAL INNER JOIN (?) AS traces USING (TraceId)", rows, s.matches())
	case by.HasAttributes():
		rows := ch.Bind("SELECT TraceId, ? AS attributes FROM ? GROUP BY TraceId", attributes, spans)
		return ch.Bind("SELECT "+ofTrace+", attributes FROM (?) AS spans GLOBAL INNER JOIN (?) AS traces USING (TraceId)", rows, s.matches())
	}
	return ch.Bind("SELECT "+ofTrace+", ? AS attributes FROM (?)", attributes, s.matches())
}

// attributes returns an array with the value for each key, which is empty unless the key is an attribute.
// For a trace, it aggregates the first value among the roots or, failing that, the other spans.
func (s *selection) attributes(by *tracestore.Grouping) ch.SQL {
	scopes := map[tracestore.Field]filter.Scope{
		tracestore.ByResource: filter.ScopeResource, tracestore.BySpan: filter.ScopeSpan, tracestore.ByEvent: filter.ScopeEvent,
	}
	all := ch.Bind("emptyArrayString()")
	if !by.HasAttributes() {
		return all
	}

	for _, k := range by.Keys {
		value := ch.Bind("''")
		if scope, ok := scopes[k.Field]; ok {
			value = s.filterColumns().Attributes[scope].Text(k.Attribute)
			if by.EmptyValue != "" {
				value = ch.Bind("if(? = '', ?, ?)", value, by.EmptyValue, value)
			}
		}
		if by.Traces {
			value = ch.Bind("argMin(?, (notEmpty(ParentSpanId), Precedence, WriteId, Ordinal))", value)
		}

		all = ch.Bind("arrayPushBack(?, ifNull(?, ''))", all, value)
	}
	return all
}
