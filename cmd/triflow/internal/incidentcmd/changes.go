package incidentcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/changelist"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Changes holds the change commands. Without a subcommand, it lists changes.
type Changes struct {
	List   listChangesCmd  `cmd:"" default:"withargs" help:"List reported changes, the changes of incidents and the deploys seen in telemetry, latest first (default)."`
	Report reportChangeCmd `cmd:"" help:"Report a deploy, configuration change or feature flag change."`
}

type listChangesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Service string `help:"List only the changes of the service with this name or ID."`
}

// Run prints the matching changes.
func (c listChangesCmd) Run(ctx context.Context, k *kong.Context) error {
	req := &diagnosisv1.ListChangesRequest{Service: c.Service}
	all, err := cli.AllPages(ctx, "changes", c.Diagnosis().ListChanges, req, &req.PageToken)
	if err != nil {
		return err
	}

	// An incident also has changes of services that it does not affect.
	incidentQuery := &diagnosisv1.ListIncidentsRequest{PageSize: 200}
	incidents, err := cli.AllPages(ctx, "incidents", c.Diagnosis().ListIncidents, incidentQuery, &incidentQuery.PageToken)
	if err != nil {
		return err
	}

	query := &assemblyv1.ListEntitiesRequest{Kind: assemblyv1.EntityKind_ENTITY_KIND_VERSION, Service: c.Service, PageSize: 1000}
	versions, err := cli.AllPages(ctx, "versions", c.Assembly().ListEntities, query, &query.PageToken)
	if err != nil {
		cli.Warn(k.Stderr, "deploys seen in telemetry may be missing: "+err.Error())
	}

	all.Changes = changelist.Merge(c.Service, all.GetChanges(), incidents.GetIncidents(), versions.GetEntities())
	if len(all.GetChanges()) == 0 {
		warnUnknownService(ctx, k.Stderr, c.ClientFlags, c.Service)
	}
	return c.Write(k.Stdout, all, formatChanges(all.GetChanges()))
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
	Time            time.Time `placeholder:"TIME" help:"Time of the change (RFC 3339 or now-2h). Defaults to now."`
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
	return c.Write(out, resp.Msg, formatChanges([]*diagnosisv1.Change{resp.Msg.GetChange()}))
}
