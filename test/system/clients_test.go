package system

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/tenant"
)

// exampleClient is a program of examples/clients. Each has its own tenant.
type exampleClient struct {
	*tenantClient
	command []string
	env     []string
}

// The examples run with clients that are generated as docs/reference/api.md describes.
func TestIntegrationGeneratedClients(t *testing.T) {
	t.Parallel()

	data := t.TempDir()
	args := slices.Concat(webhookPlaybookFlags(t), []string{
		"--auth-file", writeTenantTokens(t), "--gateway-listen", "127.0.0.1:" + freePorts(t, 1)[0], "--assembly-trace-idle-timeout=1s",
	})
	s := startAll(t, data, args...)
	dir := generateClients(t, s.as(tenant.Default).do(http.MethodGet, "/openapi.json", "").text)

	clients := []*exampleClient{
		newExampleClient(s.as(tenant.Default), dir, filepath.Join(dir, ".venv/bin/python"), "grpc_client.py"),
		newExampleClient(s.as("acme"), dir, "node", "connect.ts"),
		newExampleClient(s.as("globex"), dir, "node", "rest.ts"),
	}

	var watchers []*process
	for _, c := range clients {
		w := launchWithEnv(t, c.env, c.command[0], c.command[1], "watch")
		t.Cleanup(func() { _ = w.cmd.Process.Kill() })
		w.match("resync")

		watchers = append(watchers, w)
		c.vars["FIRST_TOKEN"] = c.readEvents("kinds=incident", "CHANGE_KIND_RESYNC")[0].ResumeToken
		c.sendFailingServices("cart", "mail", "search")
	}

	for _, c := range clients {
		c.checkPages()
		c.checkApproval()
	}

	// The watchers are paused, so that they miss a change before the restart and a change after it.
	for i, c := range clients {
		require.NoError(t, watchers[i].cmd.Process.Signal(syscall.SIGSTOP))
		c.awaitField("INCIDENT", "/api/v1/incidents?view=basic", "id")
		c.awaitWrite(http.MethodPost, "/api/v1/incidents/$INCIDENT/notes", `{"comment":"before"}`)
	}
	s.gateway.stop()
	*s = *startAll(t, data, args...)

	for i, c := range clients {
		c.awaitWrite(http.MethodPost, "/api/v1/incidents/$INCIDENT/notes", `{"comment":"after"}`)
		require.NoError(t, watchers[i].cmd.Process.Signal(syscall.SIGCONT))
	}

	for i, c := range clients {
		want := "resync\n"
		for _, event := range c.readEvents("kinds=incident&resume_token=$FIRST_TOKEN", "CHANGE_KIND_BOOKMARK") {
			require.NotEqual(t, "CHANGE_KIND_RESYNC", event.Kind, "a clean restart loses no event")
			if event.ID != "" {
				want += "changed " + event.ID + "\n"
			}
		}
		require.Contains(t, want, c.vars["INCIDENT"])

		watchers[i].await(time.Minute, "every event once, in order", func() bool { return strings.HasPrefix(watchers[i].output.String(), want) })
	}

	s.gateway.kill()
	*s = *startAll(t, data, args...)

	for _, w := range watchers {
		w.await(time.Minute, "a resync after a crash", func() bool { return strings.Count(w.output.String(), "resync") == 2 })
	}
}

// generateClients returns a copy of examples/clients with its dependencies and generated code.
func generateClients(t *testing.T, openAPI string) (dir string) {
	for _, program := range []string{"node", "npm", "python3", "protoc", "grpc_python_plugin"} {
		testenv.Program(t, program)
	}

	output := t.TempDir()
	dir = filepath.Join(output, "clients")
	require.NoError(t, os.Mkdir(dir, 0o700))

	for _, name := range []string{"package.json", "package-lock.json", "tsconfig.json", "requirements.txt", "grpc_client.py", "connect.ts", "rest.ts"} {
		text, err := os.ReadFile(filepath.Join(root, "examples/clients", name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.json"), []byte(openAPI), 0o600))

	tools := filepath.Join(dir, "node_modules/.bin")
	run := func(in string, args ...string) {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = in
		cmd.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"))

		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%v: %s", args, out)
	}

	run(dir, "npm", "ci", "--no-audit", "--no-fund")
	run(dir, "python3", "-m", "venv", ".venv")
	run(dir, ".venv/bin/pip", "install", "--quiet", "--requirement", "requirements.txt")

	for _, template := range []string{"python.gen.yaml", "typescript.gen.yaml"} {
		run(root, "tools/node_modules/.bin/buf", "generate", "--template", "docs/how-to/"+template, "--output", output)
	}
	run(dir, filepath.Join(tools, "openapi-typescript"), "openapi.json", "--output", "openapi.d.ts")
	run(dir, filepath.Join(tools, "tsc"))

	require.FileExists(t, filepath.Join(dir, "python/triflow/diagnosis/v1/diagnosis_pb2.pyi"))
	return dir
}

// as returns a client with the operator token of a tenant of writeTenantTokens.
func (s *system) as(name string) *tenantClient {
	c := s.client(map[string]string{"TENANT": name})
	c.header.Set("Authorization", "Bearer operate-"+name)
	return c
}

func newExampleClient(c *tenantClient, dir, interpreter, script string) *exampleClient {
	token := tempPath(c.t, "token")
	require.NoError(c.t, os.WriteFile(token, []byte(c.expand("operate-$TENANT\n")), 0o600))

	return &exampleClient{
		tenantClient: c,
		command:      []string{interpreter, filepath.Join(dir, script)},
		env:          []string{"TRIFLOW_SERVER=" + c.rest, "TRIFLOW_TOKEN_FILE=" + token, "PYTHONPATH=" + filepath.Join(dir, "python")},
	}
}

// run returns the output of the example, whether or not it fails.
func (c *exampleClient) run(args ...string) string {
	cmd := exec.CommandContext(c.t.Context(), c.command[0], slices.Concat(c.command[1:], args)...)
	cmd.Env = append(os.Environ(), c.env...)

	out, _ := cmd.CombinedOutput()
	return string(out)
}

// checkPages requires three incidents in pages of two.
func (c *exampleClient) checkPages() {
	var want []string
	c.gateway.await(diagnosisTimeout, "three incidents", func() bool {
		want = nil
		for _, match := range regexp.MustCompile(`"id":"([^"]+)"`).FindAllStringSubmatch(c.do(http.MethodGet, "/api/v1/incidents?view=basic", "").text, -1) {
			want = append(want, match[1])
		}
		return len(want) == 3
	})

	out := c.run("incidents", "2")
	require.Equal(c.t, want, regexp.MustCompile(`(?m)^\S+`).FindAllString(out, -1), "%s: %s", c.command[1], out)
}

func (c *exampleClient) checkApproval() {
	c.gateway.await(2*time.Minute, "an approval by "+c.command[1], func() bool { // a revised diagnosis replaces the plan
		c.awaitField("PLAN", "/api/v1/remediations?state=planned", "id")
		c.awaitField("PLAN_HASH", "/api/v1/remediations/$PLAN", "planHash")

		return strings.HasPrefix(c.run("approve", c.vars["PLAN"], "stale"), "PLAN_HASH_MISMATCH: plan_hash does not match") &&
			c.run("approve", c.vars["PLAN"], c.vars["PLAN_HASH"]) == "approved by ann\n"
	})

	c.awaitContents(map[string][]string{"/api/v1/remediations/$PLAN": {"STEP_STATE_APPLIED"}})
	require.Equal(c.t, "approved by ann\n", c.run("approve", c.vars["PLAN"], c.vars["PLAN_HASH"]), "an approval can be repeated")
}

// liveEvent is an event of /api/v1/live.
type liveEvent struct{ Kind, ID, ResumeToken string }

// readEvents returns the events of a stream up to the first of the given kind. It does not count the
// bookmark with which a resumed stream starts.
func (c *tenantClient) readEvents(query, lastKind string) (events []liveEvent) {
	resp, err := c.client.Do(c.request(endpoint{method: http.MethodGet, target: "/api/v1/live?" + query}, c))
	require.NoError(c.t, err)
	defer resp.Body.Close()
	require.Equal(c.t, http.StatusOK, resp.StatusCode)

	lines := bufio.NewScanner(resp.Body)
	if strings.Contains(query, "resume_token") {
		lines.Scan()
	}

	for len(events) == 0 || events[len(events)-1].Kind != lastKind {
		require.True(c.t, lines.Scan(), "%v", lines.Err())

		var line struct{ Result liveEvent }
		require.NoError(c.t, json.Unmarshal(lines.Bytes(), &line))

		events = append(events, line.Result)
	}
	return events
}

// sendFailingServices sends the last minutes of unrelated services, whose requests have begun to fail.
func (c *tenantClient) sendFailingServices(names ...string) {
	start := time.Now().Add(-seededLength)

	var body []byte
	for i, name := range names {
		var spans []*tracepb.Span

		for elapsed := time.Duration(0); elapsed < seededLength; elapsed += 250 * time.Millisecond {
			at := uint64(start.Add(elapsed).UnixNano())
			id := binary.BigEndian.AppendUint64(nil, at+uint64(i))
			span := &tracepb.Span{
				TraceId: slices.Concat(id, id), SpanId: id, Name: "GET /" + name, Kind: tracepb.Span_SPAN_KIND_SERVER,
				StartTimeUnixNano: at, EndTimeUnixNano: at + uint64(20*time.Millisecond),
			}

			if elapsed >= seededLength-seededFault {
				span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: name + " is broken"}
			}

			spans = append(spans, span)
		}

		body = append(body, spanPayload(resourceWith("service.name", name), spans...).body...)
	}
	c.send(c.otlpHTTP+"/v1/traces", body)
}
