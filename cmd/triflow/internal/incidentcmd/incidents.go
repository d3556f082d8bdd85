// Package incidentcmd implements the incidents, changes and availability commands.
package incidentcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/gaptext"
	"github.com/triflow/triflow/cmd/triflow/internal/remediationcmd"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Incidents holds the incident commands. Without a subcommand, it lists incidents.
type Incidents struct {
	List    listIncidentsCmd   `cmd:"" default:"withargs" help:"List incidents, latest first (default)."`
	Show    showIncidentCmd    `cmd:"" help:"Print the impact, cause, facts, timeline and plans of an incident."`
	Ack     ackIncidentCmd     `cmd:"" help:"Acknowledge an open incident."`
	Resolve resolveIncidentCmd `cmd:"" help:"Resolve an incident, even if its symptoms continue."`
	Confirm confirmIncidentCmd `cmd:"" help:"Confirm the first cause of an incident."`
	Correct correctIncidentCmd `cmd:"" help:"Record the actual cause of an incident."`
	Ask     askIncidentCmd     `cmd:"" help:"Ask the server's language model for a second opinion on an incident."`
	Prompt  promptIncidentCmd  `cmd:"" help:"Print the text that a language model would be sent about an incident."`
	Note    noteIncidentCmd    `cmd:"" help:"Add a note, which later incidents with the same cause show."`
	Mark    markIncidentCmd    `cmd:"" help:"Mark an incident as a false alarm or a duplicate, or remove the mark."`
	Export  exportIncidentCmd  `cmd:"" help:"Save an incident as a bundle for 'triflow diagnose'."`
}

type listIncidentsCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Service  string        `help:"List only the incidents that involve the service with this name or ID."`
	State    string        `enum:"all,open,resolved" default:"all" help:"State of the incidents: ${enum}."`
	Severity []string      `enum:"info,warning,critical" help:"List only the incidents with one of these severities: ${enum}."`
	Team     string        `help:"List only the incidents of this team."`
	Since    time.Duration `help:"List only the incidents that were open within this long before now."`
}

// Run prints all matching incidents.
func (c listIncidentsCmd) Run(ctx context.Context, k *kong.Context) error {
	state := diagnosisv1.IncidentState_value["INCIDENT_STATE_"+strings.ToUpper(c.State)] // 0 matches all
	req := &diagnosisv1.ListIncidentsRequest{Service: c.Service, State: diagnosisv1.IncidentState(state), Team: c.Team}

	for _, name := range c.Severity {
		req.Severity = append(req.Severity, diagnosisv1.Severity(diagnosisv1.Severity_value["SEVERITY_"+strings.ToUpper(name)]))
	}
	if c.Since != 0 {
		req.StartTime = cli.TimestampOrNil(time.Now().Add(-c.Since.Abs()))
	}

	all, err := cli.AllPages(ctx, "incidents", c.Diagnosis().ListIncidents, req, &req.PageToken)
	if err != nil {
		return err
	}
	if len(all.GetIncidents()) == 0 {
		warnUnknownService(ctx, k.Stderr, c.ClientFlags, c.Service)
	}

	var gaps gaptext.Report
	if len(all.GetIncidents()) == 0 && !c.JSON() {
		gaps = gaptext.Check(ctx, c.Assembly(), &assemblyv1.CheckInstrumentationRequest{Service: c.Service, StartTime: req.GetStartTime()})
	}
	return c.Write(k.Stdout, all, cli.Join("\n", FormatIncidents(all.GetIncidents()), gaps.Undetected()))
}

// incidentArgs selects a gateway and an incident.
type incidentArgs struct {
	cli.ClientFlags
	ID string `arg:"" help:"ID of the incident, or a unique prefix of it."`
}

// CompleteID resolves a prefix of the incident ID.
func (a *incidentArgs) CompleteID(ctx context.Context) error { return a.CompleteIncidentID(ctx, &a.ID) }

type showIncidentCmd struct {
	incidentArgs
	ViewFlags
	Output string `short:"o" enum:"table,json,markdown" default:"table" help:"Output format: ${enum}."`
}

// Run prints the incident. The text form includes its plans, if they are available.
func (c showIncidentCmd) Run(ctx context.Context, k *kong.Context) error {
	if c.Output == "markdown" {
		return c.writeReport(ctx, k.Stdout)
	}

	resp, err := c.Diagnosis().GetIncident(ctx, connect.NewRequest(&diagnosisv1.GetIncidentRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("get incident: %w", err)
	}

	output := cli.OutputFlags{Output: c.Output}
	if err := output.Write(k.Stdout, resp.Msg, c.FormatIncident(resp.Msg.GetIncident())); err != nil || c.Output != "table" {
		return err
	}
	if plans, err := c.ListPlans(ctx, c.ID, remediationv1.RemediationState_REMEDIATION_STATE_UNSPECIFIED); err != nil {
		cli.Warn(k.Stderr, err.Error())
	} else {
		fmt.Fprint(k.Stdout, "\n", remediationcmd.FormatPlans(plans))
	}
	return nil
}

func (c showIncidentCmd) writeReport(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().GetIncidentReport(ctx, connect.NewRequest(&diagnosisv1.GetIncidentReportRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("get report: %w", err)
	}
	return cli.OutputFlags{Output: c.Output}.Write(out, resp.Msg, resp.Msg.GetMarkdown())
}

// updateArgs holds the arguments of the commands that modify an incident.
type updateArgs struct {
	incidentArgs
	cli.OutputFlags
	Comment string `help:"Note to store with the incident."`
	authorFlag
}

type ackIncidentCmd struct{ updateArgs }

// Run acknowledges the incident.
func (c ackIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().AcknowledgeIncident(ctx, connect.NewRequest(&diagnosisv1.AcknowledgeIncidentRequest{Id: c.ID, Comment: c.Comment, Author: c.Author}))
	if err != nil {
		return fmt.Errorf("acknowledge incident: %w", err)
	}
	return c.Write(out, resp.Msg, cli.Join(" ", "Acknowledged", formatUserAction(resp.Msg.GetIncident().GetAcknowledgement()))+"\n")
}

type resolveIncidentCmd struct{ updateArgs }

// Run resolves the incident.
func (c resolveIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().ResolveIncident(ctx, connect.NewRequest(&diagnosisv1.ResolveIncidentRequest{Id: c.ID, Comment: c.Comment, Author: c.Author}))
	if err != nil {
		return fmt.Errorf("resolve incident: %w", err)
	}
	return c.Write(out, resp.Msg, cli.Join(" ", "Resolved", formatUserAction(resp.Msg.GetIncident().GetManualResolution()))+"\n")
}

type exportIncidentCmd struct {
	incidentArgs
	File string `arg:"" type:"path" help:"File to write."`
}

// Run writes the bundle. Only the user can read a new file, because it contains telemetry.
func (c exportIncidentCmd) Run(ctx context.Context) error {
	client := diagnosisv1connect.NewEvidenceServiceClient(c.AnalysisClient(), c.Server)
	resp, err := client.ExportEvidence(ctx, connect.NewRequest(&diagnosisv1.ExportEvidenceRequest{IncidentId: c.ID}))
	if err != nil {
		return fmt.Errorf("export incident: %w", err)
	}
	return os.WriteFile(c.File, resp.Msg.GetBundle(), 0o600)
}

// DiagnoseRange diagnoses a time range on a server. It is "triflow diagnose" without files.
type DiagnoseRange struct {
	cli.ClientFlags
	cli.OutputFlags
	ViewFlags
	Gaps    bool      `env:"-" help:"List the gaps of the instrumentation, with their fixes."`
	Service string    `help:"Name or ID of an affected service. Defaults to all services."`
	Start   time.Time `placeholder:"TIME" help:"Start of the fault (RFC 3339 or now-2h). Defaults to 5 minutes before the end."`
	End     time.Time `placeholder:"TIME" help:"End of the time range (RFC 3339 or now-2h). Defaults to the end of the data."`
}

// Request returns the request that the flags describe.
func (c DiagnoseRange) Request() *diagnosisv1.DiagnoseRequest {
	return &diagnosisv1.DiagnoseRequest{Service: c.Service, StartTime: cli.TimestampOrNil(c.Start), EndTime: cli.TimestampOrNil(c.End)}
}

// Diagnose returns the diagnosis for a printer. Its text ends with the instrumentation gaps, other than those of ignoredRules.
func (c DiagnoseRange) Diagnose(ctx context.Context, client diagnosisv1connect.DiagnosisServiceClient, assembly assemblyv1connect.AssemblyServiceClient, p Printer, ignoredRules ...string) (Result, error) {
	resp, err := c.RequestDiagnosis(ctx, client, p)
	if err != nil {
		return Result{}, err
	}

	var gaps gaptext.Report

	if !c.JSON() {
		end := cmp.Or(resp.GetDiagnosis().GetEndTime(), c.Request().GetEndTime())
		gaps = gaptext.Check(ctx, assembly, &assemblyv1.CheckInstrumentationRequest{Service: c.Service, EndTime: end})
	}

	text := cli.Join("\n", c.FormatDiagnosis(resp), c.FormatGaps(gaps.Without(ignoredRules)))

	return Result{Message: resp, Text: text, Subjects: []*diagnosisv1.Incident{resp.GetDiagnosis()}}, nil
}

// FormatGaps returns a summary line or, with --gaps, the list.
func (c DiagnoseRange) FormatGaps(gaps gaptext.Report) string {
	if c.Gaps {
		return gaps.List()
	}
	return gaps.Summary()
}

// RequestDiagnosis returns the diagnosis, with the facts of its time range if its text or a printer needs them.
func (c DiagnoseRange) RequestDiagnosis(ctx context.Context, client diagnosisv1connect.DiagnosisServiceClient, p Printer) (*diagnosisv1.DiagnoseResponse, error) {
	req := c.Request()

	resp, err := client.Diagnose(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, fmt.Errorf("diagnose: %w", err)
	}

	if i := resp.Msg.GetDiagnosis(); i != nil && i.GetDifference() == nil && (!c.JSON() || p.NeedsFacts()) {
		facts, err := client.Diff(ctx, connect.NewRequest(&diagnosisv1.DiffRequest{StartTime: req.GetStartTime(), EndTime: req.GetEndTime(), Service: c.Service}))
		if err != nil {
			i.Warnings = append(i.Warnings, "The facts are unavailable: "+err.Error())
		} else {
			incidentreport.SetFacts(i, facts.Msg.GetDifference())
		}
	}

	return resp.Msg, nil
}
