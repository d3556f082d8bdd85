package mcpapi

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/truncate"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// pageSize and maxValueBytes let a page fit into a result.
const pageSize, maxValueBytes = 20, 300

// page selects a page of a list.
type page struct {
	Start     time.Time `json:"start,omitzero" jsonschema:"Start of the time range in RFC 3339 format."`
	End       time.Time `json:"end,omitzero" jsonschema:"End of the time range in RFC 3339 format."`
	PageToken string    `json:"page_token,omitempty" jsonschema:"The token of the previous result. The other arguments must be unchanged."`
}

type listArguments struct {
	page
	Service  string `json:"service,omitempty" jsonschema:"Name of an affected service."`
	OnlyOpen bool   `json:"only_open,omitempty" jsonschema:"Omit resolved incidents."`
}

func (a API) listIncidents(ctx context.Context, in listArguments) (string, error) {
	req := &diagnosisv1.ListIncidentsRequest{
		Service: in.Service, StartTime: timestamp(in.Start), EndTime: timestamp(in.End), PageSize: pageSize, PageToken: in.PageToken,
	}
	if in.OnlyOpen {
		req.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	}

	out, err := a.Diagnosis.ListIncidents(ctx, req)
	return formatPage(out.GetIncidents(), out.GetNextPageToken(), func(i *diagnosisv1.Incident) string {
		return fmt.Sprintf("id=%s start=%s state=%s severity=%s verdict=%s title=%s", i.GetId(), incidentreport.FormatTime(i.GetStartTime()),
			incidentreport.EnumWord(i.GetState()), incidentreport.EnumWord(i.GetSeverity()), incidentreport.EnumWord(i.GetVerdict()), quote(i.GetTitle()))
	}), err
}

type reportArguments struct {
	ID string `json:"id" jsonschema:"ID of the incident."`
}

func (a API) getIncidentReport(ctx context.Context, in reportArguments) (string, error) {
	out, err := a.Diagnosis.GetIncidentReport(ctx, &diagnosisv1.GetIncidentReportRequest{Id: in.ID})
	return out.GetMarkdown(), err
}

type diagnoseArguments struct {
	Service string    `json:"service,omitempty" jsonschema:"Name of an affected service."`
	Start   time.Time `json:"start,omitzero" jsonschema:"When the problem began, in RFC 3339 format. Earlier data is the baseline. Defaults to 5 minutes before the end."`
	End     time.Time `json:"end,omitzero" jsonschema:"At most 24 hours after the start. Defaults to the end of the data."`
}

func (a API) diagnose(ctx context.Context, in diagnoseArguments) (string, error) {
	out, err := a.Diagnosis.Diagnose(ctx, &diagnosisv1.DiagnoseRequest{Service: in.Service, StartTime: timestamp(in.Start), EndTime: timestamp(in.End)})
	text := incidentreport.Markdown(out.GetDiagnosis())
	for _, i := range out.GetConcurrent() {
		text += "\nIndependent fault in the same range: " + quote(i.GetTitle())
	}
	return text, err
}

type searchArguments struct {
	page
	Query string `json:"query,omitempty" jsonschema:"Conditions on fields and attributes. Other words are searched as text."`
}

func (a API) searchTraces(ctx context.Context, in searchArguments) (string, error) {
	out, err := a.Assembly.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{
		Query: in.Query, StartTime: timestamp(in.Start), EndTime: timestamp(in.End), PageSize: pageSize, PageToken: in.PageToken,
	})
	return formatPage(out.GetTraces(), out.GetNextPageToken(), formatSummary), err
}

func formatSummary(t *assemblyv1.TraceSummary) string {
	return fmt.Sprintf("trace_id=%s start=%s duration=%v spans=%d", t.GetTraceId(), incidentreport.FormatTime(t.GetStartTime()), t.GetDuration().AsDuration(), t.GetSpanCount()) +
		field("root", t.GetRootService()+" "+t.GetRootOperation()) + field("error", t.GetError()) + field("incomplete", t.GetIncompleteReason())
}

func (a API) searchLogs(ctx context.Context, in searchArguments) (string, error) {
	out, err := a.Logs.SearchLogs(ctx, &logsv1.SearchLogsRequest{
		Query: in.Query, StartTime: timestamp(in.Start), EndTime: timestamp(in.End), PageSize: pageSize, PageToken: in.PageToken,
	})
	return formatPage(out.GetLogs(), out.GetNextPageToken(), func(r *logsv1.LogRecord) string {
		return incidentreport.FormatTime(r.GetTime()) + field("service", r.GetService()) + field("severity", r.GetSeverityText()) +
			field("trace_id", r.GetTraceId()) + field("body", r.GetBody()) + field("attributes", joinAttributes(r.GetAttributes()))
	}), err
}

// formatPage returns one line for each item. The token comes first, so that it is never truncated.
func formatPage[T any](items []T, nextToken string, format func(T) string) string {
	var b strings.Builder
	if nextToken != "" {
		fmt.Fprintf(&b, "More results may follow with page_token=%s\n", nextToken)
	}

	for _, item := range items {
		fmt.Fprintln(&b, format(item))
	}
	if b.Len() == 0 {
		return "No results."
	}
	return b.String()
}

// field returns a space and a name with its value, or "" if the value is empty.
func field(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + name + "=" + quote(value)
}

// quote limits text from telemetry, and escapes its line breaks and invisible characters.
func quote(text string) string {
	if len(text) > maxValueBytes {
		text = truncate.Prefix(text, maxValueBytes) + "…"
	}
	return strconv.Quote(text)
}

func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
