package incidentcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidenttext"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Changes holds the change commands. Without a subcommand, it lists changes.
type Changes struct {
	List   listChangesCmd  `cmd:"" default:"withargs" help:"List reported changes, latest first (default)."`
	Report reportChangeCmd `cmd:"" help:"Report a deploy, configuration change or feature flag change."`
}

type listChangesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Service string `help:"List only the changes of the service with this name or ID."`
}

// Run prints all matching changes.
func (c listChangesCmd) Run(ctx context.Context, out io.Writer) error {
	req := &diagnosisv1.ListChangesRequest{Service: c.Service}
	all := new(diagnosisv1.ListChangesResponse)
	for {
		resp, err := c.Diagnosis().ListChanges(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list changes: %w", err)
		}
		all.Changes = append(all.Changes, resp.Msg.GetChanges()...)
		if req.PageToken = resp.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			return c.Write(out, all, incidenttext.Changes(all.GetChanges()))
		}
	}
}

type reportChangeCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Kind    string `arg:"" enum:"deploy,config,flag" help:"Kind of change: ${enum}."`
	Service string `arg:"" help:"Name or ID of the changed service."`
	// In a deploy pipeline, TRIFLOW_VERSION is likely to hold the version of Triflow itself.
	Version         string    `env:"-" help:"Version after a deploy."`
	PreviousVersion string    `help:"Version before a deploy."`
	Description     string    `help:"What changed, such as the name and value of a flag."`
	Time            time.Time `placeholder:"TIME" help:"Time of the change in RFC 3339 format. Defaults to now."`
}

// Run reports the change and prints it as stored.
func (c reportChangeCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().ReportChange(ctx, connect.NewRequest(&diagnosisv1.ReportChangeRequest{
		Kind:    diagnosisv1.ChangeKind(diagnosisv1.ChangeKind_value["CHANGE_KIND_"+strings.ToUpper(c.Kind)]),
		Service: c.Service, Time: cli.TimestampOrNil(c.Time),
		Version: c.Version, PreviousVersion: c.PreviousVersion, Description: c.Description,
	}))
	if err != nil {
		return fmt.Errorf("report change: %w", err)
	}
	return c.Write(out, resp.Msg, incidenttext.Changes([]*diagnosisv1.Change{resp.Msg.GetChange()}))
}
