package logs

import (
	"fmt"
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

	"github.com/triflow/triflow/pkg/config/settings"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestSearchAndListValidation(t *testing.T) {
	v := &server{s: &Service{cfg: settings.Defaults[Config](), catalog: newCatalog(settings.Defaults[Config](), Recovered{})}}
	second := &timestamppb.Timestamp{Seconds: 1}
	for field, in := range map[string]*logsv1.SearchLogsRequest{
		"trace_id":            {TraceId: "abc"},
		"span_id":             {SpanId: "0000000000000000"},
		"attribute":           {Attribute: slices.Repeat([]string{"a=b"}, 11)},
		"attribute[1]":        {Attribute: []string{"a!=b=c", "!=b"}},
		"template_id":         {TemplateId: "zzzzzzzzzzzzzzzz"},
		"service":             {Service: strings.Repeat("x", 257)},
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
		"service":             {Service: strings.Repeat("x", 257)},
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
	v := &server{s: &Service{cfg: settings.Defaults[Config]()}}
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

func TestAggregateGetAndDeleteByTenant(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	v, done := &server{s: s}, make(chan struct{})
	b := batch("a", 1, payload(t, "cart", "one", "two"), func() { close(done) })
	b.Tenant = "shop"
	require.NoError(t, s.Push(t.Context(), b))
	<-done
	push(t, s, "b", 1, payload(t, "pay", "three"))
	counted, err := v.AggregateLogs(t.Context(), &logsv1.AggregateLogsRequest{GroupBy: []string{"service", "time"}, MaxGroups: 1})
	require.NoError(t, err)
	require.Equal(t, []string{"cart", "2026-01-01T00:00:00Z"}, counted.GetGroups()[0].GetValues())
	require.Equal(t, []uint64{2, 1}, []uint64{counted.GetGroups()[0].GetCount(), counted.GetOther()})

	in := &logsv1.GetLogRequest{Id: search(t, s, &logsv1.SearchLogsRequest{Tenant: "shop", Contains: "TWO"})[0].GetId()}
	got, err := v.GetLog(t.Context(), in)
	require.NoError(t, err)
	require.Equal(t, "service.name", got.GetLog().GetResource().GetAttributes()[0].GetKey())
	deleted, err := v.DeleteLogs(t.Context(), &logsv1.DeleteLogsRequest{Tenant: "shop"})
	require.NoError(t, err)
	require.EqualValues(t, 2, deleted.GetRecords())
	_, err = v.GetLog(t.Context(), in)
	require.Equal(t, codes.NotFound, status.Code(err))
	require.Equal(t, "three", search(t, s, &logsv1.SearchLogsRequest{})[0].GetBody())
}

func violation(t *testing.T, err error) string {
	t.Helper()
	s := status.Convert(err)
	require.Equal(t, codes.InvalidArgument, s.Code())
	violations := s.Details()[0].(*errdetails.BadRequest).GetFieldViolations()
	require.Len(t, violations, 1)
	return violations[0].GetField()
}

func TestListTemplatesPagination(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	var lines []string
	for i := range 7 {
		for range i/2 + 1 {
			lines = append(lines, fmt.Sprintf("%s happened", strings.Repeat("x", i+1)))
		}
	}
	push(t, s, "a", 1, payload(t, "cart", lines...))
	var got []uint64
	in := &logsv1.ListTemplatesRequest{Service: "cart", PageSize: 2}
	for {
		out, err := (&server{s: s}).ListTemplates(t.Context(), in)
		require.NoError(t, err)
		for _, row := range out.GetTemplates() {
			got = append(got, row.GetCount())
			require.NotEmpty(t, row.GetExample())
		}
		if in.PageToken = out.GetNextPageToken(); in.PageToken == "" {
			break
		}
	}
	require.Equal(t, []uint64{4, 3, 3, 2, 2, 1, 1}, got)
}

func TestSearchByMergedTemplateID(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, payload(t, "mail", "session opened for user ann by root"))
	first := search(t, s, &logsv1.SearchLogsRequest{})[0].GetTemplateId()
	var lines []string
	for _, user := range []string{"bob", "carol", "dave", "eve", "fred"} {
		lines = append(lines, "session opened for user "+user+" by root")
	}
	push(t, s, "a", 2, payload(t, "mail", lines...))
	require.Len(t, search(t, s, &logsv1.SearchLogsRequest{TemplateId: first}), 6)
}

func TestRejectsPageTokenOfOtherQuery(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, payload(t, "cart", "a", "b", "c"))
	v := &server{s: s}
	out, err := v.SearchLogs(t.Context(), &logsv1.SearchLogsRequest{PageSize: 1})
	require.NoError(t, err)
	require.NotEmpty(t, out.GetNextPageToken())
	_, err = v.SearchLogs(t.Context(), &logsv1.SearchLogsRequest{Contains: "a", PageToken: out.GetNextPageToken()})
	require.Equal(t, "page_token", violation(t, err))
}

func TestConfigValidation(t *testing.T) {
	err := Config{}.Validate()
	for _, name := range []string{"retention", "max-bytes", "max-templates", "max-services", "max-tokens", "queue-size", "step", "scan-limit"} {
		require.ErrorContains(t, err, "logs."+name+" must be between")
	}
	require.NoError(t, settings.Defaults[Config]().Validate())
}
