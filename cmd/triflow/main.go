// Command triflow ingests and samples OpenTelemetry data, detects incidents, finds their root
// causes and proposes remediations. "triflow all" runs all services in one process.
package main

import (
	"io"

	"github.com/alecthomas/kong"
	_ "golang.org/x/crypto/x509roots/fallback" // used only if the system has no CA roots, as in the image

	"github.com/triflow/triflow/cmd/triflow/internal/anomalycmd"
	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/configuration"
	"github.com/triflow/triflow/cmd/triflow/internal/diagnosecmd"
	"github.com/triflow/triflow/cmd/triflow/internal/docscmd"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/logscmd"
	"github.com/triflow/triflow/cmd/triflow/internal/remediationcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/samplingcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/searchcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/servicecmd"
	"github.com/triflow/triflow/cmd/triflow/internal/toolscmd"
	"github.com/triflow/triflow/cmd/triflow/internal/tracecmd"
)

// commands defines the command line. Kong calls the Run method of the selected command. The
// subcommands of a command with the tag "shortcuts" also work without its name.
type commands struct {
	Config kong.ConfigFlag `help:"YAML configuration file. Flags and environment variables override it." placeholder:"FILE" env:"TRIFLOW_CONFIG"`

	Incidents incidentcmd.Incidents `cmd:"" group:"incidents" help:"List, inspect, acknowledge and resolve incidents."`
	Diagnose  diagnosecmd.Diagnose  `cmd:"" group:"incidents" help:"Find root causes in a time range of a server or a backend, or in files."`
	Diff      diagnosecmd.Diff      `cmd:"" group:"incidents" help:"List what differs between a period and the healthy time before it."`
	Plans     remediationcmd.Plans  `cmd:"" group:"incidents" help:"Review, approve and reject remediation plans."`
	Alerts    incidentcmd.Alerts    `cmd:"" group:"incidents" help:"List the alerts of Alertmanager with their diagnoses."`
	Mutes     incidentcmd.Mutes     `cmd:"" group:"incidents" help:"Hold notifications and plans for a time."`

	Services servicesGroup       `cmd:"" group:"services" shortcuts:"" help:"Print requests, dependencies, instances and availability."`
	Changes  incidentcmd.Changes `cmd:"" group:"services" help:"List and report deploys and other changes."`

	Search    searchcmd.Search     `cmd:"" group:"telemetry" help:"Search traces or logs, or follow logs."`
	Trace     tracecmd.Trace       `cmd:"" group:"telemetry" help:"Analyze traces by ID or in files."`
	Logs      logsGroup            `cmd:"" group:"telemetry" set:"port_suffix=04" help:"Analyze log templates and the logs of a trace."`
	Metrics   servicecmd.Metrics   `cmd:"" group:"telemetry" help:"Show how diagnosis understands metrics."`
	Anomalies anomalycmd.Anomalies `cmd:"" group:"telemetry" help:"List anomalies, or show and localize one."`

	Settings    settingsGroup `cmd:"" group:"settings" shortcuts:"" help:"Manage sampling policies, notifications, rules and playbooks."`
	PrintConfig configCmd     `cmd:"" group:"settings" name:"config" help:"Print the effective configuration as a file for --config."`

	All   allCmd     `cmd:"" group:"server" help:"Run all services in one process."`
	Serve serveGroup `cmd:"" group:"server" shortcuts:"" help:"Run one service, the Kubernetes watcher or the demo shop."`

	Tools      toolsGroup     `cmd:"" group:"other" shortcuts:"" help:"Back up and inspect a server, or analyze CSV files."`
	Version    versionCmd     `cmd:"" group:"other" help:"Print the version (also --version)."`
	Completion cli.Completion `cmd:"" group:"other" help:"Print the completion script for bash, zsh or fish."`
	Complete   cli.Complete   `cmd:"" group:"other" name:"__complete" hidden:"" help:"Print completion candidates."`
	Docs       docscmd.Docs   `cmd:"" group:"other" hidden:"" help:"Generate the CLI reference."`
}

type servicesGroup struct {
	Show         servicecmd.Services      `cmd:"" default:"withargs" help:"Print request statistics of all services, or the details of one (default)."`
	Graph        servicecmd.Graph         `cmd:"" help:"Print the calls between services and to their dependencies."`
	Charges      servicecmd.Charges       `cmd:"" help:"Print the services and dependencies in which requests spend their time and fail."`
	Statements   servicecmd.Statements    `cmd:"" help:"Print the statements of a database by their total time."`
	Entities     servicecmd.Entities      `cmd:"" help:"List the services, instances, hosts, workloads and dependencies seen in telemetry."`
	Identities   incidentcmd.Identities   `cmd:"" help:"Show and declare which names are one entity, and who depends on whom."`
	Availability incidentcmd.Availability `cmd:"" help:"Print the observed availability of services, or calculate it from an assumed MTBF and MTTR."`
}

type settingsGroup struct {
	Policies      samplingcmd.Policies         `cmd:"" help:"Import, validate, test and apply sampling policies."`
	Notifications remediationcmd.Notifications `cmd:"" help:"List and test the receivers of notifications."`
	Rules         incidentcmd.Rules            `cmd:"" help:"List and apply the rules for the importance and the team of incidents."`
	Playbook      remediationcmd.Playbook      `cmd:"" help:"List, validate and test remediation playbooks."`
	Audit         remediationcmd.Audit         `cmd:"" help:"List and verify the audit log of remediations."`
}

type serveGroup struct {
	Ingestion   ingestionCmd   `cmd:"" set:"port_suffix=01" help:"Run the ingestion service, which receives and routes OTLP."`
	Sampling    samplingCmd    `cmd:"" set:"port_suffix=02" help:"Run the sampling service, which replicates tail sampling decisions."`
	Assembly    assemblyCmd    `cmd:"" set:"port_suffix=03" help:"Run the assembly service, which assembles and stores traces."`
	Logs        logsCmd        `cmd:"" set:"port_suffix=04" help:"Run the logs service, which stores logs and mines templates."`
	Anomaly     anomalyCmd     `cmd:"" set:"port_suffix=05" help:"Run the anomaly service, which stores metrics and detects anomalies."`
	Diagnosis   diagnosisCmd   `cmd:"" set:"port_suffix=06" help:"Run the diagnosis service, which finds the root causes of incidents."`
	Remediation remediationCmd `cmd:"" set:"port_suffix=07" help:"Run the remediation service, which plans and executes approved actions."`
	Gateway     gatewayCmd     `cmd:"" help:"Run the gateway, which serves REST, Connect, gRPC and the web UI."`
	Watcher     watcherCmd     `cmd:"" help:"Run the watcher, which reports the edits, problems and events of a Kubernetes cluster."`
	Shop        shopCmd        `cmd:"" help:"Run the demo shop, which generates telemetry for twelve services."`
}

type toolsGroup struct {
	Token          toolscmd.Token          `cmd:"" help:"Print the token that a server on this host has generated."`
	Backup         toolscmd.Backup         `cmd:"" help:"Save the incidents, mutes, rules, plans, audit logs and documents of all tenants to a file."`
	Restore        toolscmd.Restore        `cmd:"" help:"Restore a backup to an instance that has no audit log, and stop remediation."`
	Delete         toolscmd.Delete         `cmd:"" help:"Delete all traces, logs or metrics of a tenant."`
	Documents      samplingcmd.Documents   `cmd:"" help:"Manage versioned documents, such as policies and agent configuration."`
	Ledger         servicecmd.Ledger       `cmd:"" help:"Print how many spans, log records and metric points were accepted, stored and discarded."`
	Memory         servicecmd.Memory       `cmd:"" help:"Print the memory limit of each process, and what its caches and buffers hold."`
	Disk           servicecmd.Disk         `cmd:"" help:"Print the volume of each process, and the retention that results for its stores."`
	Detect         anomalycmd.Detect       `cmd:"" help:"Detect anomalies in a CSV file of one or more time series."`
	Localize       anomalycmd.Localize     `cmd:"" help:"Find the attribute combinations that account for an anomaly."`
	AttestationKey toolscmd.AttestationKey `cmd:"" help:"Print an ingestion instance's public attestation key, generating it if needed."`
}

// logsGroup holds the log commands. Without a subcommand, it is the shortcut for "serve logs".
type logsGroup struct {
	Serve      logsCmd            `cmd:"" default:"withargs" hidden:"" help:"Run the logs service."`
	Parse      logscmd.Parse      `cmd:"" help:"Mine templates from log files and print them with their counts."`
	Sequences  logscmd.Sequences  `cmd:"" help:"List frequent sequences of log templates in traces or sessions."`
	Parameters logscmd.Parameters `cmd:"" help:"List the most frequent parameter values of a log template."`
	Trace      logscmd.Trace      `cmd:"" help:"List the log records of a trace, including likely ones without a trace ID."`
}

// Help returns the long help text.
func (logsGroup) Help() string {
	return `Without a command, "triflow logs" is short for "triflow serve logs". To search logs, use "triflow search logs".`
}

// run executes a command line and returns the exit code.
func run(args []string, stdout, stderr io.Writer) int {
	return cli.Run(new(commands), expandAliases(args), stdout, stderr, kong.Configuration(configuration.LoadYAML), commandGroups(),
		kong.PostBuild(hideMicroservicesFlags), kong.Bind(diagnosecmd.RunServices(runOffline)),
		kong.Description("Tail sampling, root cause analysis and remediation for OpenTelemetry.\n\n"+
			`To start a server with demo data, run "triflow all --demo".`))
}
