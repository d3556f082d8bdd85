package main

import "github.com/alecthomas/kong"

// PrimaryFlags implements cli.ShortHelper for all server commands. Each has some of these flags.
func (commonFlags) PrimaryFlags() []string {
	return []string{
		"data", "log-level", "clickhouse", "demo", "demo-fault", "listen", "discovery", "peer",
		"ingestion-grpc", "ingestion-http",
		"assembly-retention", "logs-retention", "anomaly-series-retention",
		"remediation-playbooks", "notify-alertmanager", "notify-slack", "notify-webhook",
		"gateway-listen", "tls-cert-file", "tls-key-file", "auth-file",
	}
}

// PrimaryFlags implements cli.ShortHelper.
func (c samplingCmd) PrimaryFlags() []string {
	return append(c.commonFlags.PrimaryFlags(), "sampling-node", "sampling-raft", "sampling-voters")
}

// commandGroups returns the sections of "triflow --help".
func commandGroups() kong.Groups {
	return kong.Groups{
		"incidents": "Incidents:",
		"services":  "Services:",
		"telemetry": "Traces, logs and metrics:",
		"settings":  "Settings:",
		"server":    "Running a server:",
		"other":     "Other commands:",
	}
}

// expandAliases translates the conventional forms "triflow", "triflow help COMMAND" and "triflow
// --version". The last cannot be a global flag, because some commands have their own --version.
func expandAliases(args []string) []string {
	switch {
	case len(args) == 0:
		return []string{"--help"}
	case args[0] == "help":
		return append([]string{"--help"}, args[1:]...)
	case args[0] == "--version":
		return append([]string{"version"}, args[1:]...)
	}
	return args
}
