package incidentcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Mutes holds the mute commands. Without a subcommand, it lists mutes.
type Mutes struct {
	List   listMutesCmd  `cmd:"" default:"withargs" help:"List the active mutes (default)."`
	Create createMuteCmd `cmd:"" help:"Mute the incidents that a service, namespace or environment causes."`
	End    endMuteCmd    `cmd:"" help:"End a mute now."`
}

type listMutesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the active mutes.
func (c listMutesCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().ListMutes(ctx, connect.NewRequest(new(diagnosisv1.ListMutesRequest)))
	if err != nil {
		return fmt.Errorf("list mutes: %w", err)
	}
	return c.Write(out, resp.Msg, formatMutes(resp.Msg.GetMutes()...))
}

type createMuteCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Service     string        `env:"-" help:"Name or ID of the service."`
	Namespace   string        `env:"-" help:"Kubernetes namespace or service.namespace."`
	Environment string        `env:"-" help:"Value of deployment.environment.name."`
	For         time.Duration `env:"-" required:"" xor:"end" help:"Duration of the mute, at most 30d."`
	Until       time.Time     `env:"-" required:"" xor:"end" placeholder:"TIME" help:"End of the mute (RFC 3339 or now+2h)."`
	Reason      string        `env:"-" required:"" help:"Reason for the mute, which incidents show."`
	authorFlag
	unknownFlag
}

// Run creates the mute and prints it.
func (c createMuteCmd) Run(ctx context.Context, k *kong.Context) error {
	if c.Until.IsZero() {
		c.Until = time.Now().Add(c.For)
	}

	resp, err := c.Diagnosis().CreateMute(ctx, connect.NewRequest(&diagnosisv1.CreateMuteRequest{
		Service: c.Service, Namespace: c.Namespace, Environment: c.Environment,
		Reason: c.Reason, EndTime: cli.TimestampOrNil(c.Until), Author: c.Author, AllowUnknown: c.AllowUnknown,
	}))
	if err != nil {
		return fmt.Errorf("create mute: %w", err)
	}
	warnUnmatchedMute(ctx, k.Stderr, c.ClientFlags, resp.Msg.GetMute())
	return c.Write(k.Stdout, resp.Msg, formatMutes(resp.Msg.GetMute()))
}

type endMuteCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	ID string `arg:"" help:"ID of the mute."`
}

// Run ends the mute.
func (c endMuteCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().EndMute(ctx, connect.NewRequest(&diagnosisv1.EndMuteRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("end mute: %w", err)
	}
	return c.Write(out, resp.Msg, "The mute ended at "+incidentreport.FormatTime(resp.Msg.GetMute().GetEndTime())+".\n")
}
