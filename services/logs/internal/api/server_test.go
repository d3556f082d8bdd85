package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestSearchAndListValidation(t *testing.T) {
	v := new(server)
	second := &timestamppb.Timestamp{Seconds: 1}
	for field, in := range map[string]*logsv1.SearchLogsRequest{
		"trace_id":            {TraceId: "abc"},
		"span_id":             {SpanId: "0000000000000000"},
		"attribute":           {Attribute: slices.Repeat([]string{"a=b"}, 11)},
		"filter":              {Filter: "duration > 1s"},
		"attribute[1]":        {Attribute: []string{"a!=b=c", "!=b"}},
		"template_id":         {TemplateId: "zzzzzzzzzzzzzzzz"},
		"service":             {Service: strings.Repeat("x", 1025)},
		"contains":            {Contains: strings.Repeat("x", 1025)},
		"min_severity_number": {MinSeverityNumber: 25},
		"start_time":          {StartTime: &timestamppb.Timestamp{Nanos: -1}},
		"end_time":            {StartTime: second, EndTime: second},
		"page_size":           {PageSize: 1001},
		"page_token":          {PageToken: "x"},
	} {
		_, err := v.SearchLogs(t.Context(), in)
		require.Equal(t, field, violation(t, err), err)
	}

	for field, in := range map[string]*logsv1.ListTemplatesRequest{
		"service":             {Service: strings.Repeat("x", 1025)},
		"min_severity_number": {MinSeverityNumber: -1},
		"first_seen_after":    {FirstSeenAfter: &timestamppb.Timestamp{Nanos: -1}},
		"page_size":           {PageSize: -1},
		"page_token":          {PageToken: "x"},
	} {
		_, err := v.ListTemplates(t.Context(), in)
		require.Equal(t, field, violation(t, err), err)
	}
}

func TestAggregateGetAndDeleteValidation(t *testing.T) {
	v := new(server)
	for field, in := range map[string]*logsv1.AggregateLogsRequest{
		"logs.trace_id": {Logs: &logsv1.SearchLogsRequest{TraceId: "abc"}},
		"group_by":      {GroupBy: slices.Repeat([]string{"time"}, 5)},
		"group_by[1]":   {GroupBy: []string{"record.a.b", "record."}},
		"step":          {Step: durationpb.New(time.Millisecond)},
		"max_groups":    {MaxGroups: 10_001},
	} {
		_, err := v.AggregateLogs(t.Context(), in)
		require.Equal(t, field, violation(t, err), err)
	}

	_, err := v.GetLog(t.Context(), &logsv1.GetLogRequest{Id: "1"})
	require.Equal(t, "id", violation(t, err))
	_, err = v.DeleteLogs(t.Context(), new(logsv1.DeleteLogsRequest))
	require.Equal(t, "tenant", violation(t, err))
}

func violation(t *testing.T, err error) string {
	t.Helper()

	s := status.Convert(err)
	require.Equal(t, codes.InvalidArgument, s.Code())
	violations := s.Details()[0].(*errdetails.BadRequest).GetFieldViolations()
	require.Len(t, violations, 1)
	return violations[0].GetField()
}
