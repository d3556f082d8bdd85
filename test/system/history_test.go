package system

import (
	"bytes"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// sendNamespacedServices sends one request with a database call, one log record and one metric point
// for the service api in each of two namespaces.
func (s *system) sendNamespacedServices(end time.Time) {
	at := uint64(end.UnixNano())
	for i, namespace := range []string{"shop", "billing"} {
		r := resourceWith("service.name", "api", "service.namespace", namespace, "service.version", "1.2", "host.name", "h1")
		trace := bytes.Repeat([]byte{byte(i + 1)}, 16)
		s.postOTLP(spanPayload(r, &tracepb.Span{
			TraceId: trace, SpanId: []byte("server.."), Name: "GET /", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: at - 9e6, EndTimeUnixNano: at,
		}, &tracepb.Span{
			TraceId: trace, SpanId: []byte("client.."), ParentSpanId: []byte("server.."), Name: "SELECT", Kind: tracepb.Span_SPAN_KIND_CLIENT,
			StartTimeUnixNano: at - 5e6, EndTimeUnixNano: at, Attributes: keyValues("db.system.name", "postgresql", "server.address", "db"),
		}))
		s.postOTLP(logPayload(r, &logspb.LogRecord{TimeUnixNano: at, Body: anyString("done")}))
		s.postOTLP(metricPayload(r, gaugeMetric("threads", at, 1)))
	}
}

func TestHistorySurvivesRestart(t *testing.T) {
	t.Parallel()
	data, at := tempPath(t, "data"), time.Now().Add(-48*time.Hour)
	s := startAll(t, data)
	s.sendNamespacedServices(at)
	s.gateway.await(time.Minute, "all signals of both services", func() bool {
		var list struct{ Entities []struct{ Signals []string } }
		s.get("/api/v1/entities?kind=ENTITY_KIND_SERVICE", &list)
		return len(list.Entities) == 2 && len(list.Entities[0].Signals) == 3 && len(list.Entities[1].Signals) == 3
	})
	s.gateway.stop()
	s = startAll(t, data)

	for args, want := range map[string]string{
		"services --window 72h":                    `api \(billing\) +service +1 `,
		"services api,namespace=shop --window 72h": `h1 +1.2 +1 `,
		"graph --window 72h":                       `api \(shop\) +postgresql@db +1 `,
		"entities --kind host --service api":       `host:h1 +logs,metrics,traces`,
	} {
		out, err := exec.Command(binaryPath, append(strings.Fields(args), "--server", s.rest)...).CombinedOutput()
		require.NoError(t, err, string(out))
		assert.Regexp(t, want, string(out))
	}
	const tagValues = "/tempo/api/search/tag/service.name/values?start=%d&end=%d"
	for path, want := range map[string]string{
		"/jaeger/api/services":     `"data":["api"]`,
		"/jaeger/api/dependencies": `"data":[]`,
		fmt.Sprint("/jaeger/api/dependencies?endTs=", at.UnixMilli()+1): `[{"parent":"api","child":"postgresql@db","callCount":2}]`,
		fmt.Sprintf(tagValues, at.Unix()-1, at.Unix()+1):                `["api"]`,
		fmt.Sprintf(tagValues, at.Unix()+60, at.Unix()+120):             `[]`,
	} {
		_, body := s.getText(path)
		assert.Contains(t, body, want, path)
	}

	for path, want := range map[string]string{
		"/api/v1/services/api?window=259200s":                      "api,namespace=billing",
		"/api/v1/graph?window=60s&start_time=2026-01-01T00:00:00Z": "must not be combined with start_time",
		"/api/v1/entities?page_size=1001":                          "between 1 and 1000",
	} {
		code, body := s.getText(path)
		assert.Equal(t, http.StatusBadRequest, code, path)
		assert.Contains(t, body, want)
	}
}
