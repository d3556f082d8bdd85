package offline

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/gaptext"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

const (
	// minRecording is the length below which a recording cannot hold both a baseline and a fault that
	// is long enough to be detected reliably.
	minRecording = 2 * time.Minute
	// maxDiagnosed is the longest range that the Diagnose method accepts.
	maxDiagnosed = 24 * time.Hour
	// outrightRatio is the share of failed requests from which an operation fails outright.
	outrightRatio = 0.5
	// maxListedFailures limits the operations that Caveats lists.
	maxListedFailures = 20
)

// Caveats describes what the incidents of a recording do not show. An incident is a change from a
// baseline, so there is none if the recording is too short or a fault lasts from its start.
type Caveats struct {
	// NoBaseline explains why the recording has no baseline. It is empty if it has one.
	NoBaseline string
	// Failures has the operations that fail outright and belong to no incident, most failures first.
	Failures []Failure
	// Gaps has the defects of the instrumentation. Text omits them.
	Gaps gaptext.Report
}

// Failure counts the requests of an operation, or the calls to a service, in the whole recording.
type Failure struct {
	ServiceID string
	// Operation is a span name or a route, or names the caller.
	Operation        string
	Failed, Requests uint64
	// OriginID is the service or dependency in which most of the failures began, if known.
	OriginID string
	// ErrorText is the most frequent error in a sample of the operation's spans, if known.
	ErrorText string
}

// FindCaveats examines the stored telemetry of the services that match service, which may be empty.
// incidents has all incidents of that telemetry.
func FindCaveats(ctx context.Context, client *http.Client, service string, incidents []*diagnosisv1.Incident) (Caveats, error) {
	assembly := assemblyv1connect.NewAssemblyServiceClient(client, GatewayURL)
	start, end, err := recordedRange(ctx, assembly)
	if err != nil {
		return Caveats{}, err
	}
	if !start.Before(end) {
		return Caveats{}, errors.New("the input has no telemetry that can be analyzed; check that its items have timestamps")
	}

	check := &assemblyv1.CheckInstrumentationRequest{Service: service, StartTime: timestamppb.New(start), EndTime: timestamppb.New(end)}
	c := Caveats{Gaps: gaptext.Check(ctx, assembly, check)}

	if len(incidents) == 0 {
		c.NoBaseline, err = checkBaseline(ctx, diagnosisv1connect.NewDiagnosisServiceClient(client, GatewayURL), start, end)
		if err != nil {
			return Caveats{}, err
		}
	}

	explained := map[string]bool{}
	for _, i := range incidents {
		for _, id := range i.GetServiceIds() {
			explained[id] = true
		}
	}

	include := func(id string) bool { return entity.MatchService(service, id) && !explained[id] }
	c.Failures, err = outrightFailures(ctx, assembly, start, end, include)
	if err != nil {
		return Caveats{}, err
	}

	if len(c.Failures) > 0 {
		traces, err := sampleTraces(ctx, diagnosisv1connect.NewEvidenceServiceClient(client, GatewayURL), start, end)
		if err != nil {
			return Caveats{}, err
		}

		addErrorTexts(c.Failures, traces)
	}

	slices.SortStableFunc(c.Failures, func(a, b Failure) int { return cmp.Compare(b.Failed, a.Failed) })
	return c, nil
}

// sampleTraces returns a sample of the stored traces of a range.
func sampleTraces(ctx context.Context, client diagnosisv1connect.EvidenceServiceClient, start, end time.Time) ([]evidence.Trace, error) {
	resp, err := client.ExportEvidence(ctx, connect.NewRequest(&diagnosisv1.ExportEvidenceRequest{
		StartTime: timestamppb.New(start.Add(-eventtime.Step)), // a trace counts at its start, and a span at its end
		EndTime:   timestamppb.New(end),
	}))
	if err != nil {
		return nil, fmt.Errorf("export evidence: %w", err)
	}

	snapshot, err := evidence.Read(bytes.NewReader(resp.Msg.GetBundle()))
	if err != nil {
		return nil, fmt.Errorf("read evidence: %w", err)
	}

	return snapshot.Traces, nil
}

// recordedRange returns the time that the telemetry covers. It prefers that of the spans, because a
// log file or an exporter may contribute a few much older items.
func recordedRange(ctx context.Context, client assemblyv1connect.AssemblyServiceClient) (start, end time.Time, err error) {
	req := &assemblyv1.ListEntitiesRequest{PageSize: 1000}
	all, err := cli.AllPages(ctx, "entities", client.ListEntities, req, &req.PageToken)
	if err != nil {
		return start, end, err
	}

	isTraced := func(e *assemblyv1.Entity) bool { return slices.Contains(e.GetSignals(), string(entity.Traces)) }
	hasSpans := slices.ContainsFunc(all.GetEntities(), isTraced)

	for _, e := range all.GetEntities() {
		if hasSpans && !isTraced(e) {
			continue
		}

		// The time is the end of the first window.
		first := e.GetFirstSeenTime().AsTime().Add(-eventtime.Step)
		if start.IsZero() || first.Before(start) {
			start = first
		}
		if last := e.GetLastSeenTime().AsTime(); last.After(end) {
			end = last
		}
	}
	return start, end, nil
}

// checkBaseline returns the reason why the range has no baseline, or "".
func checkBaseline(ctx context.Context, client diagnosisv1connect.DiagnosisServiceClient, start, end time.Time) (string, error) {
	length := end.Sub(start)
	covers := "the telemetry covers about " + settings.FormatDuration(length)
	if length < minRecording {
		return covers + ", which is too short to learn what is normal", nil
	}

	// Series with long intervals may still have too few points. Diagnosis reports that if it is asked
	// to compare the rest of the recording with its first quarter.
	if length > maxDiagnosed {
		return "", nil
	}

	resp, err := client.Diagnose(ctx, connect.NewRequest(&diagnosisv1.DiagnoseRequest{
		StartTime: timestamppb.New(start.Add(length / 4)),
		EndTime:   timestamppb.New(end),
	}))
	if err != nil {
		return "", fmt.Errorf("check the baseline: %w", err)
	}
	if resp.Msg.GetDiagnosis().GetTitle() == incidentreport.NoBaselineTitle {
		return covers + ", with too few points to learn what is normal", nil
	}
	return "", nil
}

// outrightFailures returns the failing operations of the included services and the failing calls to them.
func outrightFailures(ctx context.Context, client assemblyv1connect.AssemblyServiceClient, start, end time.Time, include func(id string) bool) ([]Failure, error) {
	from, until := timestamppb.New(start), timestamppb.New(end)
	list, err := client.ListServices(ctx, connect.NewRequest(&assemblyv1.ListServicesRequest{StartTime: from, EndTime: until}))
	if err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}

	var failures []Failure

	for _, s := range list.Msg.GetServices() {
		if !include(s.GetId()) {
			continue
		}

		details, err := client.GetService(ctx, connect.NewRequest(&assemblyv1.GetServiceRequest{Service: s.GetId(), StartTime: from, EndTime: until}))
		if err != nil {
			return nil, fmt.Errorf("get service %s: %w", s.GetId(), err)
		}

		found := failuresOf(details.Msg)
		if len(found) == 0 {
			continue
		}

		charges, err := client.ListCharges(ctx, connect.NewRequest(&assemblyv1.ListChargesRequest{Service: s.GetId(), StartTime: from, EndTime: until}))
		if err != nil {
			return nil, fmt.Errorf("list charges of %s: %w", s.GetId(), err)
		}

		for _, f := range found {
			f.OriginID = originOf(f, charges.Msg.GetEntries())
			failures = append(failures, f)
		}
	}
	return failures, nil
}

// failuresOf includes the calls to a service, because one that is down reports no operations.
func failuresOf(s *assemblyv1.GetServiceResponse) []Failure {
	var failures []Failure
	add := func(operation string, red *assemblyv1.Red) {
		if red.GetErrors() > 0 && red.GetErrorRatio() >= outrightRatio {
			failures = append(failures, Failure{
				ServiceID: s.GetService().GetId(), Operation: operation, Failed: red.GetErrors(), Requests: red.GetRequests(),
			})
		}
	}

	for _, o := range s.GetOperations() {
		add(o.GetName(), o.GetRed())
	}

	for _, e := range s.GetCallers() {
		add("calls from "+cli.ServiceLabel(e.GetClientId()), e.GetRed())
	}
	return failures
}

// originOf returns the owner that is charged with more than half of the failures of f, or "".
func originOf(f Failure, entries []*assemblyv1.EntryOperation) string {
	failed := map[string]uint64{}

	for _, entry := range entries {
		if entry.GetSpanName() != f.Operation {
			continue
		}

		for _, charge := range entry.GetCharges() {
			owner := charge.GetOwnerId()
			failed[owner] += charge.GetFailed()
			if 2*failed[owner] > f.Failed {
				return owner
			}
		}
	}
	return ""
}

func addErrorTexts(failures []Failure, traces []evidence.Trace) {
	for i := range failures {
		f := &failures[i]
		counts := map[string]int{}

		for _, trace := range traces {
			for n := range trace.Spans {
				span := &trace.Spans[n]
				isOperation := span.Entity == f.ServiceID && span.Name == f.Operation
				if !isOperation || !span.Failed || span.Error == "" {
					continue
				}

				counts[span.Error]++
				if counts[span.Error] > counts[f.ErrorText] {
					f.ErrorText = span.Error
				}
			}
		}
	}
}

// details returns the origin and the error, or "" if both are unknown.
func (f Failure) details() string {
	var origin, errorText string
	if f.OriginID != "" {
		origin = "origin: " + cli.ServiceLabel(f.OriginID)
	}
	if f.ErrorText != "" {
		errorText = "error: " + f.ErrorText
	}
	return cli.Join("; ", origin, errorText)
}

// Text returns the caveats for a terminal, or "" if there are none.
func (c Caveats) Text() string {
	var baseline string
	if c.NoBaseline != "" {
		baseline = "No baseline: " + c.NoBaseline + ".\n" +
			"An incident is a change from normal. Include a few minutes of telemetry from before the fault.\n"
	}
	if len(c.Failures) == 0 {
		return baseline
	}

	table := cli.Table{{"SERVICE", "OPERATION", "FAILED", "DETAILS"}}
	for _, f := range c.listed() {
		table.Row(cli.ServiceLabel(f.ServiceID), f.Operation, fmt.Sprintf("%d of %d", f.Failed, f.Requests), cmp.Or(f.details(), "-"))
	}

	failures := cli.Section("These operations fail outright, but have no baseline to compare with:", table)
	if omitted := len(c.Failures) - maxListedFailures; omitted > 0 {
		failures += fmt.Sprintf("  and %d more\n", omitted)
	}
	return cli.Join("\n", baseline, failures)
}

// Warnings returns the caveats other than the gaps as one line each.
func (c Caveats) Warnings() []string {
	var warnings []string
	if c.NoBaseline != "" {
		warnings = append(warnings, "no baseline: "+c.NoBaseline)
	}

	for _, f := range c.listed() {
		warning := fmt.Sprintf("%s: %s: %d of %d failed, with no baseline to compare with",
			cli.ServiceLabel(f.ServiceID), f.Operation, f.Failed, f.Requests)
		warnings = append(warnings, cli.Join("; ", warning, f.details()))
	}
	return warnings
}

func (c Caveats) listed() []Failure { return c.Failures[:min(len(c.Failures), maxListedFailures)] }
