package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/triflow/triflow/pkg/rpc"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const maxParameterValues = 10

func (srv *server) ListParameters(ctx context.Context, in *logsv1.ListParametersRequest) (*logsv1.ListParametersResponse, error) {
	if in.GetTemplateId() == "" {
		return nil, rpc.InvalidArgument("template_id", "must not be empty")
	}

	found, err := srv.SearchLogs(ctx, &logsv1.SearchLogsRequest{TemplateId: in.GetTemplateId(), PageSize: maxPage})
	if err != nil {
		return nil, err
	}

	out := &logsv1.ListParametersResponse{Records: uint32(len(found.GetLogs()))}
	var counts []map[string]uint32
	for _, r := range found.GetLogs() {
		out.Template = r.GetTemplate()
		for i, value := range r.GetParameters() {
			if i == len(counts) {
				counts = append(counts, map[string]uint32{})
			}
			counts[i][value]++
		}
	}

	for _, c := range counts {
		out.Parameters = append(out.Parameters, topValues(c))
	}
	return out, nil
}

func topValues(counts map[string]uint32) *logsv1.Parameter {
	var values []*logsv1.ParameterValue
	for value, n := range counts {
		values = append(values, &logsv1.ParameterValue{Value: value, Count: n})
	}
	slices.SortFunc(values, compareValues)
	return &logsv1.Parameter{DistinctValues: uint32(len(values)), TopValues: values[:min(len(values), maxParameterValues)]}
}

// compareValues orders values by count, highest first, and then alphabetically.
func compareValues(a, b *logsv1.ParameterValue) int {
	if c := cmp.Compare(b.GetCount(), a.GetCount()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetValue(), b.GetValue())
}
