package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	"github.com/triflow/triflow/internal/testing/testenv"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

var recordingStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func writeRecording(t *testing.T, lines []string) string {
	path := filepath.Join(t.TempDir(), "otlp.jsonl")
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	return path
}

// checkoutRecording has two requests per second to web, each of which calls payment.
func checkoutRecording(t *testing.T, seconds int, paymentIsDown bool) string {
	const request = `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeSpans":[{"spans":[` +
		`{"traceId":"%032[1]x","spanId":"0000000000000001","name":"POST /checkout","kind":2,"startTimeUnixNano":%[2]d,"endTimeUnixNano":%[3]d,"status":{"code":%[4]d}},` +
		`{"traceId":"%032[1]x","spanId":"0000000000000002","parentSpanId":"0000000000000001","name":"POST","kind":3,` +
		`"startTimeUnixNano":%[2]d,"endTimeUnixNano":%[3]d,"status":{"code":%[4]d},` +
		`"attributes":[{"key":"server.address","value":{"stringValue":"payment"}}]}]}]}]}`
	status := 0
	if paymentIsDown {
		status = 2
	}

	var lines []string

	for i := range 2 * seconds {
		start := recordingStart.Add(time.Duration(i) * time.Second / 2)
		lines = append(lines, fmt.Sprintf(request, i+1, start.UnixNano(), start.Add(20*time.Millisecond).UnixNano(), status))
	}
	return writeRecording(t, lines)
}

// sparseRecording has a gauge with three points, two minutes apart.
func sparseRecording(t *testing.T) string {
	const request = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeMetrics":[{"metrics":[` +
		`{"name":"process.cpu.utilization","gauge":{"dataPoints":[{"timeUnixNano":%d,"asDouble":0.5}]}}]}]}]}`

	var lines []string
	for i := range 3 {
		lines = append(lines, fmt.Sprintf(request, recordingStart.Add(time.Duration(i)*2*time.Minute).UnixNano()))
	}
	return writeRecording(t, lines)
}

// metricsRecording has five minutes of the request metric of payment, with five failures per second.
func metricsRecording(t *testing.T) string {
	const request = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"payment"}}]},"scopeMetrics":[{"metrics":[` +
		`{"name":"http.server.request.duration","unit":"s","histogram":{"aggregationTemporality":2,"dataPoints":[` +
		`{"attributes":[{"key":"http.response.status_code","value":{"intValue":"500"}}],"timeUnixNano":%d,"count":%d,"sum":%d}]}}]}]}]}`

	var lines []string

	for i := range 31 {
		end := recordingStart.Add(time.Duration(i) * 10 * time.Second)
		lines = append(lines, fmt.Sprintf(request, end.UnixNano(), 50*(i+1), i+1))
	}
	return writeRecording(t, lines)
}

func TestDiagnoseSaysWhenThereIsNoBaseline(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	diagnose := func(t *testing.T, args ...string) (stdout, stderr string) {
		t.Parallel()

		code, stdout, stderr := triflow(append([]string{"diagnose"}, args...)...)
		require.Zero(t, code, stderr)
		return stdout, stderr
	}

	t.Run("short recording", func(t *testing.T) {
		out, _ := diagnose(t, checkoutRecording(t, 36, true))
		require.NotContains(t, out, "No incidents")
		require.Contains(t, out, "No baseline: the telemetry covers about 40s")
		require.Regexp(t, `payment +calls from web +72 of 72`, out)
		require.Regexp(t, `web +POST /checkout +72 of 72`, out)
	})
	t.Run("short recording as JSON", func(t *testing.T) {
		out, warnings := diagnose(t, "--output", "json", "--service", "payment", checkoutRecording(t, 36, true))
		require.True(t, json.Valid([]byte(out)), out)
		require.Contains(t, warnings, "triflow: warning: payment: calls from web: 72 of 72 failed, with no baseline to compare with\n")
		require.NotContains(t, warnings, "POST /checkout")
	})
	t.Run("fault from the start", func(t *testing.T) {
		out, _ := diagnose(t, checkoutRecording(t, 300, true))
		require.Regexp(t, `(?s)1 incident would not have paged:.*INFO .*payment`, out)
		require.NotContains(t, out, "paged you")
	})
	t.Run("only metrics", func(t *testing.T) {
		out, _ := diagnose(t, metricsRecording(t))
		require.NotContains(t, out, "No incidents")
		require.Regexp(t, `(?s)1 incident would not have paged:.*INFO .*payment.*HTTP 500`, out)
		require.Regexp(t, `1,?\d{3} of 1,?\d{3} requests to payment failed`, out)
		require.NotContains(t, out, "paged you")
	})
	t.Run("counters that rose before the recording", func(t *testing.T) {
		out, _ := diagnose(t, "../../examples/incidents/07/otlp.jsonl.zst")
		require.NotContains(t, out, "fail outright")
	})
	t.Run("few points", func(t *testing.T) {
		out, _ := diagnose(t, sparseRecording(t))
		require.Contains(t, out, "too few points")
	})
	t.Run("healthy", func(t *testing.T) {
		out, warnings := diagnose(t, checkoutRecording(t, 300, false))
		require.Regexp(t, `^Read 1,200 spans .*\n\nNo incidents\.\n\nYour telemetry has \d gaps\. The largest: No version \(web\)\. Add --gaps.*\n$`, out)
		require.NotContains(t, out, "undetected")
		require.Empty(t, warnings)
	})
}

func TestDiagnoseWithoutFilesAsksTheServer(t *testing.T) {
	server := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		in, ok := request.(*diagnosisv1.DiagnoseRequest)
		if !ok {
			return nil
		}
		return connect.NewResponse(&diagnosisv1.DiagnoseResponse{Diagnosis: &diagnosisv1.Incident{Title: in.GetService() + " is down"}})
	})

	code, stdout, stderr := triflow("diagnose", "--server", server, "--service", "cart")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "cart is down")
	require.Contains(t, stdout, "Instrumentation was not checked")
}

func TestDiagnoseWithFilesIgnoresTheServerVariable(t *testing.T) {
	t.Setenv("TRIFLOW_SERVER", "not a URL")

	code, _, stderr := triflow("diagnose", "--config", writeConfig(t, "tenant: shop"), "missing.json")
	require.Equal(t, cli.ExitFailed, code, stderr)
	require.Contains(t, stderr, "missing.json")
}

func TestDiagnoseFailsIfNoSpanHasATimestamp(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	const span = `{"traceId":"fb000000000000000000000000000001","spanId":"ff00000000000001","name":"GET /a","kind":2}`

	code, _, stderr := triflow("diagnose", writeRecording(t, []string{`{"resourceSpans":[{"scopeSpans":[{"spans":[` + span + `]}]}]}`}))
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, "check that its items have timestamps")
}
