package incidentcmd

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// DiffFlags selects the facts that "triflow diff" prints.
type DiffFlags struct {
	cli.OutputFlags
	Start       time.Time `env:"-" placeholder:"TIME" help:"Start of the period (RFC 3339 or now-2h). Defaults to 5 minutes before the end."`
	End         time.Time `env:"-" placeholder:"TIME" help:"End of the period (RFC 3339 or now-2h). Defaults to the end of the data."`
	Service     string    `env:"-" help:"Name or ID of a service. Its dependencies are included."`
	Route       string    `env:"-" help:"Route or span name of requests. The operations that they call are included."`
	Environment string    `env:"-" help:"Value of deployment.environment.name."`
	Limit       int32     `env:"-" default:"25" help:"Maximum number of facts, up to 200."`
}

// Compare returns the facts.
func (c DiffFlags) Compare(ctx context.Context, client diagnosisv1connect.DiagnosisServiceClient) (Result, error) {
	resp, err := client.Diff(ctx, connect.NewRequest(&diagnosisv1.DiffRequest{
		StartTime: cli.TimestampOrNil(c.Start), EndTime: cli.TimestampOrNil(c.End),
		Service: c.Service, Route: c.Route, Environment: c.Environment, Limit: c.Limit,
	}))
	if err != nil {
		return Result{}, fmt.Errorf("compare: %w", err)
	}

	d := resp.Msg.GetDifference()

	return Result{Message: resp.Msg, Text: formatDifference(d, len(d.GetFacts())), Subjects: []*diagnosisv1.Incident{{Difference: d}}}, nil
}

// formatDifference returns up to limit facts as rows, and marks the notable ones with an asterisk. It returns "" if d is nil.
func formatDifference(d *diagnosisv1.Difference, limit int) string {
	if d == nil {
		return ""
	}

	var b strings.Builder

	fmt.Fprintln(&b, cli.Join(" ", cli.SingleLine(d.GetSummary()), incidentreport.DescribePeriods(d)))

	for _, warning := range d.GetWarnings() {
		fmt.Fprintf(&b, "  Note: %s\n", cli.SingleLine(warning))
	}

	var t factTable

	listed := d.GetFacts()[:min(limit, len(d.GetFacts()))]
	for _, f := range listed {
		mark := "-"
		if f.GetNotable() {
			mark = "*"
		}

		t.add(mark, f, math.MaxInt)
	}

	if more := int(d.GetOmittedFacts()) + len(d.GetFacts()) - len(listed); more > 0 {
		t.addNote("", fmt.Sprintf("and %d more", more))
	}

	return b.String() + t.format(0)
}
