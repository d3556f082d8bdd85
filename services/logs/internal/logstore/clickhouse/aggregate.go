package clickhouse

import (
	"context"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Aggregate implements logstore.Store.
func (s *Store) Aggregate(ctx context.Context, q logstore.Query, by logstore.Grouping) (*groupby.Table, error) {
	where, err := s.where(ctx, &q)
	if err != nil {
		return nil, err
	}

	var r row
	var count uint64
	var keys []string
	var args, dest []any
	add := func(c clickhouse.SQL, to *string) {
		keys = append(keys, fmt.Sprintf("%s AS k%d", c.Text, len(keys)))
		args = append(args, c.Args...)
		dest = append(dest, to)
	}
	values := make([]string, len(by.Keys))

	for i, k := range by.Keys {
		add(groupValue(k, &by), &values[i])
	}

	byTemplate := len(q.Templates) > 0 || by.KeyIndex(logstore.ByTemplate) >= 0
	if byTemplate {
		add(clickhouse.SQL{Text: "ServiceId"}, &r.service)
		add(clickhouse.SQL{Text: "TemplateId"}, &r.stored)
	}

	sql := fmt.Sprintf("SELECT %s FROM %s FINAL WHERE %s GROUP BY ALL ORDER BY n DESC", strings.Join(append(keys, "count() AS n"), ", "), recordsTable, where.Text)
	table := groupby.New(logstore.MaxGroups)
	err = s.provider.query(ctx, sql, append(args, where.Args...), append(dest, &count), func() (err error) {
		var template drain.ID
		if byTemplate {
			if template, err = resolve(&q, r.service, r.stored); err != nil || !matchesTemplate(&q, template) {
				return err
			}
		}
		if count > 0 {
			table.MergeRow(groupby.Row{Key: groupKey(&by, values, template), Group: &groupby.Group{Kept: count, Count: float64(count)}})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("aggregate logs: %w", err)
	}
	return table, nil
}

// groupValue returns the expression for one value in the format that Grouping.Values decodes.
func groupValue(k logstore.GroupKey, by *logstore.Grouping) clickhouse.SQL {
	attribute := func(scope filter.Scope) clickhouse.SQL {
		text := filterColumns.Attributes[scope].Text(k.Attribute)
		if by.EmptyValue != "" {
			text = clickhouse.Bind("if(? = '', ?, ?)", text, by.EmptyValue, text)
		}

		return clickhouse.Bind("substring(ifNull(?, ''), 1, ?)", text, logstore.MaxGroupValue)
	}
	switch k.Field {
	case logstore.BySeverity:
		return clickhouse.SQL{Text: "char(intDiv(SeverityRank + 3, 4))"}
	case logstore.ByTime:
		start := clickhouse.Bind("intDiv(toUnixTimestamp64Nano(Timestamp), ?) * ?", int64(by.Step), int64(by.Step))
		return clickhouse.Bind("unhex(leftPad(hex(?), 16, '0'))", start)
	case logstore.ByEvent:
		return clickhouse.Bind("substring(EventName, 1, ?)", logstore.MaxGroupValue)
	case logstore.ByResource:
		return attribute(filter.ScopeResource)
	case logstore.ByScope:
		return attribute(filter.ScopeInstrumentation)
	case logstore.ByRecord:
		return attribute(filter.ScopeLog)
	}
	return clickhouse.SQL{Text: [...]string{
		logstore.ByTenant: "Tenant", logstore.ByService: "ServiceName", logstore.ByServiceID: "ServiceId",
		logstore.ByInstance: "Instance", logstore.ByHost: "Host", logstore.ByTemplate: "TemplateId",
	}[k.Field]}
}

func groupKey(by *logstore.Grouping, values []string, template drain.ID) string {
	var key []byte
	for i, k := range by.Keys {
		if k.Field == logstore.ByTemplate {
			key = codec.AppendBytes(key, template[:])
		} else {
			key = codec.AppendBytes(key, values[i])
		}
	}
	return string(key)
}
