package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Statements prints the statements of a database by their total time.
type Statements struct {
	cli.ClientFlags
	cli.OutputFlags
	Dependency string    `arg:"" help:"ID or name of the database, such as postgresql@db."`
	Caller     string    `placeholder:"SERVICE" help:"Read only the traces that pass through this service."`
	End        time.Time `placeholder:"TIME" help:"Read the latest traces before this time (RFC 3339 or now-2h). Defaults to now."`
}

// Run prints one row per statement.
func (c Statements) Run(ctx context.Context, out io.Writer) error {
	traces := &assemblyv1.SearchTracesRequest{Service: c.Caller, EndTime: timestamppb.New(cmp.Or(c.End, time.Now()))}

	resp, err := c.Assembly().ListStatements(ctx, connect.NewRequest(&assemblyv1.ListStatementsRequest{Dependency: c.Dependency, Traces: traces}))
	if err != nil {
		return fmt.Errorf("list statements: %w", err)
	}
	return c.Write(out, resp.Msg, formatStatements(resp.Msg))
}

func formatStatements(resp *assemblyv1.ListStatementsResponse) string {
	read := resp.GetTraces().GetTraces()
	if len(resp.GetStatements()) == 0 {
		return fmt.Sprintf("The latest %d stored traces have no statement to this dependency. Use --caller to read those of its client.\n", read)
	}

	seconds := func(s float64) string {
		return time.Duration(s * float64(time.Second)).Round(10 * time.Microsecond).String()
	}

	t := cli.Table{{"TOTAL", "CALLS", "FAILED", "MEAN", "MAX", "STATEMENT"}}
	for _, s := range resp.GetStatements() {
		t.Row(seconds(s.GetSeconds()), fmt.Sprintf("%.0f", s.GetCalls()), fmt.Sprintf("%.0f", s.GetFailedCalls()),
			seconds(s.GetSeconds()/s.GetCalls()), seconds(s.GetMaxDuration().AsDuration().Seconds()), s.GetText())
	}
	return t.Format("") + fmt.Sprintf("\nEstimated from the latest %d stored traces. A sampling policy can hide statements.\n", read)
}
