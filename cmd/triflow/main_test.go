package main

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/gateway/web"
)

func TestMain(m *testing.M) {
	// Commands without --data must not write to the state directory of the user.
	state, err := os.MkdirTemp("", "triflow-state-")
	if err == nil {
		err = os.Setenv("STATE_DIRECTORY", state)
	}
	if err != nil {
		panic(err)
	}

	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(state)
		os.Exit(code)
	}))
}

// triflow runs a command line in-process and returns its exit code and output.
func triflow(args ...string) (code int, stdout, stderr string) {
	var out, errOut bytes.Buffer
	code = run(args, &out, &errOut)
	return code, out.String(), errOut.String()
}

func TestUsageErrors(t *testing.T) {
	t.Setenv("TRIFLOW_LOG_LEVEL", "")
	require.NoError(t, os.Unsetenv("TRIFLOW_LOG_LEVEL"))

	for line, want := range map[string]string{
		"fly":                                    "unexpected argument fly",
		"all --colour red":                       "unknown flag --colour",
		"all --assembly-trace-idle-timeout soon": "--assembly-trace-idle-timeout",
		"all --log-level loud":                   "--log-level must be one of",
		"all --demo-fault fire":                  "--demo-fault must be one of",
		"assembly --peer rocket=x:1":             `--peer: unknown service "rocket", must be one of ingestion, sampling`,
		"assembly --discovery dns":               "--discovery must be one of",
		"config --config /does/not/exist":        "/does/not/exist",
		"all --assembly-trace-idle-timeout 2h":   "assembly.trace-idle-timeout must be between 100ms and 1m, got 2h",
		"config --logs-retention 1s":             "logs.retention must be between 1m and 3650d, got 1s",
		"gateway --gateway-listen 8080":          `gateway.listen must be host:port, got "8080"`,
		"sampling --sampling-voters b=a:1":       `sampling.voters must include this node ("node-1")`,
	} {
		t.Run(line, func(t *testing.T) {
			code, _, stderr := triflow(strings.Fields(line)...)
			require.Equal(t, cli.ExitUsage, code)
			require.Contains(t, stderr, want)
		})
	}
}

func TestStartupErrors(t *testing.T) {
	code, _, stderr := triflow("logs", "--redis", "nowhere")
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, `redis must have the form`)
	code, _, stderr = triflow("gateway", "--gateway-listen", "127.0.0.1:0", "--admin", "192.0.2.1:1")
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, "admin: listen tcp 192.0.2.1:1")
}

func TestBusyPortErrorNamesTheFlag(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	defer listener.Close()

	for flag, line := range map[string]string{
		"--gateway-listen":  "serve gateway --admin 127.0.0.1:0",
		"--ingestion-http":  "serve ingestion --admin 127.0.0.1:0 --listen 127.0.0.1:0 --ingestion-grpc 127.0.0.1:0",
		"--control-address": "serve shop",
	} {
		code, _, stderr := triflow(append(strings.Fields(line), flag, listener.Addr().String())...)
		require.Equal(t, cli.ExitFailed, code, stderr)
		require.Contains(t, stderr, "set "+flag+" to another address")
	}
}

func TestActionsRequireAuthenticationOnPublicAddresses(t *testing.T) {
	const actions = " --remediation-webhook-allow hooks.example --remediation-webhook-secret key --allowed-hosts a/b"
	const started = "allowed-hosts" // the next error
	for line, want := range map[string]string{
		"all":                               started,
		"all --gateway-listen :8080":        started, // it requires the generated token
		"all --ingestion-grpc 0.0.0.0:4317": "--ingestion-grpc=0.0.0.0:4317 is reachable",
		"all --ingestion-http localhost:4318 --gateway-listen [::1]:80":  started,
		"all --ingestion-http :4318 --auth-file access.yaml":             started,
		"all --ingestion-http :4318 --remediation-allow-unauthenticated": started,
		"remediation --auth-file access.yaml":                            "unknown flag --auth-file",
	} {
		_, _, stderr := triflow(strings.Fields(line + actions)...)
		require.Contains(t, stderr, want, line)
	}
}

func TestHelpAndVersion(t *testing.T) {
	code, stdout, _ := triflow("--help")
	require.Zero(t, code)
	require.Contains(t, stdout, "Run all services in one process.")
	code, stdout, stderr := triflow("version")
	require.Zero(t, code)
	require.Equal(t, "triflow unversioned\n", stdout)
	require.Equal(t, web.MissingMessage+"\n", stderr)
}

func TestOpenRequiresWebUI(t *testing.T) {
	code, _, stderr := triflow("diagnose", "--open", "traces.json")
	require.NotZero(t, code)
	require.Contains(t, stderr, web.MissingMessage)
}

func TestConfigPrecedence(t *testing.T) {
	path := filepath.Join(t.TempDir(), "triflow.yaml")
	require.NoError(t, os.WriteFile(path, []byte(`
assembly: {trace-idle-timeout: 3s, trace-max-wait: 20s, max_store_bytes: 7GiB}
logs-retention: 1h
peer: {sampling: "dns:///s:1", logs: "dns:///l:2"}
remediation: {webhook-allow: [a.example, b.example], webhook-secret: hunter2}
`), 0o600))
	t.Setenv("TRIFLOW_ASSEMBLY_TRACE_MAX_WAIT", "25s")

	code, stdout, stderr := triflow("config", "--config", path, "--assembly-trace-idle-timeout", "4s")
	require.Zero(t, code, stderr)
	var got map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(stdout), &got))
	require.Equal(t, "4s", got["assembly-trace-idle-timeout"], "flag")
	require.Equal(t, "25s", got["assembly-trace-max-wait"], "environment")
	require.Equal(t, "7GiB", got["assembly-max-store-bytes"], "file")
	require.Equal(t, "1h", got["logs-retention"], "file, flat")
	require.Equal(t, map[string]any{"logs": "dns:///l:2", "sampling": "dns:///s:1"}, got["peer"])
	require.Equal(t, []any{"a.example", "b.example"}, got["remediation-webhook-allow"])
	require.Equal(t, "***", got["remediation-webhook-secret"])
	require.NotContains(t, stdout, "hunter2")

	require.NoError(t, os.WriteFile(path, []byte("assembly: {quiett: 3s}\n"), 0o600))
	code, _, stderr = triflow("config", "--config", path)
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "assembly-quiett: unknown setting")
}

func TestCLIReferenceIsUpToDate(t *testing.T) {
	dir := t.TempDir()
	code, _, stderr := triflow("docs", dir)
	require.Zero(t, code, stderr)

	want, err := os.ReadFile(filepath.Join(dir, "commands.md"))
	require.NoError(t, err)
	have, err := os.ReadFile("../../docs/reference/commands.md")
	require.NoError(t, err)
	require.Equal(t, string(want), string(have), "docs/reference/commands.md is out of date: run make generate")
}

func TestSettingsOfSeparateServicesAreRejected(t *testing.T) {
	for _, c := range []struct{ command, flag, value, want string }{
		{"all", "sampling-raft-groups", "2", "--sampling-raft-groups .* does not apply to a single process"},
		{"all", "redis", "redis://host", "--redis .* does not apply to a single process"},
	} {
		t.Run(c.flag, func(t *testing.T) {
			check := func(args ...string) {
				code, _, stderr := triflow(append([]string{c.command}, args...)...)
				require.Equal(t, cli.ExitUsage, code)
				require.Regexp(t, c.want, stderr)
			}
			check("--"+c.flag, c.value)
			check("--config", writeConfig(t, c.flag+": "+c.value))
			t.Setenv("TRIFLOW_"+strings.ToUpper(strings.ReplaceAll(c.flag, "-", "_")), c.value)
			check()
		})
	}
}

func TestAllHasAtMost94Flags(t *testing.T) {
	t.Setenv("COLUMNS", "120")

	_, help, _ := triflow("all", "--help-all")
	flags := regexp.MustCompile(`(?m)^  (-h, |    )?--\w`).FindAllString(help, -1)
	require.Greater(t, len(flags), 50)
	require.LessOrEqual(t, len(flags), 94)
}

func TestLoggerLevelAndFormat(t *testing.T) {
	var out bytes.Buffer
	log := newLogger(&out, slog.LevelWarn, "json")
	log.Info("quiet")
	log.Warn("loud", "k", 1)
	require.Contains(t, out.String(), `"msg":"loud","k":1`)
	require.NotContains(t, out.String(), "quiet")
}
