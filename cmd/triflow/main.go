// Command triflow ingests and samples OpenTelemetry data, detects incidents, finds their root
// causes and proposes remediations. "triflow all" runs all services in one process.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"
)

// version is set by the linker.
var version = "unversioned"

// Exit codes.
const (
	exitFailed = 1
	exitUsage  = 2
)

// cli defines the command line. Kong calls the Run method of the selected command.
type cli struct {
	Config kong.ConfigFlag `help:"YAML configuration file. Flags and environment variables override it." placeholder:"FILE" env:"TRIFLOW_CONFIG"`

	All            allCmd            `cmd:"" help:"Run all services in one process."`
	Ingestion      ingestionCmd      `cmd:"" set:"port_suffix=01" help:"Run the ingestion service, which receives and routes OTLP."`
	Sampling       samplingCmd       `cmd:"" set:"port_suffix=02" help:"Run the sampling service, which replicates tail sampling decisions."`
	Assembly       assemblyCmd       `cmd:"" set:"port_suffix=03" help:"Run the assembly service, which assembles and stores traces."`
	Logs           logsGroup         `cmd:"" set:"port_suffix=04" help:"Run the logs service, or analyze logs."`
	Anomaly        anomalyCmd        `cmd:"" set:"port_suffix=05" help:"Run the anomaly service, which stores metrics and detects anomalies."`
	Diagnosis      diagnosisCmd      `cmd:"" set:"port_suffix=06" help:"Run the diagnosis service, which finds the root causes of incidents."`
	Remediation    remediationCmd    `cmd:"" set:"port_suffix=07" help:"Run the remediation service, which plans and executes approved actions."`
	Gateway        gatewayCmd        `cmd:"" help:"Run the gateway, which serves REST, Connect, gRPC and the web UI."`
	Shop           shopCmd           `cmd:"" help:"Run the demo shop, which generates telemetry for twelve services."`
	Policies       policiesCmd       `cmd:"" help:"Import, validate, test and apply sampling policies."`
	Documents      documentsCmd      `cmd:"" help:"Manage versioned documents, such as policies and agent configuration."`
	Services       servicesCmd       `cmd:"" help:"Print request statistics of all services, or the details of one."`
	Graph          graphCmd          `cmd:"" help:"Print the calls between services and to their dependencies."`
	Entities       entitiesCmd       `cmd:"" help:"List the services, instances, hosts, workloads and dependencies seen in telemetry."`
	Anomalies      anomaliesCmd      `cmd:"" help:"List anomalies by entity, or show and localize one."`
	Incidents      incidentsCmd      `cmd:"" help:"List, inspect and export incidents, and confirm or correct their causes."`
	Changes        changesCmd        `cmd:"" help:"Report and list deploys, configuration changes and feature flag changes."`
	Diagnose       diagnoseCmd       `cmd:"" help:"Find incidents and their causes in OTLP files or an evidence bundle, without a server."`
	Ledger         ledgerCmd         `cmd:"" help:"Print how many spans, log records and metric points were accepted, stored and discarded."`
	Trace          traceCmd          `cmd:"" help:"Analyze trace files: span tree, critical path, flame graph and warnings."`
	Detect         detectCmd         `cmd:"" help:"Detect anomalies in a CSV file of one or more time series."`
	Localize       localizeCmd       `cmd:"" help:"Find the attribute combinations that account for an anomaly."`
	Availability   availabilityCmd   `cmd:"" help:"Calculate availability from MTBF and MTTR."`
	AttestationKey attestationKeyCmd `cmd:"" help:"Print an ingestion instance's public attestation key, generating it if needed."`
	Settings       configCmd         `cmd:"" name:"config" help:"Print the effective configuration of all services."`
	Docs           docsCmd           `cmd:"" hidden:"" help:"Generate the CLI reference."`
	Version        versionCmd        `cmd:"" help:"Print the version."`
}

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes a command line and returns the exit code.
func run(args []string, stdout, stderr io.Writer) int {
	exitCode := -1
	parser, err := newParser(stdout, stderr, func(code int) { exitCode = code })
	if err != nil {
		fmt.Fprintln(stderr, "triflow:", err)
		return exitUsage
	}
	ctx, err := parser.Parse(args)
	if exitCode >= 0 { // --help was printed
		return exitCode
	}
	if err != nil {
		fmt.Fprintf(stderr, "triflow: %v\n", err)
		if at := new(kong.ParseError); errors.As(err, &at) {
			fmt.Fprintf(stderr, "See `triflow %s`.\n", helpArgs(at.Context))
		}
		return exitUsage
	}
	// Ignoring one of these variables would silently disable authentication or TLS.
	for name, want := range map[string]string{"TRIFLOW_ACCESS": "TRIFLOW_AUTH_FILE", "TRIFLOW_ROLES_CA_FILE": "TRIFLOW_INTERNAL_TLS_CA_FILE"} {
		if os.Getenv(name) != "" {
			fmt.Fprintf(stderr, "triflow: %s is not supported; use %s\n", name, want)
			return exitUsage
		}
	}
	signalCtx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(signalCtx, stop) // a second Ctrl-C exits immediately
	ctx.BindTo(signalCtx, (*context.Context)(nil))
	if err := ctx.Run(ctx); err != nil {
		fmt.Fprintf(stderr, "triflow: %v\n", err)
		return exitFailed
	}
	return 0
}

func newParser(stdout, stderr io.Writer, exit func(int)) (*kong.Kong, error) {
	return kong.New(&cli{},
		kong.Name("triflow"), kong.Description("Tail sampling, root cause analysis and remediation for OpenTelemetry."),
		kong.Writers(stdout, stderr), kong.Exit(exit),
		kong.DefaultEnvars("TRIFLOW"), kong.Configuration(loadYAML),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: 120}),
		kong.BindTo(stdout, (*io.Writer)(nil)))
}

// helpArgs returns the arguments that print help for the command being parsed.
func helpArgs(ctx *kong.Context) string {
	if at := ctx.Selected(); at != nil {
		return at.Path() + " --help"
	}
	return "--help"
}

type versionCmd struct{}

// Run prints the version.
func (versionCmd) Run(out io.Writer) error {
	_, err := fmt.Fprintln(out, "triflow", version)
	return err
}
