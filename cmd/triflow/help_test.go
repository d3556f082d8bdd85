package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/testing/loopback"
)

func serverCommands() []string {
	lines := []string{"all", "serve gateway"}
	for _, name := range serviceNames() {
		lines = append(lines, "serve "+name)
	}
	return lines
}

func TestHelpListsAtMost20Commands(t *testing.T) {
	_, stdout, _ := triflow("__complete", "--", "")
	require.Contains(t, stdout, "incidents\t")
	require.LessOrEqual(t, strings.Count(stdout, "\n"), 20)
}

func TestShortcutsSelectTheGroupedCommand(t *testing.T) {
	for group, names := range map[string]string{
		"serve":    "ingestion sampling assembly anomaly diagnosis remediation gateway watcher shop",
		"services": "graph charges entities availability",
		"settings": "policies notifications playbook audit",
		"tools":    "backup restore documents ledger detect localize attestation-key",
	} {
		for name := range strings.FieldsSeq(names) {
			code, stdout, stderr := triflow(name, "--help")
			require.Zero(t, code, stderr)
			require.Contains(t, stdout, "Usage: triflow "+group+" "+name)
		}
	}

	code, _, stderr := triflow("show")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "unexpected argument show")
}

func TestLogsWithoutSubcommandIsTheService(t *testing.T) {
	require.Equal(t, flagValues(resolve(t, "", "serve", "logs")), flagValues(resolve(t, "", "logs")))
}

func TestConfigAcceptsTheSettingsOfGroupedCommands(t *testing.T) {
	k := resolve(t, "fault: slow-leaf\nwindow: 1h", "serve", "shop")
	require.Equal(t, "slow-leaf", flagValues(k)["fault"])
}

func TestServerHelpIsShort(t *testing.T) {
	t.Setenv("COLUMNS", "80")

	for _, command := range serverCommands() {
		code, short, _ := triflow(append(strings.Fields(command), "--help")...)
		require.Zero(t, code)
		require.LessOrEqual(t, strings.Count(short, "\n"), 70, command)
		require.Contains(t, short, "--data=DIR")
		require.Contains(t, short, `Run "triflow `+command+` --help-all"`)

		code, long, _ := triflow(append(strings.Fields(command), "--help-all")...)
		require.Zero(t, code)

		for name := range flagValues(resolve(t, "", strings.Fields(command)...)) {
			require.Contains(t, long, "--"+name, command)
		}
	}
	require.Subset(t, flagValues(resolve(t, "", "config")), samplingCmd{}.PrimaryFlags())
}

func TestConventionalHelpAndVersionForms(t *testing.T) {
	for line, want := range map[string]string{
		"":                   "Running a server:",
		"--version":          "triflow unversioned\n",
		"help plans approve": "Usage: triflow plans approve <id>",
		"plans --help":       "--incident=ID", // a flag of the default subcommand
	} {
		code, stdout, stderr := triflow(strings.Fields(line)...)
		require.Zero(t, code, stderr)
		require.Contains(t, stdout, want)
	}
}

func TestUsageErrorsNameTheFullCommand(t *testing.T) {
	for line, want := range map[string][2]string{
		"plans approve":                                {`expected "<id>"`, "plans approve --help"},
		"--colour=red plans approve 1":                 {"unknown flag --colour", "plans approve --help"},
		"plans --state failed approve 1":               {"unknown flag --state", "plans approve --help"},
		"plans approve 1 --server host:8080":           {"--server must be a URL", "plans approve --help"},
		"plans aprove 1":                               {`unknown command "aprove", expected one of list, show, approve`, "plans --help"},
		"diagnose --start monday":                      {"a relative time such as now-10m", "diagnose --help"},
		"diagnose --server host:8080":                  {"--server must be a URL", "diagnose --help"},
		"diagnose --tenant shop a.json":                {"--tenant cannot be combined with files", "diagnose --help"},
		"diagnose --diagnosis-knowledge-files main.go": {"requires files", "diagnose --help"},
		"--log-level loud gateway":                     {"--log-level must be one of", "serve gateway --help-all"},
		"availability --server host:8080":              {"--server must be a URL", "services availability --help"},
		"services --window 7":                          {"expected a duration such as", "services --help"},
		"policies":                                     {"expected one of", "settings policies --help"},
		"all --logs-max-bytes 2gigs":                   {"expected a size such as", "all --help-all"},
		"logs --logs-max-bytes 1kB":                    {"must be between 1MiB and 1EiB, got 1kB", "logs --help-all"},
		"--log-level debug logs parse --none":          {"unknown flag --log-level", "logs parse --help"},
	} {
		code, _, stderr := triflow(strings.Fields(line)...)
		require.Equal(t, cli.ExitUsage, code, line)
		require.Contains(t, stderr, want[0], line)
		require.True(t, strings.HasSuffix(stderr, "\nSee `triflow "+want[1]+"`.\n"), stderr)
	}
}

func TestUnreachableServerHasHint(t *testing.T) {
	ports, err := loopback.Ports(1)
	require.NoError(t, err)

	address := "127.0.0.1:" + ports[0]
	code, _, stderr := triflow("--server", "http://"+address, "plans", "-o", "json", "show", "1")
	require.Equal(t, cli.ExitFailed, code, stderr)
	require.Contains(t, stderr, "cannot connect to "+address)
	require.Contains(t, stderr, "Start a server with `triflow all`")
}

func TestCompletionCandidates(t *testing.T) {
	for line, want := range map[string]string{
		"pla":                         "plans",
		"do":                          "", // docs is hidden, and documents is a shortcut
		"tools do":                    "documents",
		"documents ro":                "rollback",
		"serve gateway --gateway-lis": "--gateway-listen",
		"plans re":                    "reject resume",
		"--server plans plans app":    "approve",
		"plans --inc":                 "--incident",
		"plans approve 1 --plan":      "--plan-hash",
		"plans show -o ":              "table json",
		"all --demo --log-format ":    "text json",
		"all --log-level=d":           "--log-level=debug",
		"all --assembly-ret":          "--assembly-retention",
		"all --data ":                 "",
		"changes report ":             "deploy config flag",
		"changes report deploy ":      "",
		"policies check --help-none":  "",
	} {
		code, stdout, stderr := triflow(append([]string{"__complete", "--"}, strings.Split(line, " ")...)...)
		require.Zero(t, code, stderr)
		var got []string
		for candidate := range strings.Lines(stdout) {
			text, _, _ := strings.Cut(candidate, "\t")
			got = append(got, text)
		}
		require.Equal(t, want, strings.Join(got, " "), line)
	}
}
