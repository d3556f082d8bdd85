package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// serverFlags is unexported for the same reason as diagnoseRange.
type serverFlags = cli.ClientFlags

// diffCmd compares a period with the time before it, in files or on a server.
type diffCmd struct {
	serverFlags
	incidentcmd.DiffFlags
	Paths []string `arg:"" optional:"" name:"path" help:"Files or directories, as for 'triflow diagnose'. Without them, the server is asked."`
}

// Help returns the long help text.
func (*diffCmd) Help() string {
	return "The facts are ordered by importance. An asterisk marks those that a healthy system rarely has."
}

// Validate rejects the flags that would be ignored.
func (c *diffCmd) Validate(k *kong.Context) error {
	if len(c.Paths) == 0 {
		return c.serverFlags.Validate()
	}

	for _, name := range []string{"server", "token-file", "tenant", "ca-file"} {
		if explicitFlags(k)[name] {
			return fmt.Errorf("--%s cannot be combined with files", name)
		}
	}

	return nil
}

// Run prints the facts to standard output and warnings to standard error.
func (c *diffCmd) Run(ctx context.Context, k *kong.Context, out io.Writer) error {
	if len(c.Paths) == 0 {
		return c.Print(ctx, c.Diagnosis(), out)
	}

	progress := offline.NewProgress(k.Stderr)

	in, err := offline.Read(ctx, c.Paths, progress)
	if err != nil {
		return err
	}
	defer in.Close()

	cli.Warn(k.Stderr, in.Warnings...)
	if in.Bundle != nil {
		return fmt.Errorf("%s is an evidence bundle, which has no raw telemetry", in.BundlePath)
	}

	// Print after the cleanup, because a write to a closed pipe terminates the process.
	var result bytes.Buffer

	// The input never ends, so that no time is spent on finding incidents.
	inputEnd := make(chan struct{})

	err = runOffline(ctx, settings.Defaults[allCmd]().Diagnosis, inputEnd, k.Stderr, func(ctx context.Context, client *http.Client) error {
		warnings, err := offline.Send(ctx, client, in, progress)
		if err != nil {
			return err
		}

		cli.Warn(k.Stderr, warnings...)
		if err := offline.AwaitCounts(ctx, client); err != nil {
			return err
		}

		return c.Print(ctx, diagnosisv1connect.NewDiagnosisServiceClient(client, offline.GatewayURL), &result)
	})
	_, writeErr := result.WriteTo(out)

	return errors.Join(err, writeErr)
}
