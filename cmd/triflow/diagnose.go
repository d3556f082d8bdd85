package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
	"github.com/triflow/triflow/services/diagnosis"
)

// diagnoseRange is unexported so that Kong does not validate it when embedded. With files, an invalid
// TRIFLOW_SERVER is irrelevant.
type diagnoseRange = incidentcmd.DiagnoseRange

// diagnoseCmd finds incidents and their causes in files or, without files, on a server.
type diagnoseCmd struct {
	diagnoseRange
	Paths     []string         `arg:"" optional:"" name:"path" help:"OTLP files (JSON, JSON lines or protobuf, optionally gzip or zstd), directories of them, or one evidence bundle."`
	Diagnosis diagnosis.Config `embed:"" prefix:"diagnosis-"`
}

// Help returns the long help text.
func (*diagnoseCmd) Help() string {
	return `Without files, the server explains the time range, whether or not it has an incident.

With files, no server is needed. The command prints the incidents that involve --service, and the messages that they would have caused. With --start or --end, it explains that time range instead.`
}

// Validate rejects the flags that would be ignored. It allows them in the environment and the
// configuration file, which other commands share.
func (c *diagnoseCmd) Validate(k *kong.Context) error {
	hasFiles := len(c.Paths) > 0
	for _, p := range k.Path {
		if p.Flag == nil || p.Resolved {
			continue
		}

		name := p.Flag.Name
		if hasFiles && slices.Contains([]string{"server", "token-file", "tenant", "ca-file"}, name) {
			return fmt.Errorf("--%s cannot be combined with files", name)
		}
		if !hasFiles && strings.HasPrefix(name, "diagnosis-") {
			return fmt.Errorf("--%s requires files", name)
		}
	}

	if hasFiles {
		return nil
	}
	return c.ClientFlags.Validate()
}

// Run prints the result to standard output and warnings to standard error.
func (c *diagnoseCmd) Run(ctx context.Context, k *kong.Context, out io.Writer) error {
	if len(c.Paths) == 0 {
		return c.diagnoseRange.Run(ctx, out)
	}

	progress := offline.NewProgress(k.Stderr)

	in, err := offline.Read(ctx, c.Paths, progress)
	if err != nil {
		return err
	}
	defer in.Close()

	cli.Warn(k.Stderr, in.Warnings...)
	if in.Bundle != nil {
		if err := c.analyzeBundle(out, in.Bundle); err != nil {
			return fmt.Errorf("%s: %w", in.BundlePath, err)
		}
		return nil
	}
	// Print after the cleanup, because a write to a closed pipe terminates the process.
	var result bytes.Buffer

	inputEnd := make(chan struct{})
	err = runOffline(ctx, c.Diagnosis, inputEnd, k.Stderr, func(ctx context.Context, client *http.Client) error {
		warnings, err := offline.Send(ctx, client, in, progress)
		if err != nil {
			return err
		}
		cli.Warn(k.Stderr, warnings...)
		close(inputEnd)

		if err := offline.AwaitAnalysis(ctx, client, progress); err != nil {
			return err
		}
		return c.analyzeStored(ctx, &result, k.Stderr, client)
	})
	_, writeErr := result.WriteTo(out)
	return errors.Join(err, writeErr)
}

func (c *diagnoseCmd) hasRange() bool { return !c.Start.IsZero() || !c.End.IsZero() }

func (c *diagnoseCmd) analyzeBundle(out io.Writer, bundle []byte) error {
	if c.hasRange() {
		resp, err := diagnosis.DiagnoseBundle(c.Diagnosis, bundle, c.Request())
		if err != nil {
			return err
		}
		return c.Write(out, resp, incidentcmd.FormatDiagnosis(resp))
	}

	incidents, err := diagnosis.AnalyzeBundle(c.Diagnosis, bundle)
	if err != nil {
		return err
	}
	return c.writeIncidents(out, incidents, offline.Caveats{})
}

func (c *diagnoseCmd) analyzeStored(ctx context.Context, out, stderr io.Writer, httpClient *http.Client) error {
	client := diagnosisv1connect.NewDiagnosisServiceClient(httpClient, offline.GatewayURL)
	if c.hasRange() {
		resp, err := client.Diagnose(ctx, connect.NewRequest(c.Request()))
		if err != nil {
			return fmt.Errorf("diagnose: %w", err)
		}
		return c.WriteDiagnosis(ctx, out, assemblyv1connect.NewAssemblyServiceClient(httpClient, offline.GatewayURL), resp.Msg)
	}

	incidents, err := offline.Incidents(ctx, client)
	if err != nil {
		return err
	}

	caveats, err := offline.FindCaveats(ctx, httpClient, c.Service, incidents)
	if err != nil {
		return err
	}
	if c.JSON() {
		cli.Warn(stderr, caveats.Warnings()...)
	}
	return c.writeIncidents(out, incidents, caveats)
}

// writeIncidents prints a table of the incidents that involve --service, their messages, their details and
// the caveats.
func (c *diagnoseCmd) writeIncidents(out io.Writer, all []*diagnosisv1.Incident, caveats offline.Caveats) error {
	matchesService := func(id string) bool { return entity.MatchService(c.Service, id) }
	var incidents []*diagnosisv1.Incident
	for _, i := range all {
		if slices.ContainsFunc(i.GetServiceIds(), matchesService) {
			incidents = append(incidents, i)
		}
	}

	// "No incidents" would read as an all-clear, so a caveat replaces it.
	var sections []string
	if len(incidents) > 0 || caveats.Text() == "" {
		sections = append(sections, incidentcmd.FormatIncidents(incidents))
	}

	sections = append(sections, incidentcmd.FormatMessages(incidents))

	for _, i := range incidents {
		sections = append(sections, incidentcmd.FormatIncident(i))
	}

	sections = append(sections, caveats.Text(), caveats.Gaps.Summary())
	return c.Write(out, &diagnosisv1.ListIncidentsResponse{Incidents: incidents}, cli.Join("\n", sections...))
}

// runOffline calls use while all services run on a temporary directory and an in-memory network. Only
// diagnosis is configurable, so the settings of a server cannot forward telemetry or run playbooks.
// The analysis begins after inputEnd is closed.
func runOffline(ctx context.Context, cfg diagnosis.Config, inputEnd <-chan struct{}, stderr io.Writer, use func(context.Context, *http.Client) error) (err error) {
	all := settings.Defaults[allCmd]()
	all.Diagnosis = cfg
	all.LogLevel = "error"
	all.Ingestion.Durability = "none"
	all.Ingestion.HTTP, all.Gateway.Listen = offline.OTLPAddress, offline.GatewayAddress
	all.Sampling.OpAMP = ""
	all.Sampling.RemoteGRPC = ""
	all.Sampling.RemoteHTTP = ""
	p, err := newProcess("all", all.commonFlags, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	var network offline.Network
	p.listen = network.Listen
	p.inputEnd = inputEnd
	if _, err := all.addServices(p); err != nil {
		return err
	}
	if _, err := p.gateway(all.Gateway, nil); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	result := errors.New("stopped before the services were ready")
	err = p.run(ctx, func(ctx context.Context) {
		defer stop()

		client := network.Client()
		defer client.CloseIdleConnections()

		result = use(ctx, client)
	})
	return errors.Join(err, result)
}
