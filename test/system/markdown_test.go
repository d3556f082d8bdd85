package system

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

func TestIncidentReportLinksToDeployedCommit(t *testing.T) {
	t.Parallel()
	s := startAll(t, t.TempDir(), "--assembly-trace-idle-timeout=1s")
	start := time.Now().Add(-seededLength)
	var body []byte

	for elapsed := time.Duration(0); elapsed < seededLength; elapsed += 250 * time.Millisecond {
		at, version := uint64(start.Add(elapsed).UnixNano()), "1"
		id := binary.BigEndian.AppendUint64(nil, at)
		span := &tracepb.Span{
			TraceId: append(id, id...), SpanId: id, Name: "GET /", Kind: tracepb.Span_SPAN_KIND_SERVER, StartTimeUnixNano: at, EndTimeUnixNano: at + 1e7,
		}
		if elapsed >= seededLength-seededFault {
			version, span.Status = "2", &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		body = append(body, spanPayload(resourceWith(
			"service.name", "api", "service.version", version, "service.instance.id", "api-"+version,
			"vcs.repository.url.full", "https://ci:password@git.example/api.git", "vcs.ref.head.revision", strings.Repeat(version, 7),
		), span).body...)
	}

	c := s.client(map[string]string{"TENANT": "default"})
	c.send(s.otlpHTTP+"/v1/traces", body)
	const link = "[commit](https://git.example/api/commit/2222222)"
	s.gateway.await(time.Minute, "a report with the commit", func() bool {
		c.awaitField("INCIDENT", "/api/v1/incidents", "id")
		_, text := s.getText(c.expand("/api/v1/incidents/$INCIDENT/report"))
		return strings.Contains(text, link)
	})
	require.Contains(t, s.mustRun("incidents", "show", c.vars["INCIDENT"], "-o", "markdown"), link)
}
