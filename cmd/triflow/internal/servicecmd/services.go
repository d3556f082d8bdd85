// Package servicecmd implements the services, graph, entities and ledger commands.
package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// rangeFlags selects a gateway and a time range. The server validates the range.
type rangeFlags struct {
	cli.ClientFlags
	cli.OutputFlags
	Window time.Duration `placeholder:"DURATION" help:"Length of the time range, such as 1h or 7d. Defaults to one minute for statistics and to all retained data for entities."`
	Start  time.Time     `placeholder:"TIME" help:"Start of the time range in RFC 3339 format, instead of --window."`
	End    time.Time     `placeholder:"TIME" help:"End of the time range in RFC 3339 format. Defaults to now."`
}

func (f rangeFlags) assembly() assemblyv1connect.AssemblyServiceClient {
	return assemblyv1connect.NewAssemblyServiceClient(f.Client(), f.Server)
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
	Service string `arg:"" optional:"" help:"ID or name of a service whose operations, versions, instances and calls are shown."`
}

// Run prints all services, or the details of one.
func (c Services) Run(ctx context.Context, out io.Writer) error {
	if c.Service != "" {
		return c.describe(ctx, out)
	}
	req := new(assemblyv1.ListServicesRequest)
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.assembly().ListServices(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("list services: %w", err)
	}
	if c.JSON() {
		return c.Write(out, resp.Msg, "")
	}
	if len(resp.Msg.GetServices()) == 0 {
		_, err := fmt.Fprintln(out, "No services in the time range. Use --window for a longer one.")
		return err
	}
	states, err := c.states(ctx)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "SERVICE\tKIND\t%s\tCURRENT STATE\tREASON\n", redHeader)
	for _, s := range resp.Msg.GetServices() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", s.GetId(), cli.EnumWord(s.GetKind(), "NODE_KIND_"), redCells(s.GetRed()), cmp.Or(states[s.GetId()], "unknown\t"))
	}
	return w.Flush()
}

// states returns the state and reason cells by service ID.
func (c Services) states(ctx context.Context) (map[string]string, error) {
	resp, err := c.Diagnosis().ListServiceStates(ctx, connect.NewRequest(new(diagnosisv1.ListServiceStatesRequest)))
	if err != nil {
		return nil, fmt.Errorf("list service states: %w", err)
	}
	cells := make(map[string]string)
	for _, s := range resp.Msg.GetStates() {
		cells[s.GetServiceId()] = cli.EnumWord(s.GetState(), "HEALTH_STATE_") + "\t" + s.GetReason()
	}
	return cells, nil
}

func (c Services) describe(ctx context.Context, out io.Writer) error {
	req := &assemblyv1.GetServiceRequest{Service: c.Service}
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.assembly().GetService(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("get service: %w", err)
	}
	if c.JSON() {
		return c.Write(out, resp.Msg, "")
	}
	w, s := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), resp.Msg
	fmt.Fprintf(w, "SERVICE\t%s\n%s\t%s\n", redHeader, s.GetService().GetId(), redCells(s.GetService().GetRed()))
	fmt.Fprintf(w, "\nOPERATION\t%s\n", redHeader)
	for _, o := range s.GetOperations() {
		fmt.Fprintf(w, "%s\t%s\n", o.GetName(), redCells(o.GetRed()))
	}
	fmt.Fprintf(w, "\nVERSION\t%s\n", redHeader)
	for _, v := range s.GetVersions() {
		fmt.Fprintf(w, "%s\t%s\n", cmp.Or(v.GetVersion(), "-"), redCells(v.GetRed()))
	}
	fmt.Fprintf(w, "\nINSTANCE\tVERSION\t%s\n", redHeader)
	for _, i := range s.GetInstances() {
		fmt.Fprintf(w, "%s\t%s\t%s\n", cmp.Or(i.GetId(), "-"), cmp.Or(i.GetVersion(), "-"), redCells(i.GetRed()))
	}
	fmt.Fprintln(w)
	printEdges(w, append(s.GetCallers(), s.GetCallees()...))
	return w.Flush()
}

// Graph prints the service graph.
type Graph struct{ rangeFlags }

// Run prints one row per edge.
func (c Graph) Run(ctx context.Context, out io.Writer) error {
	req := new(assemblyv1.GetGraphRequest)
	req.Window, req.StartTime, req.EndTime = c.bounds()
	resp, err := c.assembly().GetGraph(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("get service graph: %w", err)
	}
	if c.JSON() {
		return c.Write(out, resp.Msg, "")
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printEdges(w, resp.Msg.GetEdges())
	return w.Flush()
}

func printEdges(w io.Writer, edges []*assemblyv1.Edge) {
	fmt.Fprintf(w, "CLIENT\tSERVER\t%s\tTRANSIT P90\tCONNECTION WAIT P90\tCONNECTION ERRORS\n", redHeader)
	for _, e := range edges {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\n", e.GetClientId(), e.GetServerId(), redCells(e.GetRed()),
			durationCell(e.GetTransit().GetP90()), durationCell(e.GetConnectionWait().GetP90()), e.GetConnectionErrors())
	}
}

const redHeader = "REQUESTS\tRATE\tERRORS\tP50\tP90\tP99"

func redCells(r *assemblyv1.Red) string {
	return fmt.Sprintf("%d\t%.2f/s\t%.1f %%\t%s\t%s\t%s", r.GetRequests(), r.GetRate(), 100*r.GetErrorRatio(),
		durationCell(r.GetP50()), durationCell(r.GetP90()), durationCell(r.GetP99()))
}

func durationCell(d *durationpb.Duration) string {
	if d == nil {
		return "-"
	}
	return d.AsDuration().Round(10 * time.Microsecond).String()
}
