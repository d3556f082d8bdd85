// Command triflow ingests and samples OpenTelemetry data, detects incidents, finds their root
// causes and proposes remediations. "triflow all" runs all services in one process.
package main

import (
	"fmt"
	"io"
	"os"

	"github.com/alecthomas/kong"
	_ "golang.org/x/crypto/x509roots/fallback" // used only if the system has no CA roots, as in the image

	"github.com/triflow/triflow/cmd/triflow/internal/anomalycmd"
	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/logscmd"
	"github.com/triflow/triflow/cmd/triflow/internal/remediationcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/samplingcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/searchcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/servicecmd"
	"github.com/triflow/triflow/cmd/triflow/internal/tracecmd"
)

// version is set by the linker.
var version = "unversioned"

// commands defines the command line. Kong calls the Run method of the selected command.
type commands struct {
	Config kong.ConfigFlag `help:"YAML configuration file. Flags and environment variables override it." placeholder:"FILE" env:"TRIFLOW_CONFIG"`

	All            allCmd                       `cmd:"" group:"server" help:"Run all services in one process."`
	Ingestion      ingestionCmd                 `cmd:"" group:"server" set:"port_suffix=01" help:"Run the ingestion service, which receives and routes OTLP."`
	Sampling       samplingCmd                  `cmd:"" group:"server" set:"port_suffix=02" help:"Run the sampling service, which replicates tail sampling decisions."`
	Assembly       assemblyCmd                  `cmd:"" group:"server" set:"port_suffix=03" help:"Run the assembly service, which assembles and stores traces."`
	Logs           logsGroup                    `cmd:"" group:"server" set:"port_suffix=04" help:"Run the logs service, or analyze logs."`
	Anomaly        anomalyCmd                   `cmd:"" group:"server" set:"port_suffix=05" help:"Run the anomaly service, which stores metrics and detects anomalies."`
	Diagnosis      diagnosisCmd                 `cmd:"" group:"server" set:"port_suffix=06" help:"Run the diagnosis service, which finds the root causes of incidents."`
	Remediation    remediationCmd               `cmd:"" group:"server" set:"port_suffix=07" help:"Run the remediation service, which plans and executes approved actions."`
	Gateway        gatewayCmd                   `cmd:"" group:"server" help:"Run the gateway, which serves REST, Connect, gRPC and the web UI."`
	Watcher        watcherCmd                   `cmd:"" group:"server" help:"Run the watcher, which reports the edits, problems and events of a Kubernetes cluster."`
	Shop           shopCmd                      `cmd:"" group:"server" help:"Run the demo shop, which generates telemetry for twelve services."`
	Policies       samplingcmd.Policies         `cmd:"" group:"client" help:"Import, validate, test and apply sampling policies."`
	Documents      samplingcmd.Documents        `cmd:"" group:"client" help:"Manage versioned documents, such as policies and agent configuration."`
	Services       servicecmd.Services          `cmd:"" group:"client" help:"Print request statistics of all services, or the details of one."`
	Graph          servicecmd.Graph             `cmd:"" group:"client" help:"Print the calls between services and to their dependencies."`
	Charges        servicecmd.Charges           `cmd:"" group:"client" help:"Print the services and dependencies in which requests spend their time and fail."`
	Entities       servicecmd.Entities          `cmd:"" group:"client" help:"List the services, instances, hosts, workloads and dependencies seen in telemetry."`
	Search         searchcmd.Search             `cmd:"" group:"client" help:"Search traces or logs, or follow logs."`
	Anomalies      anomalycmd.Anomalies         `cmd:"" group:"client" help:"List anomalies by entity, or show and localize one."`
	Incidents      incidentcmd.Incidents        `cmd:"" group:"client" help:"List, inspect, acknowledge, resolve and export incidents, and confirm or correct their causes."`
	Alerts         incidentcmd.Alerts           `cmd:"" group:"client" help:"List the alerts received from Alertmanager, with their diagnoses."`
	Notifications  remediationcmd.Notifications `cmd:"" group:"client" help:"List and test the receivers of notifications."`
	Playbook       remediationcmd.Playbook      `cmd:"" group:"client" help:"List, validate and test remediation playbooks."`
	Plans          remediationcmd.Plans         `cmd:"" group:"client" help:"Review, approve and reject remediation plans, or stop all remediation."`
	Audit          remediationcmd.Audit         `cmd:"" group:"client" help:"List and verify the audit log of remediations."`
	Backup         backupCmd                    `cmd:"" group:"client" help:"Save the incidents, mutes, plans, audit logs and documents of all tenants to a file."`
	Restore        restoreCmd                   `cmd:"" group:"client" help:"Restore a backup to an instance that has no audit log, and stop remediation."`
	Mutes          incidentcmd.Mutes            `cmd:"" group:"client" help:"Hold the notifications and plans of a service or namespace for a time."`
	Changes        incidentcmd.Changes          `cmd:"" group:"client" help:"Report and list deploys, configuration changes and feature flag changes."`
	Metrics        servicecmd.Metrics           `cmd:"" group:"client" help:"Show how diagnosis understands metrics, and which are unmapped."`
	Diagnose       diagnoseCmd                  `cmd:"" group:"offline" help:"Find incidents and their causes in OTLP files or an evidence bundle, without a server."`
	Ledger         servicecmd.Ledger            `cmd:"" group:"client" help:"Print how many spans, log records and metric points were accepted, stored and discarded."`
	Trace          tracecmd.Trace               `cmd:"" group:"offline" help:"Analyze trace files or trace IDs: span tree, critical path, flame graph and warnings."`
	Detect         anomalycmd.Detect            `cmd:"" group:"offline" help:"Detect anomalies in a CSV file of one or more time series."`
	Localize       anomalycmd.Localize          `cmd:"" group:"offline" help:"Find the attribute combinations that account for an anomaly."`
	Availability   incidentcmd.Availability     `cmd:"" group:"client" help:"Print the observed availability of services, or calculate it from an assumed MTBF and MTTR."`
	AttestationKey attestationKeyCmd            `cmd:"" group:"other" help:"Print an ingestion instance's public attestation key, generating it if needed."`
	Settings       configCmd                    `cmd:"" group:"other" name:"config" help:"Print the effective configuration as a file for --config."`
	Docs           docsCmd                      `cmd:"" group:"other" hidden:"" help:"Generate the CLI reference."`
	Version        versionCmd                   `cmd:"" group:"other" help:"Print the version (also --version)."`
	Completion     cli.Completion               `cmd:"" group:"other" help:"Print the completion script for bash, zsh or fish."`
	Complete       cli.Complete                 `cmd:"" group:"other" name:"__complete" hidden:"" help:"Print completion candidates."`
}

// logsGroup holds the log commands. Without a subcommand, it runs the service.
type logsGroup struct {
	Serve      logsCmd            `cmd:"" default:"withargs" help:"Run the logs service, which stores logs and mines templates (default)."`
	Parse      logscmd.Parse      `cmd:"" help:"Mine templates from log files and print them with their counts."`
	Sequences  logscmd.Sequences  `cmd:"" help:"List frequent sequences of log templates in traces or sessions."`
	Parameters logscmd.Parameters `cmd:"" help:"List the most frequent parameter values of a log template."`
	Trace      logscmd.Trace      `cmd:"" help:"List the log records of a trace, including likely ones without a trace ID."`
}

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes a command line and returns the exit code.
func run(args []string, stdout, stderr io.Writer) int {
	return cli.Run(new(commands), expandAliases(args), stdout, stderr, kong.Configuration(loadYAML), commandGroups(),
		kong.PostBuild(hideMicroservicesFlags),
		kong.Description("Tail sampling, root cause analysis and remediation for OpenTelemetry.\n\n"+
			`To start a server with demo data, run "triflow all --demo".`))
}

type versionCmd struct{}

// Run prints the version.
func (versionCmd) Run(out io.Writer) error {
	_, err := fmt.Fprintln(out, "triflow", version)
	return err
}
