//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/test/lab/internal/recording"
	"github.com/triflow/triflow/test/lab/internal/sandbox"
)

const (
	root       = "../.."
	fileServer = "testdata/files"
)

func newTestRun(t *testing.T, o options) *run {
	r, err := newRun(root, o, t.Output())
	require.NoError(t, err)
	return r
}

func requirePrerequisites(t *testing.T, r *run) {
	testenv.Program(t, "otelcol")
	testenv.Program(t, "toxiproxy-server")

	if err := sandbox.CheckPrerequisites(t.Context(), r.app); err != nil {
		testenv.Missing(t, "%v", err)
	}
}

func openSandbox(t *testing.T, r *run) *sandbox.Sandbox {
	requirePrerequisites(t, r)

	box, err := sandbox.Open(t.Context(), r.config, r.app)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, box.Close()) })
	return box
}

func readJSON[T any](t *testing.T, path ...string) (value T) {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &value))
	return value
}

func TestInvalidOptionsAreExplained(t *testing.T) {
	for want, o := range map[string]options{
		`APP must be a path or one of .*testbed.*, got "shop"`:    {app: "shop"},
		`EVENTS must be "none" or match one of killed, .*"other"`: {app: fileServer, events: "other"},
		`only one of ENDPOINT and RECORD`:                         {app: fileServer, endpoint: "a:1", recordDir: "b"},
		`EVENTS: error parsing regexp`:                            {app: fileServer, events: "("},
	} {
		_, err := newRun(root, o, t.Output())
		require.Error(t, err)
		require.Regexp(t, want, err.Error())
	}
}

func TestRunChecksItsNeedsBeforeInstalling(t *testing.T) {
	r := newTestRun(t, options{app: fileServer, recordDir: "testdata"})
	require.EqualError(t, r.execute(t.Context()), "RECORD: testdata is not empty")

	r = newTestRun(t, options{app: fileServer, endpoint: "127.0.0.1:1"})
	require.ErrorContains(t, r.execute(t.Context()), "127.0.0.1:1 does not accept OTLP/gRPC")

	r = newTestRun(t, options{app: fileServer, recordDir: t.TempDir()})
	r.app.Requires = []string{"no-such-program"}
	require.ErrorContains(t, r.execute(t.Context()), "no-such-program; see test/lab/README.md")

	r.app.Events[0].Revert = `start "web`
	require.ErrorContains(t, r.execute(t.Context()), `event "killed": revert:`)
}

func TestIntegrationRecordsEventsWithTheirHarm(t *testing.T) {
	r := newTestRun(t, options{app: fileServer, recordDir: t.TempDir()})
	r.timing = timing{warmUp: 5 * time.Second, baseline: 15 * time.Second, hold: 6 * time.Second, recovery: 4 * time.Second}
	requirePrerequisites(t, r)
	require.NoError(t, r.execute(t.Context()))

	labels := readJSON[[]label](t, r.recordDir, "faults.json")
	require.Len(t, labels, 2)
	require.Zero(t, labels[0].Harm.Before.Failed)
	require.Equal(t, []string{"index"}, labels[0].Harm.During.Harmed)
	require.Positive(t, labels[1].Harm.During.Requests)
	require.Zero(t, labels[1].Harm.During.Failed)
	require.Positive(t, readJSON[recording.Inventory](t, r.recordDir, "inventory.json")["web"].Logs.Items)

	telemetry, err := os.ReadFile(filepath.Join(r.recordDir, "telemetry.jsonl.zst"))
	require.NoError(t, err)
	arrivals, err := os.ReadFile(filepath.Join(r.recordDir, "arrivals.txt"))
	require.NoError(t, err)

	requests := 0
	require.NoError(t, otlpfile.Read(bytes.NewReader(telemetry), func(otlpfile.Request) error {
		requests++
		return nil
	}))
	require.Equal(t, bytes.Count(arrivals, []byte("\n")), requests)
}

func TestIntegrationActions(t *testing.T) {
	var output bytes.Buffer

	r := newTestRun(t, options{app: fileServer})
	r.config.Output = &output
	box := openSandbox(t, r)
	require.NoError(t, box.Start(t.Context()))

	require.ErrorContains(t, flush(t.Context(), box, new(receiver)), "check that all processes run")
	require.NoError(t, box.Run(t.Context(), "start load"))
	require.ErrorContains(t, flush(t.Context(), box, new(receiver)), "has sent no telemetry")
	require.NoError(t, box.Run(t.Context(), "stop load"))

	for _, test := range []struct {
		script, want string
		fails        bool
	}{
		{script: "delay web 1; delay web 60000; curl -sS -m 1 web", want: "timed out", fails: true},
		{script: "reset_network; curl -sS web", want: "hello"},
		{script: "freeze web; curl -sS -m 1 web", want: "timed out", fails: true},
		{script: "thaw web; curl -sS web", want: "hello"},
		{script: "crash web; curl -sS web", want: "Failed to connect", fails: true},
		{script: "crash daemon; pgrep -c -r S -x sleep", want: "0", fails: true},
		{script: `deploy printer VERSION=2 TEXT="it's \$1"; cat printed`, want: "printer host.name=printer,service.version=2 it's $1\n"},
		{script: "rm printed; deploy printer; cat printed", want: "printer host.name=printer \n"},
		{script: "start all-addresses same-port", want: "same-port cannot start, because port 81 is in use", fails: true},
		{script: "start broken", want: "no such setting", fails: true},
		{script: "start other", want: "unknown process: other", fails: true},
	} {
		output.Reset()

		err := box.Run(t.Context(), test.script)
		require.Equal(t, test.fails, err != nil, "%s: %v: %s", test.script, err, &output)
		require.Contains(t, output.String(), test.want, test.script)
	}

	_, err := sandbox.Open(t.Context(), r.config, r.app)
	require.EqualError(t, err, "files is already running in another lab")
}

func TestIntegrationInterruptLeavesNoProcess(t *testing.T) {
	box := openSandbox(t, newTestRun(t, options{app: fileServer}))
	require.NoError(t, box.Run(t.Context(), "start daemon; freeze daemon; readlink -n /proc/self/ns/pid >namespace"))

	namespace, err := os.ReadFile(box.Path("data/namespace"))
	require.NoError(t, err)
	require.NotEmpty(t, processesIn(string(namespace)))

	interrupt := errors.New("interrupt")

	ctx, cancel := context.WithTimeoutCause(t.Context(), 2*time.Second, interrupt)
	defer cancel()

	require.ErrorIs(t, box.Run(ctx, "sleep infinity"), interrupt)
	require.Empty(t, processesIn(string(namespace)))
}

func processesIn(namespace string) (paths []string) {
	all, _ := filepath.Glob("/proc/[0-9]*/ns/pid")
	for _, path := range all {
		if target, _ := os.Readlink(path); target == namespace {
			paths = append(paths, path)
		}
	}
	return paths
}
