package system

import (
	"bytes"
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// The planted texts have no four letters in common with each other or with any word. Snappy and S2,
// which only replace repetitions, therefore leave their first occurrence in a block as it is.
const (
	plantedAttribute   = "qzvxkwjhqpfzmxvb"
	plantedError       = "jxqwzkvpbhgqxzwm"
	plantedLog         = "wkqjzxhvfpqmbzgx"
	plantedSpanName    = "zpxjqvkwmhbxfqzg"
	plantedService     = "vhzqxpkjwgmqfxbz"
	plantedMetricName  = "kxwpzjqhvbmzgfqx"
	plantedMetricLabel = "hqkvzwxjpmgbqzfx"
)

// inflate returns content, followed by the contents of the gzip, Zstandard and S2 streams that begin anywhere in it.
func inflate(content []byte) []byte {
	all := bytes.NewBuffer(slices.Clone(content))

	// The bytes after a stream, or a magic number that occurs by chance, cause an error.
	for magic, decode := range map[string]func(io.Reader){
		"\x1f\x8b\x08": func(in io.Reader) {
			if r, err := gzip.NewReader(in); err == nil {
				_, _ = io.Copy(all, r)
			}
		},
		"\x28\xb5\x2f\xfd": func(in io.Reader) {
			if r, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1)); err == nil {
				_, _ = io.Copy(all, r)
				r.Close()
			}
		},
		"\xff\x06\x00\x00S2sTwO": func(in io.Reader) { _, _ = io.Copy(all, s2.NewReader(in)) },
	} {
		for rest := content; bytes.Contains(rest, []byte(magic)); rest = rest[1:] {
			rest = rest[bytes.Index(rest, []byte(magic)):]
			decode(bytes.NewReader(rest))
		}
	}

	return all.Bytes()
}

// findTexts returns the files in dir that contain each of the texts, or one half of it. It omits the other texts.
func findTexts(dir string, texts ...string) map[string][]string {
	found := map[string][]string{}

	// Files may disappear during the walk.
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path)
		content = append(inflate(content), path...)

		for _, text := range texts {
			if half := len(text) / 2; bytes.Contains(content, []byte(text[:half])) || bytes.Contains(content, []byte(text[half:])) {
				found[text] = append(found[text], strings.TrimPrefix(path, dir))
			}
		}

		return nil
	})

	return found
}

// requireErased waits until no file has any of the texts. Some files are rewritten or deleted in the background.
func requireErased(t *testing.T, dir string, texts ...string) {
	t.Helper()

	require.EventuallyWithT(t, func(c *assert.CollectT) { assert.Empty(c, findTexts(dir, texts...)) }, time.Minute, time.Second)
}

// sendPlantedTexts sends ten minutes of telemetry that end now. In the last two, the requests of cart fail.
func (s *system) sendPlantedTexts() {
	const length, faultLength, interval = 10 * time.Minute, 2 * time.Minute, 500 * time.Millisecond

	cart, mail := resourceWith("service.name", "cart"), resourceWith("service.name", plantedService)
	traces, logs, metrics := payload{path: "/v1/traces"}, payload{path: "/v1/logs"}, payload{path: "/v1/metrics"}
	now := time.Now()

	for age := length; age > 0; age -= interval {
		end := uint64(now.Add(-age).UnixNano())
		request := func(name string) *tracepb.Span {
			return &tracepb.Span{
				TraceId: randomBytes(16), SpanId: randomBytes(8), Name: name, Kind: tracepb.Span_SPAN_KIND_SERVER,
				StartTimeUnixNano: end - uint64(time.Millisecond), EndTimeUnixNano: end, Attributes: keyValues("card", plantedAttribute),
			}
		}

		pay := request("POST /pay")
		record := &logspb.LogRecord{TimeUnixNano: end, SeverityText: "info", Body: anyString("payment accepted")}

		if age < faultLength {
			pay.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: "unknown customer " + plantedError}
			record.SeverityText = "error"
			record.Body = anyString("cannot bill " + plantedLog)
		}

		traces.body = slices.Concat(traces.body, spanPayload(cart, pay).body, spanPayload(mail, request("notify "+plantedSpanName+"@example.com")).body)
		logs.body = append(logs.body, logPayload(cart, record).body...)

		if age%(10*time.Second) == 0 {
			gauge := gaugeMetric("queue."+plantedMetricName, end, 1)
			gauge.GetGauge().GetDataPoints()[0].Attributes = keyValues("customer", plantedMetricLabel)
			metrics.body = append(metrics.body, metricPayload(mail, gauge).body...)
		}
	}

	for _, p := range []payload{traces, logs, metrics} {
		resp, body := s.postOTLP(p)
		require.Equal(s.t, http.StatusOK, resp.StatusCode, body)
	}
}

// queryNames returns the responses that list the names of services, operations and series.
func (s *system) queryNames() (all string) {
	for _, path := range []string{
		"/api/v1/services", "/api/v1/metrics", "/api/v1/anomalies", "/prometheus/api/v1/metadata",
		"/prometheus/api/v1/label/__name__/values", "/prometheus/api/v1/label/span_name/values", "/prometheus/api/v1/label/customer/values",
		"/prometheus/api/v1/query?query=" + url.QueryEscape("last_over_time(traces_span_metrics_calls_total[1h])"),
	} {
		code, body := s.getText(path)
		require.Equal(s.t, http.StatusOK, code, "%s: %s", path, body)

		all += body
	}

	return all
}

func TestDeletedTelemetryLeavesEveryFile(t *testing.T) {
	t.Parallel()

	quotes := []string{plantedAttribute, plantedError, plantedLog}
	names := []string{plantedSpanName, plantedService, plantedMetricName, plantedMetricLabel}

	data := tempPath(t, "data")
	flags, notifications := startNotificationSink(t)
	flags = append(flags, "--assembly-trace-idle-timeout", "100ms")

	s := startAll(t, data, flags...)
	s.sendPlantedTexts()

	s.gateway.await(2*time.Minute, "a page that quotes the error", func() bool { return strings.Contains(notifications.String(), plantedError) })
	s.gateway.await(time.Minute, "the decisions for all spans", func() bool {
		l := s.ledger()
		return l.Received == s.accepted() && l.Pending == 0
	})

	// A shutdown writes the snapshots and checkpoints.
	s.gateway.stop()
	s = startAll(t, data, flags...)

	stored := findTexts(data, slices.Concat(quotes, names)...)
	require.Len(t, stored, len(quotes)+len(names), "%v", stored)
	require.Contains(t, stored[plantedError], "/assembly/spanmetrics/0000000000000001.journal")

	for _, name := range names {
		require.Contains(t, s.queryNames(), name)
	}

	for _, signal := range []string{"traces", "logs"} {
		require.Equal(t, http.StatusOK, doJSON(t, http.MethodDelete, s.rest+"/api/v1/tenants/default/"+signal, "", nil))
	}

	requireErased(t, data, quotes...)
	require.Contains(t, s.queryNames(), plantedSpanName, "series remain until the metrics are deleted")

	out, err := exec.CommandContext(t.Context(), binaryPath, "tools", "delete", "metrics", "--tenant", "default", "--server", s.rest).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, "Deleted the metrics of tenant default.\n", string(out))

	erased := slices.Concat(quotes, []string{plantedSpanName, plantedMetricName, plantedMetricLabel})
	requireDeleted := func() {
		for _, name := range names {
			require.NotContains(t, s.queryNames(), name)
		}

		requireErased(t, data, erased...)

		// An incident keeps the names of the services.
		for _, service := range []string{"ingestion", "assembly", "anomaly"} {
			requireErased(t, filepath.Join(data, service), plantedService)
		}
	}

	requireDeleted()

	s.gateway.stop()
	s = startAll(t, data, flags...)
	requireDeleted()

	s.gateway.stop()
	require.Empty(t, findTexts(data, erased...))
}
