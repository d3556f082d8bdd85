package system

import (
	"encoding/binary"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// web has low criticality. 90 % of its beacons and 15 % of its checkouts fail.
func TestRulePagesForTheImportantRouteOfALowService(t *testing.T) {
	t.Parallel()
	receiver, notifications := startNotificationSink(t)
	receiver[1] += "#team=payments"
	s := startAll(t, t.TempDir(), append(receiver, "--assembly-trace-idle-timeout=1s")...)
	c := s.client(map[string]string{"TENANT": "default"})

	start := time.Now().Add(-seededLength)
	var body []byte

	for n := range int(seededLength / (100 * time.Millisecond)) {
		elapsed := time.Duration(n) * 100 * time.Millisecond
		at := uint64(start.Add(elapsed).UnixNano())

		for route, fails := range map[string]bool{"POST /beacon": n%10 > 0, "POST /checkout": n%7 == 0} {
			span := &tracepb.Span{
				TraceId: binary.BigEndian.AppendUint64([]byte(route[:8]), at), SpanId: []byte("01234567"),
				Name: route, Kind: tracepb.Span_SPAN_KIND_SERVER, StartTimeUnixNano: at, EndTimeUnixNano: at + 2e7,
			}
			if fails && elapsed >= seededLength-seededFault {
				span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
			}

			body = append(body, spanPayload(resourceWith("service.name", "web", "service.criticality", "low"), span).body...)
		}
	}

	c.send(s.otlpHTTP+"/v1/traces", body)
	c.awaitContents(map[string][]string{"/api/v1/incidents": {"web has service.criticality=low, so the severity is info instead of critical"}})

	file := tempPath(t, "rules.yaml")
	require.NoError(t, os.WriteFile(file, []byte("rules: [{route: /checkout, importance: critical, team: payments}]"), 0o600))
	s.gateway.await(time.Minute, "the preview", func() bool {
		return strings.Contains(s.mustRun("rules", "apply", "--dry-run", file), "Would page: critical instead of info.")
	})
	require.Equal(t, "No rules.\n", s.mustRun("rules"))
	require.NotContains(t, notifications.String(), "incident.opened")

	stale := s.mustRun("rules", "-o", "json")
	s.mustRun("rules", "apply", file)
	s.gateway.await(time.Minute, "the page", func() bool { return strings.Contains(notifications.String(), "incident.opened") })
	require.Regexp(t, `"severity":"critical".*"team":"payments".*"operation":"POST /checkout"`, notifications.String())

	require.Equal(t, http.StatusConflict, doJSON(t, http.MethodPut, s.rest+"/api/v1/rules", stale, nil))
}
