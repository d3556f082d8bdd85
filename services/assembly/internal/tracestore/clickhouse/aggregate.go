package clickhouse

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// durationBucket numbers the histogram bucket of nanos as groupby.Group.AddBucket expects.
const durationBucket = "toInt64(if(nanos = 0, 0, ceil(log2(nanos / 1e9) * 32) + 959))"

// Aggregate implements tracestore.Store. ClickHouse computes the groups, unless they depend on the
// types of attributes or on the order of spans. Then it selects candidates, which are counted here.
func (s *Store) Aggregate(ctx context.Context, q tracestore.Query, by tracestore.Grouping) (*groupby.Table, error) {
	q.Cursor = ""
	table := groupby.New(tracestore.MaxAggregateGroups)
	err := s.call(ctx, callTimeout, "aggregate traces", func(ctx context.Context) error {
		if q.ReadsSpans() || by.Traces && by.HasAttributes() {
			_, err := s.scan(ctx, &q, withSpans, maxCandidates, math.MaxInt, func(t *trace) (bool, error) { return true, t.count(&q, &by, table) })
			return err
		}
		samples, err := s.samples(ctx, &q, &by)
		if err != nil {
			return err
		}
		return s.group(ctx, samples, &by, table)
	})
	if err != nil {
		return nil, err
	}
	return table, nil
}

// samples returns a query with one row per trace or span. Its columns are service, operation, kind,
// status, at, nanos, attributes and Weight.
func (s *Store) samples(ctx context.Context, q *tracestore.Query, by *tracestore.Grouping) (clickhouse.SQL, error) {
	traces := clickhouse.Bind(indexTable+" FINAL WHERE ?", clickhouse.And(s.indexScope(q), indexCondition(q)))
	if by.Traces {
		return clickhouse.Bind("SELECT RootServiceId AS service, RootOperation AS operation, 'Unspecified' AS kind, if(has(Failures, true), 'Error', 'Unset') AS status, "+
			"bitNot(ReverseStart) AS at, toUInt64(TraceDuration) AS nanos, emptyArrayString() AS attributes, Weight FROM ?", traces), nil
	}
	var first, last time.Time
	if err := s.queryRow(ctx, clickhouse.Bind("SELECT min(FirstStoredAt), max(StoredAt) FROM "+indexTable+" WHERE ?", s.indexScope(q)), &first, &last); err != nil {
		return clickhouse.SQL{}, err
	}
	attributes := clickhouse.Bind("emptyArrayString()")
	if by.HasAttributes() {
		for _, k := range by.Keys {
			attributes = clickhouse.Bind("arrayPushBack(?, ?)", attributes, attributeValue(k))
		}
	}
	// The most complete copy of each span is chosen as by model.Deduplicate. Copies can differ in name.
	unique := clickhouse.Bind("SELECT TraceId, ServiceId AS service, SpanKind AS kind, argMax((SpanName, StatusCode, toUnixTimestamp64Nano(Timestamp), Duration, ?), "+
		"(EndTime, Duration, -toUnixTimestamp64Nano(Timestamp), -toUnixTimestamp64Nano(StoredAt))) AS span FROM "+spansTable+
		" WHERE Tenant = ? AND ? AND (?) GROUP BY TraceId, SpanId, SpanKind, ServiceId, InstanceHash",
		attributes, q.Tenant, storedBetween(first, last), matchService(q.Service, "ServiceId", "ServiceName"))
	operation := clickhouse.And()
	if q.Operation != "" {
		operation = clickhouse.Bind("span.1 = ?", q.Operation)
	}
	return clickhouse.Bind("SELECT service, span.1 AS operation, kind, span.2 AS status, span.3 AS at, span.4 AS nanos, span.5 AS attributes, Weight "+
		"FROM (?) AS spans GLOBAL INNER JOIN (SELECT TraceId, Weight FROM ?) AS traces USING (TraceId) WHERE ?", unique, traces, operation), nil
}

// attributeValue returns the value of a span for a key, which is empty unless the key is an attribute.
func attributeValue(k tracestore.GroupKey) clickhouse.SQL {
	switch k.Field {
	case tracestore.ByResource:
		return clickhouse.Bind("ResourceAttributes[?]", k.Attribute)
	case tracestore.BySpan:
		return clickhouse.Bind("SpanAttributes[?]", k.Attribute)
	case tracestore.ByEvent:
		return clickhouse.Bind("arrayFirst(event -> mapContains(event, ?), Events.Attributes)[?]", k.Attribute, k.Attribute)
	}
	return clickhouse.Bind("''")
}

// group adds samples to table. ClickHouse returns one row per group and duration bucket.
func (s *Store) group(ctx context.Context, samples clickhouse.SQL, by *tracestore.Grouping, table *groupby.Table) error {
	key := func(column, unused string, fields ...tracestore.Field) string {
		if slices.ContainsFunc(by.Keys, func(k tracestore.GroupKey) bool { return slices.Contains(fields, k.Field) }) {
			return column
		}
		return unused
	}
	keys := strings.Join([]string{
		key("service", "''", tracestore.ByService, tracestore.ByServiceID) + " AS k1", key("operation", "''", tracestore.ByOperation) + " AS k2",
		key("kind", "'Unspecified'", tracestore.ByKind) + " AS k3", key("status", "'Unset'", tracestore.ByStatus) + " AS k4",
		key(fmt.Sprintf("toInt64(at - at %% %d)", by.Step), "toInt64(0)", tracestore.ByTime) + " AS k5",
	}, ", ")
	statement := clickhouse.Bind("SELECT "+keys+", attributes, "+durationBucket+" AS bucket, count(), sum(Weight), sumIf(Weight, status = 'Error'), max(nanos) "+
		"FROM (?) GROUP BY k1, k2, k3, k4, k5, attributes, bucket", samples)
	var service, operation, kind, status string
	var attributes []string
	var o model.SpanOutline
	var bucket int64
	var sums groupby.Group
	values := make([][]byte, len(by.Keys))
	dest := []any{&service, &operation, &kind, &status, &o.Start, &attributes, &bucket, &sums.Kept, &sums.Count, &sums.Failed, &sums.Max}
	return s.query(ctx, statement, dest, func() error {
		o.Kind, o.Status = uint8(max(slices.Index(kindNames, kind), 0)), uint8(max(slices.Index(statusNames, status), 0))
		for i, text := range attributes {
			values[i] = []byte(text)
		}
		g := sums
		if !g.AddBucket(int(bucket), g.Count) {
			return fmt.Errorf("invalid duration bucket %d", bucket)
		}
		table.MergeRow(groupby.Row{Key: string(by.AppendKey(nil, []byte(service), []byte(operation), &o, values)), Group: &g})
		return nil
	})
}

// count adds a matching trace or its spans to table.
func (t *trace) count(q *tracestore.Query, by *tracestore.Grouping, table *groupby.Table) error {
	view, err := t.parse()
	if err != nil {
		return err
	}
	summary, values := t.summary.Proto, make([][]byte, len(by.Keys))
	add := func(service, operation string, o *model.SpanOutline) {
		sample := groupby.Sample{Weight: max(summary.GetAdjustedCount(), 1), Duration: o.Duration, Failed: o.Status == otlp.StatusError}
		table.Add(by.AppendKey(nil, []byte(service), []byte(operation), o, values), &sample)
	}
	read := func(i int32) {
		request, span := view.Span(i)
		by.ReadAttributes(request, span, values)
	}
	if by.Traces {
		for _, root := range []bool{true, false} {
			for i := range view.Entries {
				if view.Entries[i].Parent.IsZero() == root {
					read(int32(i))
				}
			}
		}
		o := model.SpanOutline{Start: t.indexStart(), Duration: uint64(summary.GetDuration().AsDuration())}
		if summary.GetErrorCount() > 0 {
			o.Status = otlp.StatusError
		}
		add(summary.GetRootServiceId(), summary.GetRootOperation(), &o)
		return nil
	}
	for i := range int32(len(view.Entries)) {
		e, service, operation := &view.Entries[i], view.ServiceID(i), view.Operation(i)
		if !entity.MatchService(q.Service, service) || q.Operation != "" && operation != q.Operation {
			continue
		}
		clear(values)
		read(i)
		add(service, operation, &model.SpanOutline{
			Kind: model.ValidEnum(e.Kind, otlp.KindConsumer), Status: model.ValidEnum(e.Status, otlp.StatusError),
			Start: model.EventTime(e.Start, e.End, t.indexStart()), Duration: model.SpanDuration(e.Start, e.End),
		})
	}
	return nil
}
