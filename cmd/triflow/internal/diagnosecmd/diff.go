package diagnosecmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/opinion/chat"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	"github.com/triflow/triflow/services/diagnosis"
)

// serverFlags is unexported for the same reason as diagnoseRange.
type serverFlags = cli.ClientFlags

// Diff compares a period with the time before it, in files or on a server.
type Diff struct {
	serverFlags
	incidentcmd.DiffFlags
	Prompt bool        `env:"-" help:"Print the text that a language model would be sent, and send nothing."`
	Model  chat.Config `embed:"" prefix:"diagnosis-model-"`
	Paths  []string    `arg:"" optional:"" name:"path" help:"Files or directories, as for 'triflow diagnose'. Without them, the server is asked."`
}

// Help returns the long help text.
func (*Diff) Help() string {
	return "The facts are ordered by importance. An asterisk marks those that a healthy system rarely has."
}

// Validate rejects the flags that would be ignored.
func (c *Diff) Validate(k *kong.Context) error {
	if err := checkPromptFormat(c.Prompt, c.OutputFlags); err != nil {
		return err
	}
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
func (c *Diff) Run(ctx context.Context, k *kong.Context, out io.Writer, runServices RunServices) error {
	printer := incidentcmd.Printer{OutputFlags: c.OutputFlags, Model: c.Model, OnlyPrompts: c.Prompt}

	var (
		result incidentcmd.Result
		err    error
	)

	if len(c.Paths) == 0 {
		printer.Server = &c.serverFlags
		result, err = c.Compare(ctx, c.Diagnosis())
	} else {
		result, err = c.compareFiles(ctx, k.Stderr, runServices)
	}

	if err != nil {
		return err
	}

	return printer.Print(ctx, out, result)
}

// checkPromptFormat rejects --prompt with JSON output.
func checkPromptFormat(onlyPrompts bool, output cli.OutputFlags) error {
	if onlyPrompts && output.JSON() {
		return errors.New("--prompt cannot be combined with -o json")
	}

	return nil
}

func (c *Diff) compareFiles(ctx context.Context, stderr io.Writer, runServices RunServices) (result incidentcmd.Result, err error) {
	progress := offline.NewProgress(stderr)

	in, err := offline.Read(ctx, c.Paths, progress)
	if err != nil {
		return result, err
	}
	defer in.Close()

	cli.Warn(stderr, in.Warnings...)
	if in.Bundle != nil {
		return result, fmt.Errorf("%s is an evidence bundle, which has no raw telemetry", in.BundlePath)
	}

	err = runServices(ctx, settings.Defaults[diagnosis.Config](), stderr, func(ctx context.Context, services offline.Services) error {
		warnings, err := offline.Send(ctx, services, in, progress)
		if err != nil {
			return err
		}

		cli.Warn(stderr, warnings...)

		result, err = c.Compare(ctx, diagnosisv1connect.NewDiagnosisServiceClient(services.Client, offline.GatewayURL))

		return err
	})

	return result, err
}
