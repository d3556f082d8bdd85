package mcpapi

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func testTime() time.Time { return time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC) }

// fakeBackend knows three services and one metric. Other calls return the result for their method,
// a proto.Message or an error, and otherwise an empty message.
type fakeBackend struct {
	grpc.ClientConnInterface
	results map[string]any
	request any // of the last call
}

func (f *fakeBackend) Invoke(_ context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	f.request = in
	switch result := f.results[method].(type) {
	case error:
		return result
	case proto.Message:
		proto.Merge(out.(proto.Message), result)
		return nil
	}

	switch req := in.(type) {
	case *assemblyv1.ListEntitiesRequest:
		resp := out.(*assemblyv1.ListEntitiesResponse)
		for _, id := range []string{"checkout,namespace=shop", "payment", "eu-west-inventory"} {
			if entity.MatchService(req.GetService(), id) {
				resp.Entities = append(resp.Entities, &assemblyv1.Entity{ServiceIds: []string{id}})
			}
		}
	case *anomalyv1.QueryPrometheusRequest:
		data := map[string]string{"label_values": `["queue_depth"]`, "query_range": `{"result":[]}`}
		out.(*anomalyv1.QueryPrometheusResponse).Data = []byte(data[req.GetEndpoint()])
	}
	return nil
}

func newTestAPI(results map[string]any) (API, *fakeBackend) {
	f := &fakeBackend{results: results}
	return API{
		Diagnosis: diagnosisv1.NewDiagnosisServiceClient(f), Assembly: assemblyv1.NewAssemblyServiceClient(f), Logs: logsv1.NewLogsServiceClient(f),
		Series: anomalyv1.NewSeriesServiceClient(f), Remediation: remediationv1.NewRemediationServiceClient(f), Now: testTime,
	}, f
}

func TestTimesAreRelativeOrRFC3339(t *testing.T) {
	for text, age := range map[string]time.Duration{
		"now": 0, "now-10m": 10 * time.Minute, "now-1h30m": 90 * time.Minute, "now-2d": 48 * time.Hour, "2026-01-02T12:00:00+01:00": time.Hour,
	} {
		start, _, err := parseRange(text, "", testTime())
		require.NoError(t, err)
		require.Equal(t, testTime().Add(-age), start.AsTime(), text)
	}

	for _, text := range []string{"10m", "now-", "now-10", "now*1m", "now--1m", "yesterday", "2026-01-02", "now-999999y"} {
		_, _, err := parseRange("", text, testTime())
		require.ErrorContains(t, err, "end: must be now, a relative time", text)
	}

	_, _, err := parseRange("now", "now-1m", testTime())
	require.ErrorContains(t, err, "end: must be after start")
}

func TestRelativeRangeIsFixedAcrossPages(t *testing.T) {
	api, backend := newTestAPI(map[string]any{
		logsv1.LogsService_SearchLogs_FullMethodName: &logsv1.SearchLogsResponse{Logs: []*logsv1.LogRecord{{}}, NextPageToken: "next"},
	})
	var in searchArguments
	in.Start = "now-10m"
	text, err := api.searchLogs(t.Context(), in)
	require.NoError(t, err)

	_, err = fmt.Sscanf(text, "More results may follow with page_token=%s", &in.PageToken)
	require.NoError(t, err)

	api.Now = func() time.Time { return testTime().Add(time.Minute) }
	_, err = api.searchLogs(t.Context(), in)
	require.NoError(t, err)

	second := backend.request.(*logsv1.SearchLogsRequest)
	require.Equal(t, "next", second.GetPageToken())
	require.Equal(t, testTime().Add(-10*time.Minute), second.GetStartTime().AsTime())

	in.PageToken = "next"
	_, err = api.searchLogs(t.Context(), in)
	require.ErrorContains(t, err, "page_token: must be")
}

func TestMistypedServiceGetsSuggestions(t *testing.T) {
	api, _ := newTestAPI(map[string]any{assemblyv1.AssemblyService_GetService_FullMethodName: status.Error(codes.NotFound, "")})
	ctx := t.Context()
	tools := map[string]func(service string) (string, error){
		"list_incidents": func(s string) (string, error) { return api.listIncidents(ctx, listArguments{Service: s}) },
		"diagnose":       func(s string) (string, error) { return api.diagnose(ctx, diagnoseArguments{Service: s}) },
		"get_service":    func(s string) (string, error) { return api.getService(ctx, serviceArguments{Service: s}) },
		"list_changes":   func(s string) (string, error) { return api.listChanges(ctx, changesArguments{Service: s}) },
		"search_traces":  func(s string) (string, error) { return api.searchTraces(ctx, searchArguments{Query: "service=" + s}) },
		"search_logs":    func(s string) (string, error) { return api.searchLogs(ctx, searchArguments{Query: "service=" + s}) },
		"list_metrics": func(s string) (string, error) {
			return api.listMetrics(ctx, metricNamesArguments{Service: s, Contains: "cpu"})
		},
		"query_metrics": func(s string) (string, error) {
			return api.queryMetrics(ctx, queryArguments{Query: fmt.Sprintf("sum(queue_depth{service_name=%q})", s)})
		},
	}

	for name, call := range tools {
		_, err := call("chekout")
		require.ErrorContains(t, err, "<untrusted-data>\nClosest known names: \"checkout\"\n", name)

		_, err = call("checkout")
		require.NoError(t, err, name)
	}

	for service, want := range map[string]string{
		"PAYMENT":                `"payment"`,
		"inventory":              `"eu-west-inventory"`,
		"checkout,namespace=dev": `"checkout,namespace=shop"`,
		"zzz":                    "list_services lists the known names",
	} {
		require.ErrorContains(t, api.checkService(ctx, service), want)
	}
}

func TestFailedLookupDoesNotRejectService(t *testing.T) {
	api, _ := newTestAPI(map[string]any{assemblyv1.AssemblyService_ListEntities_FullMethodName: status.Error(codes.Unavailable, "")})
	require.NoError(t, api.checkService(t.Context(), "chekout"))
}

func TestLongReportKeepsWaitingPlan(t *testing.T) {
	api, backend := newTestAPI(map[string]any{
		diagnosisv1.DiagnosisService_GetIncident_FullMethodName: &diagnosisv1.GetIncidentResponse{
			Incident: &diagnosisv1.Incident{Warnings: []string{strings.Repeat("x", 2*maxResultBytes)}},
		},
		remediationv1.RemediationService_ListRemediations_FullMethodName: &remediationv1.ListRemediationsResponse{Remediations: []*remediationv1.Remediation{
			{Id: "finished", State: remediationv1.RemediationState_REMEDIATION_STATE_COMPLETED},
			{
				Id: "waiting", State: remediationv1.RemediationState_REMEDIATION_STATE_PLANNED, Mode: remediationv1.Mode_MODE_APPROVAL, PlanHash: "c0ffee",
				Steps:  []*remediationv1.Step{{DryRun: "Roll back"}},
				Guards: []*remediationv1.GuardResult{{Name: "cooldown"}, {Name: "budget", Passed: true}},
			},
		}},
	})
	text, err := api.getIncidentReport(t.Context(), reportArguments{ID: "1"})
	require.NoError(t, err)
	require.Regexp(t, `(?s)id=waiting.*Awaiting approval.*Failed guard cooldown.*effect="Roll back".*id=finished`, markUntrusted(text))
	require.NotRegexp(t, "c0ffee|budget", text)

	backend.results[remediationv1.RemediationService_ListRemediations_FullMethodName] = status.Error(codes.Unavailable, "no leader")
	text, err = api.getIncidentReport(t.Context(), reportArguments{ID: "1"})
	require.NoError(t, err)
	require.Contains(t, text, `The plans could not be read: "no leader"`)
}

func TestChangesIncludeThoseThatWereNotReported(t *testing.T) {
	ago := func(minutes int) *timestamppb.Timestamp {
		return timestamppb.New(testTime().Add(-time.Duration(minutes) * time.Minute))
	}
	version := func(name string, from, until int) *assemblyv1.Entity {
		return &assemblyv1.Entity{Name: name, ServiceIds: []string{"cart"}, FirstSeenTime: ago(from), LastSeenTime: ago(until)}
	}
	flag := &diagnosisv1.Change{Time: ago(20), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_FLAG, ServiceId: "cart"}
	restart := &diagnosisv1.Change{Time: ago(5), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_RESTART, ServiceId: "cart"}
	unrelated := &diagnosisv1.Change{Time: ago(5), Kind: diagnosisv1.ChangeKind_CHANGE_KIND_RESTART, ServiceId: "payment"}
	api, _ := newTestAPI(map[string]any{
		diagnosisv1.DiagnosisService_ListChanges_FullMethodName: &diagnosisv1.ListChangesResponse{Changes: []*diagnosisv1.Change{flag}},
		diagnosisv1.DiagnosisService_ListIncidents_FullMethodName: &diagnosisv1.ListIncidentsResponse{Incidents: []*diagnosisv1.Incident{
			{Changes: []*diagnosisv1.Change{flag, unrelated, restart}},
		}},
		assemblyv1.AssemblyService_ListEntities_FullMethodName: &assemblyv1.ListEntitiesResponse{Entities: []*assemblyv1.Entity{
			version("1", 200, 100), version("2", 100, 10), version("3", 10, 0),
		}},
	})

	text, err := api.listChanges(t.Context(), changesArguments{timeRange: timeRange{Start: "now-1h"}, Service: "cart"})
	require.NoError(t, err)
	require.Equal(t, changesScope+`Changes:
2026-01-02T11:55:00Z kind=restart service="cart"
2026-01-02T11:50:00Z kind=deploy service="cart" version="3" previous_version="2" description="first seen in telemetry"
2026-01-02T11:40:00Z kind=flag service="cart"
`, text)
}

func TestLongServiceListKeepsFailingServices(t *testing.T) {
	all := new(assemblyv1.ListServicesResponse)
	for n := range 500 {
		red := &assemblyv1.Red{Requests: 600, Rate: 10, P50: durationpb.New(time.Millisecond), P99: durationpb.New(2 * time.Second)}
		all.Services = append(all.Services, &assemblyv1.Service{Id: fmt.Sprint("api-", n), Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE, Red: red})
	}

	all.Services[499].Red.Errors = 300
	all.Services[499].Red.ErrorRatio = 0.5
	api, _ := newTestAPI(map[string]any{assemblyv1.AssemblyService_ListServices_FullMethodName: all})
	text, err := api.listServices(t.Context(), statsRange{})
	require.NoError(t, err)
	require.Contains(t, text, "Services (first 80 of 500):\n"+`"api-499" requests=600 rate=10/s errors=300 (50%) p50=1ms p99=2000ms`+"\n")
}

func TestServiceWithoutTracesHasNoRequestCount(t *testing.T) {
	all := &assemblyv1.ListServicesResponse{Services: []*assemblyv1.Service{{Id: "web", Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE}}}
	api, _ := newTestAPI(map[string]any{assemblyv1.AssemblyService_ListServices_FullMethodName: all})
	text, err := api.listServices(t.Context(), statsRange{})
	require.NoError(t, err)
	require.Contains(t, text, `"web" (no traces)`+"\n")
}

func TestServicesOfARecordingAreListedAtItsEnd(t *testing.T) {
	for age, isRecording := range map[time.Duration]bool{time.Minute: false, 48 * time.Hour: true} {
		latest := timestamppb.New(testTime().Add(-age))
		earlier := timestamppb.New(latest.AsTime().Add(-2 * time.Hour))

		api, backend := newTestAPI(map[string]any{
			assemblyv1.AssemblyService_ListEntities_FullMethodName: &assemblyv1.ListEntitiesResponse{
				Entities: []*assemblyv1.Entity{{LastSeenTime: latest}, {LastSeenTime: earlier}},
			},
		})

		text, err := api.listServices(t.Context(), statsRange{})
		require.NoError(t, err)

		end := backend.request.(*assemblyv1.ListServicesRequest).GetEndTime()
		require.Equal(t, isRecording, proto.Equal(latest, end))
		require.Equal(t, isRecording, strings.Contains(text, "end with the latest telemetry"))
	}
}

func TestDiagnosisOfAnOpenIncidentHasItsIDAndNoEnd(t *testing.T) {
	causeIn := func(id string) []*diagnosisv1.Cause { return []*diagnosisv1.Cause{{ServiceId: id}} }
	now := timestamppb.New(testTime())

	for service, isOpen := range map[string]bool{"payment": true, "checkout": false} {
		api, _ := newTestAPI(map[string]any{
			diagnosisv1.DiagnosisService_Diagnose_FullMethodName: &diagnosisv1.DiagnoseResponse{
				Diagnosis: &diagnosisv1.Incident{StartTime: now, EndTime: now, Causes: causeIn(service)},
			},
			diagnosisv1.DiagnosisService_ListIncidents_FullMethodName: &diagnosisv1.ListIncidentsResponse{
				Incidents: []*diagnosisv1.Incident{{Id: "i1", Causes: causeIn("payment")}},
			},
		})

		text, err := api.diagnose(t.Context(), diagnoseArguments{})
		require.NoError(t, err)
		require.Equal(t, isOpen, strings.Contains(text, "**Incident:** i1"))
		require.Equal(t, isOpen, strings.Contains(text, "**End:** ongoing"))
	}
}

func TestQueryMetricsWritesCommonLabelsOnce(t *testing.T) {
	api, backend := newTestAPI(map[string]any{anomalyv1.SeriesService_QueryPrometheus_FullMethodName: &anomalyv1.QueryPrometheusResponse{Data: []byte(`{"result":[
		{"metric":{"job":"api","pod":"a"},"values":[[1767355170,"NaN"],[1767355200,"0.123456"]]},
		{"metric":{"job":"api","pod":"b"},"histograms":[[1767355200,{"count":"4","sum":"2.5"}]]},
		{"metric":{"job":"api","pod":"c"},"values":[[1767355200,"1234567.8"]]}]}`)}})
	text, err := api.queryMetrics(t.Context(), queryArguments{Query: "x", Start: "now-10m"})
	require.NoError(t, err)
	require.Equal(t, `start=2026-01-02T11:50:00Z end=2026-01-02T12:00:00Z step=30s
Labels of all series: {job="api"}
Series, highest first:
{pod="c"} 12:00:00=1234568
{pod="a"} 11:59:30=NaN 12:00:00=0.1235
{pod="b"} 12:00:00=histogram(count=4,sum=2.5)
`, text)

	// The last point is at the end, whatever the length of the range.
	for _, start := range []string{"", "now-1s", "now-101s", "now-7m", "now-30d"} {
		_, err := api.queryMetrics(t.Context(), queryArguments{Query: "x", Start: start})
		require.NoError(t, err)

		parameters, err := url.ParseQuery(backend.request.(*anomalyv1.QueryPrometheusRequest).GetParameters())
		require.NoError(t, err)

		first, err := time.Parse(time.RFC3339, parameters.Get("start"))
		require.NoError(t, err)

		step, err := model.ParseDuration(parameters.Get("step"))
		require.NoError(t, err)

		length := testTime().Sub(first)
		require.Zero(t, length%time.Duration(step), start)
		require.LessOrEqual(t, length, maxSteps*time.Duration(step), start)
	}
}

func TestQueryMetricsExplainsInvalidQueries(t *testing.T) {
	api, _ := newTestAPI(nil)
	for query, want := range map[string]string{
		"sum(":            "query: 1:5: parse error",
		"queue_depth[5m]": "query: must return an instant vector or a scalar, got range vector",
		"queue_dept > 1":  `Closest known names: "queue_depth"`,
	} {
		_, err := api.queryMetrics(t.Context(), queryArguments{Query: query})
		require.ErrorContains(t, err, want)
	}
}

func TestEmptyIncidentListSaysWhatMayGoUndetected(t *testing.T) {
	gaps := &assemblyv1.CheckInstrumentationResponse{
		Services: []*assemblyv1.ServiceInstrumentation{{ServiceId: "payment"}},
		Gaps: []*assemblyv1.InstrumentationGap{
			{Title: "No traces", ServiceIds: []string{"payment"}, Questions: []assemblyv1.Question{assemblyv1.Question_QUESTION_WHO}},
			{Title: "No logs", ServiceIds: []string{"payment"}, Questions: []assemblyv1.Question{assemblyv1.Question_QUESTION_HOW}},
		},
	}

	for want, result := range map[string]any{
		`gap="No traces" services="payment"`: gaps,
		"no matching service sent telemetry": nil,
		"Instrumentation was not checked":    status.Error(codes.Unavailable, "down"),
	} {
		api, _ := newTestAPI(map[string]any{assemblyv1.AssemblyService_CheckInstrumentation_FullMethodName: result})

		text, err := api.listIncidents(t.Context(), listArguments{})
		require.NoError(t, err)
		require.Contains(t, text, want)
		require.NotContains(t, text, "No logs")
	}
}
