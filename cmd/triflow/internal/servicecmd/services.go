// Package servicecmd implements the services, graph, charges, entities and ledger commands.
package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/gaptext"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// rangeFlags selects a gateway and a time range. The server validates the range.
type rangeFlags struct {
	cli.ClientFlags
	cli.OutputFlags
	Window time.Duration `placeholder:"DURATION" help:"Length of the time range, such as 1h or 7d. Defaults to one minute for statistics and to all retained data for entities."`
	Start  time.Time     `placeholder:"TIME" help:"Start of the time range (RFC 3339 or now-2h), instead of --window."`
	End    time.Time     `placeholder:"TIME" help:"End of the time range (RFC 3339 or now-2h). Defaults to now."`
}

// bounds returns the flags as request fields, which are nil if unset.
func (f rangeFlags) bounds() (window *durationpb.Duration, start, end *timestamppb.Timestamp) {
	if f.Window != 0 {
		window = durationpb.New(f.Window)
	}
	return window, cli.TimestampOrNil(f.Start), cli.TimestampOrNil(f.End)
}

// Services prints service statistics.
type Services struct {
	rangeFlags
	Service string `arg:"" optional:"" help:"ID or name of a service whose operations, versions, instances, calls and instrumentation gaps are shown."`
}

// Run prints all services, or the details of one.
func (c Services) Run(ctx context.Context, out io.Writer) error {
	if c.Service != "" {
		return c.describe(ctx, out)
	}

	req := new(assemblyv1.ListServicesRequest)
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.Assembly().ListServices(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("list services: %w", err)
	}
	if c.JSON() || len(resp.Msg.GetServices()) == 0 {
		return c.Write(out, resp.Msg, "No services in the time range. Use --window for a longer one.\n")
	}

	states, err := c.Diagnosis().ListServiceStates(ctx, connect.NewRequest(new(diagnosisv1.ListServiceStatesRequest)))
	if err != nil {
		return fmt.Errorf("list service states: %w", err)
	}

	byID := make(map[string]*diagnosisv1.ServiceState)
	for _, s := range states.Msg.GetStates() {
		byID[s.GetServiceId()] = s
	}

	unlisted := &diagnosisv1.ServiceState{State: diagnosisv1.HealthState_HEALTH_STATE_UNKNOWN, Reason: "No recent telemetry of it has been analyzed."}

	t := cli.Table{append(redHeader("SERVICE", "KIND"), "CURRENT STATE", "REASON")}
	for _, s := range resp.Msg.GetServices() {
		state := cmp.Or(byID[s.GetId()], unlisted)
		cells := redCells(s.GetRed(), label(s.GetId()), incidentreport.EnumWord(s.GetKind()))
		t.Row(append(cells, incidentreport.EnumWord(state.GetState()), state.GetReason())...)
	}
	return c.Write(out, resp.Msg, t.Format(""))
}

func (c Services) describe(ctx context.Context, out io.Writer) error {
	req := &assemblyv1.GetServiceRequest{Service: c.Service}
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.Assembly().GetService(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("get service: %w", err)
	}

	s := resp.Msg
	t := cli.Table{redHeader("SERVICE"), redCells(s.GetService().GetRed(), label(s.GetService().GetId())), nil, redHeader("OPERATION")}
	for _, o := range s.GetOperations() {
		t.Row(redCells(o.GetRed(), o.GetName())...)
	}

	t = append(t, nil, redHeader("VERSION"))
	for _, v := range s.GetVersions() {
		version := cmp.Or(v.GetVersion(), "-")
		t.Row(redCells(v.GetRed(), version)...)
	}

	t = append(t, nil, redHeader("INSTANCE", "VERSION"))
	for _, i := range s.GetInstances() {
		id := cmp.Or(i.GetId(), "-")
		version := cmp.Or(i.GetVersion(), "-")
		t.Row(redCells(i.GetRed(), id, version)...)
	}

	var gaps gaptext.Report

	if !c.JSON() && s.GetService().GetKind() == assemblyv1.NodeKind_NODE_KIND_SERVICE {
		check := &assemblyv1.CheckInstrumentationRequest{Service: entity.ExactFilter(s.GetService().GetId())}
		check.Window, check.StartTime, check.EndTime = c.bounds()
		gaps = gaptext.Check(ctx, c.Assembly(), check)
	}

	edges := formatEdges(slices.Concat(s.GetCallers(), s.GetCallees()))
	return c.Write(out, s, cli.Join("\n", t.Format(""), edges, gaps.Details()))
}

// Graph prints the service graph.
type Graph struct{ rangeFlags }

// Run prints one row per edge.
func (c Graph) Run(ctx context.Context, out io.Writer) error {
	req := new(assemblyv1.GetGraphRequest)
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.Assembly().GetGraph(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("get service graph: %w", err)
	}
	return c.Write(out, resp.Msg, formatEdges(resp.Msg.GetEdges()))
}

func formatEdges(edges []*assemblyv1.Edge) string {
	t := cli.Table{append(redHeader("CLIENT", "SERVER"), "TRANSIT P90", "CONNECTION WAIT P90", "CONNECTION ERRORS")}
	for _, e := range edges {
		t.Row(append(redCells(e.GetRed(), label(e.GetClientId()), label(e.GetServerId())),
			durationCell(e.GetTransit().GetP90()), durationCell(e.GetConnectionWait().GetP90()), fmt.Sprint(e.GetConnectionErrors()))...)
	}
	return t.Format("")
}

// label returns the name in a service ID with its namespace and environment, such as "api (shop, prod)".
func label(id string) string { return entity.ParseService(id).Label() }

func redHeader(first ...string) []string {
	return append(first, "REQUESTS", "RATE", "ERRORS", "P50", "P90", "P99")
}

// redCells appends the statistics to first. r is nil for a service without traces.
func redCells(r *assemblyv1.Red, first ...string) []string {
	if r == nil {
		return append(first, "-", "-", "-", "-", "-", "-")
	}
	return append(first, fmt.Sprint(r.GetRequests()), fmt.Sprintf("%.2f/s", r.GetRate()), fmt.Sprintf("%.1f %%", 100*r.GetErrorRatio()),
		durationCell(r.GetP50()), durationCell(r.GetP90()), durationCell(r.GetP99()))
}

func durationCell(d *durationpb.Duration) string {
	if d == nil {
		return "-"
	}
	return d.AsDuration().Round(10 * time.Microsecond).String()
}
