package servicecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Charges prints the owners of the time and the failures of entry operations.
type Charges struct {
	rangeFlags
	Service string `arg:"" optional:"" help:"ID or name of the service at which the requests enter. Defaults to all services."`
	Owner   string `placeholder:"SERVICE" help:"Show only operations with a charge to this service or dependency, given by ID or name."`
}

// Run prints a heading and a table for each entry operation.
func (c Charges) Run(ctx context.Context, out io.Writer) error {
	req := &assemblyv1.ListChargesRequest{Service: c.Service, Owner: c.Owner}
	req.Window, req.StartTime, req.EndTime = c.bounds()

	resp, err := c.Assembly().ListCharges(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("list charges: %w", err)
	}

	if len(resp.Msg.GetEntries()) == 0 {
		return c.Write(out, resp.Msg, c.emptyMessage())
	}
	return c.Write(out, resp.Msg, formatCharges(resp.Msg))
}

func (c Charges) emptyMessage() string {
	if c.Service != "" && c.Owner == "" {
		return "No requests entered at this service in the time range. Use --owner for those that pass through it.\n"
	}
	return "No charges in the time range. Use --window for a longer one.\n"
}

func formatCharges(resp *assemblyv1.ListChargesResponse) string {
	var sections []string
	for _, entry := range resp.GetEntries() {
		sections = append(sections, cli.Section(entryHeading(entry), chargeTable(entry)))
	}

	if resp.GetTruncated() {
		sections = append(sections, "The operations or charges with the least time are omitted.\n")
	}
	return strings.Join(sections, "\n")
}

func entryHeading(entry *assemblyv1.EntryOperation) string {
	unit := "requests"
	if entry.GetRequests() == 1 {
		unit = "request"
	}

	heading := fmt.Sprintf("%s %s: %d %s, %d failed", label(entry.GetServiceId()), entry.GetSpanName(), entry.GetRequests(), unit, entry.GetFailed())
	if entry.GetRejected() > 0 {
		heading += fmt.Sprintf(", %d rejected", entry.GetRejected())
	}
	if entry.GetTimedRequests() > 0 {
		heading += ", mean " + timePerRequest(entry, entry.GetSeconds())
	}
	return heading
}

// chargeTable has columns for rejected and degraded requests only if there are any.
func chargeTable(entry *assemblyv1.EntryOperation) cli.Table {
	hasRejections := entry.GetRejected() > 0
	header := []string{"OWNER", "PART", "TIME/REQUEST", "SHARE", "CALLS/REQUEST", "FAILED", "UNFINISHED"}
	if hasRejections {
		header = append(header, "REJECTED")
	}

	hasDegraded := slices.ContainsFunc(entry.GetCharges(), func(c *assemblyv1.Charge) bool { return c.GetDegraded() > 0 })
	if hasDegraded {
		header = append(header, "DEGRADED")
	}

	t := cli.Table{header}
	for _, c := range entry.GetCharges() {
		cells := []string{
			label(c.GetOwnerId()),
			partCell(c),
			timePerRequest(entry, c.GetSeconds()),
			shareCell(entry, c),
			callsPerRequest(entry, c),
			fmt.Sprint(c.GetFailed()),
			fmt.Sprint(c.GetUnfinished()),
		}
		if hasRejections {
			cells = append(cells, fmt.Sprint(c.GetRejected()))
		}
		if hasDegraded {
			cells = append(cells, fmt.Sprint(c.GetDegraded()))
		}
		t.Row(cells...)
	}
	return t
}

// partCell includes the name of the client, because an owner has one charge for each of its clients.
func partCell(c *assemblyv1.Charge) string {
	part := incidentreport.EnumWord(c.GetPart())
	if c.GetClientId() == "" {
		return part
	}
	return part + " from " + entity.ServiceName(c.GetClientId())
}

func timePerRequest(entry *assemblyv1.EntryOperation, seconds float64) string {
	if entry.GetTimedRequests() == 0 {
		return "-"
	}

	mean := seconds / float64(entry.GetTimedRequests())
	return durationCell(durationpb.New(time.Duration(mean * float64(time.Second))))
}

func shareCell(entry *assemblyv1.EntryOperation, c *assemblyv1.Charge) string {
	if entry.GetSeconds() == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f %%", 100*c.GetSeconds()/entry.GetSeconds())
}

func callsPerRequest(entry *assemblyv1.EntryOperation, c *assemblyv1.Charge) string {
	if entry.GetTimedRequests() == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", float64(c.GetCalls())/float64(entry.GetTimedRequests()))
}
