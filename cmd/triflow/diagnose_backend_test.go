package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/cmd/triflow/internal/backend/backendtest"
	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/otlp"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestBackendUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"--jaeger http://a":                             "--start is required",
		"--jaeger http://a --start now-7d":              "at most 24 hours",
		"--jaeger http://a --start now-1h --end now-2h": "must be before --end",
		"--jaeger http://a --tempo http://b":            "only one of",
		"--jaeger http://a --server http://b":           "--server cannot be combined",
		"--prometheus http://a file.json":               "cannot be combined with files",
		"--open":                                        "requires files or a backend",
	} {
		code, _, stderr := triflow(strings.Fields("diagnose " + line)...)
		require.Equal(t, cli.ExitUsage, code, line)
		require.Contains(t, stderr, want)
	}
}

func TestBackendsReceiveOnlyTheirOwnCredentials(t *testing.T) {
	received := make(chan string, 10)
	listen := func() string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			received <- r.Header.Get("Authorization") + "|" + r.Header.Get("X-Scope-OrgID")
			fmt.Fprint(w, `{"data":[]}`)
		}))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	expand := strings.NewReplacer("HOST1", listen(), "HOST2", listen(), "FILE", writeConfig(t, "secret\n"))

	// These are the settings of a Triflow server.
	t.Setenv("TRIFLOW_TOKEN_FILE", writeConfig(t, "triflow-token"))
	t.Setenv("TRIFLOW_CLICKHOUSE", "http://storage")
	config := writeConfig(t, "tenant: shop\nclickhouse: http://storage")

	for line, want := range map[string][]string{
		"--jaeger http://HOST1 --prometheus http://HOST2":                         {"|", "|"},
		"--jaeger http://HOST1 --prometheus http://HOST2 --token-file FILE":       {"Bearer secret|", "|"},
		"--jaeger http://HOST1/a --prometheus http://HOST1/b --token-file FILE":   {"Bearer secret|", "Bearer secret|"},
		"--jaeger http://u:p@HOST1 --prometheus http://HOST2 --token-file FILE":   {"Basic dTpw|", "Bearer secret|"},
		"--jaeger http://:one@HOST1 --prometheus http://:two@HOST2 --tenant team": {"Bearer one|team", "Bearer two|team"},
	} {
		_, _, stderr := triflow(append(strings.Fields("diagnose --start now-1h "+expand.Replace(line)), "--config", config)...)
		require.Contains(t, stderr, "no data from")
		require.Equal(t, want, []string{<-received, <-received}, line)
	}
}

func TestBackendExportIsNotBlamedForOtherSignals(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	recording, err := os.ReadFile(checkoutRecording(t, 36, false))
	require.NoError(t, err)

	tempoExport := writeRecording(t, []string{strings.ReplaceAll(string(recording), "resourceSpans", "batches")})
	code, stdout, stderr := triflow("diagnose", "--gaps", tempoExport)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "No version")
	require.NotRegexp(t, "No (metrics|logs)", stdout)
	require.Contains(t, stderr, "metrics (--prometheus")
}

// paymentsKilled has a fault from 10:02:18 until its end.
const paymentsKilled = "../../examples/incidents/01/otlp.jsonl.zst"

func TestIntegrationBackendsGiveTheCausesOfTheFile(t *testing.T) {
	t.Cleanup(clickhousetest.Stop)

	want := diagnosedCauses(t, paymentsKilled)
	require.Contains(t, want, "payments down")

	for name, start := range map[string]func(*testing.T) []string{
		"Jaeger 1 and Prometheus": func(t *testing.T) []string { return append(startJaeger1(t), startPrometheus(t)...) },
		"Jaeger 2":                startJaeger2,
		"ClickHouse":              startClickHouse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			flags := start(t)
			require.Equal(t, want, diagnosedCauses(t, append(flags, "--start=2025-12-25T10:02:00Z", "--end=2025-12-25T10:03:00Z")...))

			for _, flag := range flags {
				code, _, stderr := triflow("diagnose", flag, "--start=now-2h")
				require.Equal(t, cli.ExitFailed, code)
				require.Regexp(t, `^triflow: \w+ at \S+: no data from .*\n$`, stderr)
			}
		})
	}
}

func diagnosedCauses(t *testing.T, args ...string) (causes []string) {
	code, stdout, stderr := triflow(append([]string{"diagnose", "--output=json"}, args...)...)
	require.Zero(t, code, stderr)
	require.NotRegexp(t, "biased|skipped|not analyzed", stderr)

	var result diagnosisv1.ListIncidentsResponse
	require.NoError(t, protojson.Unmarshal([]byte(stdout), &result))

	for _, incident := range result.GetIncidents() {
		require.NotEmpty(t, incident.GetCauses())
		cause := incident.GetCauses()[0]
		causes = append(causes, cause.GetService()+" "+cause.GetFaultType())
	}
	return causes
}

func freeAddress(t *testing.T) string {
	ports, err := loopback.Ports(1)
	require.NoError(t, err)
	return "127.0.0.1:" + ports[0]
}

// startBackend runs a program until the test ends, and waits until readyURL answers.
func startBackend(t *testing.T, readyURL, program string, args ...string) {
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, program), args...)
	cmd.Env = append(os.Environ(), "OTEL_TRACES_SAMPLER=always_off") // Jaeger 2 would export to port 4317
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = testenv.ExitWithParent()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		resp, err := http.Get(readyURL)
		require.NoError(c, err)
		require.NoError(c, resp.Body.Close())
		require.Less(c, resp.StatusCode, http.StatusInternalServerError)
	}, 2*time.Minute, 100*time.Millisecond)
}

func startJaeger1(t *testing.T) (flags []string) {
	query, collector := freeAddress(t), freeAddress(t)
	args := []string{
		"--log-level=error", "--collector.queue-size=100000", "--collector.grpc-server.host-port=" + collector,
		"--query.http-server.host-port=" + query, "--query.grpc-server.host-port=" + freeAddress(t),
	}

	for _, unused := range []string{
		"collector.http-server.", "admin.http.", "http-server.",
		"processor.jaeger-binary.server-", "processor.jaeger-compact.server-", "processor.zipkin-compact.server-",
	} {
		args = append(args, "--"+unused+"host-port=127.0.0.1:0")
	}

	startBackend(t, "http://"+query, "jaeger-all-in-one", args...)
	require.NoError(t, backendtest.LoadJaeger(t.Context(), paymentsKilled, collector))
	return []string{"--jaeger=http://" + query + "/search"}
}

func startJaeger2(t *testing.T) (flags []string) {
	program := os.Getenv("TRIFLOW_TEST_JAEGER2")
	if program == "" {
		t.Skip("set TRIFLOW_TEST_JAEGER2 to the path of Jaeger 2")
	}

	query, receiver := freeAddress(t), freeAddress(t)
	startBackend(t, "http://"+receiver, program, "--config", writeConfig(t, fmt.Sprintf(`
receivers: {otlp: {protocols: {http: {endpoint: %q}}}}
exporters: {jaeger_storage_exporter: {trace_storage: main}}
extensions:
  jaeger_storage: {backends: {main: {memory: {max_traces: 100000}}}}
  jaeger_query: {storage: {traces: main}, http: {endpoint: %q}, grpc: {endpoint: %q}}
service:
  telemetry: {metrics: {level: none}}
  extensions: [jaeger_storage, jaeger_query]
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
`, receiver, query, freeAddress(t))))

	require.NoError(t, backendtest.LoadOTLP(t.Context(), paymentsKilled, "http://"+receiver, otlp.SignalTraces))
	return []string{"--jaeger=http://" + query}
}

func startPrometheus(t *testing.T) (flags []string) {
	address := freeAddress(t)
	startBackend(t, "http://"+address+"/-/ready", "prometheus", "--log.level=error", "--config.file="+os.DevNull,
		"--storage.tsdb.path="+t.TempDir(), "--web.enable-remote-write-receiver", "--web.listen-address="+address)

	require.NoError(t, backendtest.LoadPrometheus(t.Context(), paymentsKilled, "http://"+address))
	return []string{"--prometheus=http://" + address}
}

func startClickHouse(t *testing.T) (flags []string) {
	database := clickhousetest.New(t).URL
	receiver := freeAddress(t)
	startBackend(t, "http://"+receiver, "otelcol", "--config", writeConfig(t, fmt.Sprintf(`
receivers: {otlp: {protocols: {http: {endpoint: %q}}}}
exporters:
  clickhouse: {endpoint: %q, async_insert: false, timeout: 2m, sending_queue: {enabled: false}, retry_on_failure: {enabled: false}}
service:
  pipelines: {traces: &all {receivers: [otlp], exporters: [clickhouse]}, logs: *all, metrics: *all}
`, receiver, database)))

	require.NoError(t, backendtest.LoadOTLP(t.Context(), paymentsKilled, "http://"+receiver, otlp.SignalTraces, otlp.SignalLogs, otlp.SignalMetrics))
	return []string{"--clickhouse=" + database}
}
