package mcpapi

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	"github.com/triflow/triflow/pkg/instrumentation"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/storage/search"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// pageSize and maxValueBytes let a page fit into a result.
const pageSize, maxValueBytes = 20, 300

const noResults = "No results."

type listArguments struct {
	page
	Service  string `json:"service,omitempty" jsonschema:"Name of an affected service."`
	OnlyOpen bool   `json:"only_open,omitempty" jsonschema:"Omit resolved incidents."`
}

func (a API) listIncidents(ctx context.Context, in listArguments) (string, error) {
	p, err := in.parse(a.Now())
	if err != nil {
		return "", err
	}

	in.Service = a.canonicalName(ctx, in.Service, p.end)

	req := &diagnosisv1.ListIncidentsRequest{Service: in.Service, StartTime: p.start, EndTime: p.end, PageSize: pageSize, PageToken: p.token}
	if in.OnlyOpen {
		req.State = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	}

	out, err := a.Diagnosis.ListIncidents(ctx, req)
	if err != nil {
		return "", err
	}

	text := formatPage(out.GetIncidents(), p.nextToken(out.GetNextPageToken()), formatIncident)
	if len(out.GetIncidents()) > 0 {
		return text, nil
	}

	if err := a.checkService(ctx, in.Service); err != nil {
		return "", err
	}
	return text + a.describeUndetected(ctx, &assemblyv1.CheckInstrumentationRequest{Service: in.Service, StartTime: p.start, EndTime: p.end}), nil
}

// describeUndetected returns the reasons why a fault may have opened no incident, each after a line break.
func (a API) describeUndetected(ctx context.Context, req *assemblyv1.CheckInstrumentationRequest) string {
	out, err := a.Assembly.CheckInstrumentation(ctx, req)
	if err != nil {
		return "\nInstrumentation was not checked: " + quote(err.Error())
	}

	if len(out.GetServices()) == 0 {
		return "\nFaults may go undetected: no matching service sent telemetry in the time range (by default, the last 15 minutes)."
	}

	var b strings.Builder

	for _, gap := range out.GetGaps() {
		if instrumentation.LimitsDetection(gap) {
			b.WriteString("\nFaults may go undetected:" + field("gap", gap.GetTitle()) + field("services", strings.Join(gap.GetServiceIds(), "; ")))
			b.WriteString(field("evidence", gap.GetEvidence()) + field("fix", gap.GetFix()))
		}
	}
	return b.String()
}

func formatIncident(i *diagnosisv1.Incident) string {
	view := incidentview.Of(i)

	text := fmt.Sprintf("id=%s start=%s", i.GetId(), incidentreport.Onset(i, view).Format(time.RFC3339))
	if i.GetEndTime() != nil {
		text += " end=" + incidentreport.FormatTime(i.GetEndTime())
	}

	text += fmt.Sprintf(" state=%s severity=%s", incidentreport.EnumWord(i.GetState()), incidentreport.EnumWord(i.GetSeverity()))

	return text + describeView(view) + field("environment", i.GetEnvironment())
}

// describeView returns the impact, the certainty and each candidate as fields.
func describeView(view *diagnosisv1.IncidentView) string {
	text := field("impact", view.GetImpact().GetTitle()) + " certainty=" + incidentreport.EnumWord(view.GetCertainty())
	if origin := view.GetOrigin(); origin != "" {
		text += field("origin", origin)
	}

	for _, c := range view.GetCandidates() {
		text += field("entity", c.GetEntity()) + field("cause", c.GetTitle())
	}

	for _, c := range view.GetOtherFaults() {
		text += field("also", c.GetTitle())
	}

	return text
}

// reportMarginBytes is reserved for the heading of the plans and for escaping.
const reportMarginBytes = 512

type reportArguments struct {
	ID string `json:"id" jsonschema:"ID of the incident."`
}

func (a API) getIncidentReport(ctx context.Context, in reportArguments) (string, error) {
	out, err := a.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: in.ID})
	if err != nil {
		return "", err
	}

	// The plans come last, so the report must leave room for them.
	plans := limitText(a.describePlans(ctx, in.ID), maxResultBytes/4)
	report := limitText(incidentreport.AgentMarkdown(out.GetIncident()), maxResultBytes-len(plans)-reportMarginBytes)
	return strings.TrimSpace(report) + "\n" + incidentreport.PlansHeading + plans, nil
}

type diagnoseArguments struct {
	Service string `json:"service,omitempty" jsonschema:"Name of an affected service."`
	Start   string `json:"start,omitempty" jsonschema:"When the problem began, in RFC 3339 format or such as now-10m. Earlier data is the baseline. Defaults to 5 minutes before the end."`
	End     string `json:"end,omitempty" jsonschema:"In the format of start, and at most 24 hours after it. Defaults to the end of the data."`
}

func (a API) diagnose(ctx context.Context, in diagnoseArguments) (string, error) {
	start, end, err := parseRange(in.Start, in.End, a.Now())
	if err != nil {
		return "", err
	}

	in.Service = a.canonicalName(ctx, in.Service, end)
	if err := a.checkService(ctx, in.Service); err != nil {
		return "", err
	}

	out, err := a.Diagnosis.Diagnose(ctx, &diagnosisv1.DiagnoseRequest{Service: in.Service, StartTime: start, EndTime: end})
	if err != nil {
		return "", err
	}

	a.identifyOpenIncident(ctx, out.GetDiagnosis())
	a.addFacts(ctx, out.GetDiagnosis(), &diagnosisv1.DiffRequest{StartTime: start, EndTime: end, Service: in.Service})

	text := incidentreport.AgentMarkdown(out.GetDiagnosis())
	for _, i := range out.GetConcurrent() {
		text += "\nIndependent fault in the same range:" + describeView(incidentview.Of(i))
	}

	if len(out.GetDiagnosis().GetCauses()) == 0 {
		text += a.describeUndetected(ctx, &assemblyv1.CheckInstrumentationRequest{Service: in.Service, StartTime: start, EndTime: end})
	}
	return text, nil
}

// addFacts gives a diagnosis without facts the facts of its time range, or a warning if they cannot be read.
func (a API) addFacts(ctx context.Context, diagnosis *diagnosisv1.Incident, req *diagnosisv1.DiffRequest) {
	if diagnosis == nil || diagnosis.GetDifference() != nil {
		return
	}

	out, err := a.Diagnosis.Diff(ctx, req)
	if err != nil {
		diagnosis.Warnings = append(diagnosis.Warnings, "The facts are unavailable: "+describeError(err).Error())
		return
	}

	incidentreport.SetFacts(diagnosis, out.GetDifference())
}

// identifyOpenIncident gives a diagnosis the ID of the open incident with the same cause, and removes its end, which is only
// the end of the time range. A failed lookup changes nothing.
func (a API) identifyOpenIncident(ctx context.Context, diagnosis *diagnosisv1.Incident) {
	if len(diagnosis.GetCauses()) == 0 {
		return
	}

	open, _ := a.Diagnosis.ListIncidents(ctx, &diagnosisv1.ListIncidentsRequest{
		State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN, StartTime: diagnosis.GetStartTime(), EndTime: diagnosis.GetEndTime(),
	})

	for _, i := range open.GetIncidents() {
		if len(i.GetCauses()) > 0 && i.GetCauses()[0].GetServiceId() == diagnosis.GetCauses()[0].GetServiceId() {
			diagnosis.Id = i.GetId()
			diagnosis.EndTime = nil

			return
		}
	}
}

type searchArguments struct {
	page
	Query string `json:"query,omitempty" jsonschema:"Conditions on fields and attributes. Other words are searched as text."`
}

func (a API) searchTraces(ctx context.Context, in searchArguments) (string, error) {
	p, err := in.parse(a.Now())
	if err != nil {
		return "", err
	}

	run := func(query string) (string, error) {
		out, err := a.Assembly.SearchTraces(ctx, &assemblyv1.SearchTracesRequest{
			Query: query, StartTime: p.start, EndTime: p.end, PageSize: pageSize, PageToken: p.token,
		})
		return formatPage(out.GetTraces(), p.nextToken(out.GetNextPageToken()), formatSummary), err
	}

	query, _ := search.ParseTraces(in.Query) // structural TraceQL selects no service
	return a.searchEntity(ctx, entitySearch{query: in.Query, service: query.Service, end: p.end, conditions: namedEntity.spanConditions, run: run})
}

func formatSummary(t *assemblyv1.TraceSummary) string {
	return fmt.Sprintf("trace_id=%s start=%s duration=%v spans=%d", t.GetTraceId(), incidentreport.FormatTime(t.GetStartTime()), t.GetDuration().AsDuration(), t.GetSpanCount()) +
		field("root", t.GetRootService()+" "+t.GetRootOperation()) + field("error", t.GetError()) + field("incomplete", t.GetIncompleteReason())
}

func (a API) searchLogs(ctx context.Context, in searchArguments) (string, error) {
	p, err := in.parse(a.Now())
	if err != nil {
		return "", err
	}

	run := func(query string) (string, error) {
		out, err := a.Logs.SearchLogs(ctx, &logsv1.SearchLogsRequest{
			Query: query, StartTime: p.start, EndTime: p.end, PageSize: pageSize, PageToken: p.token,
		})
		return formatPage(out.GetLogs(), p.nextToken(out.GetNextPageToken()), formatRecord), err
	}

	query, _ := search.ParseLogs(in.Query) // SearchLogs reports an error
	return a.searchEntity(ctx, entitySearch{query: in.Query, service: query.Service, end: p.end, conditions: namedEntity.senderConditions, run: run})
}

func formatRecord(r *logsv1.LogRecord) string {
	return incidentreport.FormatTime(r.GetTime()) + field("service", r.GetService()) + field("severity", r.GetSeverityText()) +
		field("trace_id", r.GetTraceId()) + field("body", r.GetBody()) + field("attributes", joinAttributes(r.GetAttributes()))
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
		return noResults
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

// quote masks and limits text from telemetry, and escapes its line breaks and invisible characters.
func quote(text string) string {
	// The margin keeps a credential at the limit recognizable, without searching all of a long text.
	const marginBytes = 4096

	text = redact.Message(truncate.Prefix(text, maxValueBytes+marginBytes))
	if len(text) > maxValueBytes {
		text = truncate.Prefix(text, maxValueBytes) + "…"
	}
	return strconv.Quote(text)
}

// writeSection writes a title and a line for each of the first limit items. It writes nothing
// without items.
func writeSection[T any](b *strings.Builder, title string, items []T, limit int, format func(T) string) {
	if len(items) == 0 {
		return
	}
	if len(items) > limit {
		title += fmt.Sprintf(" (first %d of %d)", limit, len(items))
		items = items[:limit]
	}

	fmt.Fprintf(b, "%s:\n", title)

	for _, item := range items {
		fmt.Fprintln(b, format(item))
	}
}

// formatNumber rounds to 4 significant digits, but keeps all digits before the decimal point.
func formatNumber(v float64) string {
	if size := math.Abs(v); size >= 1e3 && size < 1e15 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}
