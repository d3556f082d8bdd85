package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func (v *server) GetLog(_ context.Context, in *logsv1.GetLogRequest) (*logsv1.GetLogResponse, error) {
	r, err := id.ParseTrace(in.GetId())
	if err != nil {
		return nil, rpc.InvalidArgument("id", err.Error())
	}
	log, err := v.s.store.Record(r)
	if err != nil {
		return nil, toStatus(err)
	}
	return &logsv1.GetLogResponse{Log: log}, nil
}

func (v *server) AggregateLogs(ctx context.Context, in *logsv1.AggregateLogsRequest) (*logsv1.AggregateLogsResponse, error) {
	q, by, groups, err := v.parseAggregation(in)
	if err != nil {
		return nil, err
	}
	table, err := v.s.store.Aggregate(ctx, q, by)
	if err != nil {
		return nil, toStatus(err)
	}
	rows, other := table.Top(groups)
	out := &logsv1.AggregateLogsResponse{Other: other.Kept}
	for _, r := range rows {
		out.Groups = append(out.Groups, &logsv1.LogGroup{Values: by.Values(r.Key), Count: r.Kept})
	}
	if at := slices.IndexFunc(by.Keys, func(k GroupKey) bool { return k.Field == ByTime }); at >= 0 {
		slices.SortStableFunc(out.Groups, func(a, b *logsv1.LogGroup) int { return cmp.Compare(a.GetValues()[at], b.GetValues()[at]) })
	}
	return out, nil
}

func (v *server) DeleteLogs(ctx context.Context, in *logsv1.DeleteLogsRequest) (*logsv1.DeleteLogsResponse, error) {
	if in.GetTenant() == "" {
		return nil, rpc.InvalidArgument("tenant", "must not be empty")
	}
	n, err := v.s.store.Delete(ctx, in.GetTenant())
	if err != nil {
		return nil, toStatus(err)
	}
	return &logsv1.DeleteLogsResponse{Records: uint64(n)}, nil
}

// parseAggregation validates and converts a request. The error lists every invalid field.
func (v *server) parseAggregation(in *logsv1.AggregateLogsRequest) (q Query, by Grouping, groups int, err error) {
	q, found := v.parseQuery(in.GetLogs())
	var violations rpc.Violations
	for _, f := range found {
		violations.Add("logs."+f.GetField(), f.GetDescription())
	}
	groups, err = pagination.Size(in.GetMaxGroups(), 100, MaxGroups)
	violations.Check("max_groups", err)
	if n := len(in.GetGroupBy()); n > 4 {
		violations.Add("group_by", fmt.Sprintf("must have at most 4 entries, got %d", n))
	}
	for i, text := range in.GetGroupBy() {
		k, err := ParseGroupKey(text)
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
