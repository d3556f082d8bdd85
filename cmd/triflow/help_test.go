package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/loopback"
)

func TestServerHelpIsShort(t *testing.T) {
	t.Setenv("COLUMNS", "80")

	for _, command := range append(serviceNames(), "gateway", "all") {
		code, short, _ := triflow(command, "--help")
		require.Zero(t, code)
		require.LessOrEqual(t, strings.Count(short, "\n"), 70, command)
		require.Contains(t, short, "--data=DIR")
		require.Contains(t, short, `Run "triflow `+command+` --help-all"`)

		code, long, _ := triflow(command, "--help-all")
		require.Zero(t, code)

		for name := range flagValues(resolve(t, "", command)) {
			require.Contains(t, long, "--"+name, command)
		}
	}
	require.Subset(t, flagValues(resolve(t, "", "config")), samplingCmd{}.PrimaryFlags())
}

func TestConventionalHelpAndVersionForms(t *testing.T) {
	for line, want := range map[string]string{
		"":                   "Server commands:",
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
		"plans approve":                       {`expected "<id>"`, "plans approve --help"},
		"--colour=red plans approve 1":        {"unknown flag --colour", "plans approve --help"},
		"plans --state failed approve 1":      {"unknown flag --state", "plans approve --help"},
		"plans approve 1 --server host:8080":  {"--server must be a URL", "plans approve --help"},
		"plans aprove 1":                      {`unknown command "aprove", expected one of list, show, approve`, "plans --help"},
		"incidents diagnose --start monday":   {"expected an RFC 3339 time such as", "incidents diagnose --help"},
		"availability --server host:8080":     {"--server must be a URL", "availability --help"},
		"services --window 7":                 {"expected a duration such as", "services --help"},
		"policies":                            {"expected one of", "policies --help"},
		"all --logs-max-bytes 2gigs":          {"expected a size such as", "all --help-all"},
		"logs --logs-max-bytes 1kB":           {"must be between 1MiB and 1EiB, got 1kB", "logs --help-all"},
		"--log-level debug logs parse --none": {"unknown flag --log-level", "logs parse --help"},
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
		"pla":                        "playbook plans",
		"do":                         "documents", // docs is hidden
		"plans re":                   "reject resume",
		"--server plans plans app":   "approve",
		"plans --inc":                "--incident",
		"plans approve 1 --plan":     "--plan-hash",
		"plans show -o ":             "table json",
		"all --demo --log-format ":   "text json",
		"all --log-level=d":          "--log-level=debug",
		"all --assembly-ret":         "--assembly-retention",
		"all --data ":                "",
		"changes report ":            "deploy config flag",
		"changes report deploy ":     "",
		"policies check --help-none": "",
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
