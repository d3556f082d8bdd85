package system

import (
	"encoding/binary"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

func TestMuteHoldsNotificationsAndPlans(t *testing.T) {
	t.Parallel()
	receiver, notifications := startNotificationSink(t)
	dir, flags := t.TempDir(), append(append(receiver, webhookPlaybookFlags(t)...), "--assembly-trace-idle-timeout=1s")
	s := startAll(t, dir, flags...)
	mute := func(flag, value string) (id string) {
		out := s.mustRun("mutes", "create", flag, value, "--for", "1h", "--reason", "migration")
		return regexp.MustCompile(`\n(\d\S+)`).FindStringSubmatch(out)[1]
	}
	// An early diagnosis may name the caller.
	caller, namespace := mute("--service", "front-zebra"), mute("--namespace", "zebra")
	s.gateway.stop()

	s = startAll(t, dir, flags...)
	c := s.client(map[string]string{"TENANT": "default", "MARKER": "zebra"})
	c.seedTelemetry(time.Now().Add(-seededLength))
	s.gateway.await(time.Minute, "a muted incident without a plan", func() bool {
		c.awaitField("INCIDENT", "/api/v1/incidents", "id")
		return strings.Contains(c.do(http.MethodGet, "/api/v1/remediations?incident_id=$INCIDENT", "").text, "is muted until")
	})
	require.Contains(t, s.mustRun("incidents"), "(muted)")
	require.NotContains(t, c.do(http.MethodGet, "/api/v1/remediations", "").text, "planHash")
	require.Empty(t, notifications.String())

	s.mustRun("mutes", "end", caller)
	s.mustRun("mutes", "end", namespace)
	require.Equal(t, "No active mutes.\n", s.mustRun("mutes"))
	s.gateway.await(time.Minute, "the notifications", func() bool {
		return strings.Contains(notifications.String(), "incident.opened") && strings.Contains(notifications.String(), "plan.approval_required")
	})
	mute("--service", "api")
	c.awaitContents(map[string][]string{"/api/v1/remediations": {"the incident was muted"}})
}

// payment and search start to fail at the same time, and no trace connects them. mail is healthy.
func TestMuteDoesNotHideSimultaneousFault(t *testing.T) {
	t.Parallel()
	receiver, notifications := startNotificationSink(t)
	s := startAll(t, t.TempDir(), append(receiver, "--assembly-trace-idle-timeout=1s")...)
	s.mustRun("mutes", "create", "--service", "payment", "--for", "1h", "--reason", "migration")

	start := time.Now().Add(-seededLength)
	id := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	var body []byte
	for n, elapsed := 0, time.Duration(0); elapsed < seededLength; n, elapsed = n+1, elapsed+250*time.Millisecond {
		at, faulty := uint64(start.Add(elapsed).UnixNano()), elapsed >= seededLength-seededFault
		add := func(service string, trace, depth uint64, kind tracepb.Span_SpanKind, failed bool) {
			span := &tracepb.Span{
				TraceId: append(id(trace), id(at)...), SpanId: id(depth), Name: "GET /", Kind: kind,
				StartTimeUnixNano: at + depth*1e6, EndTimeUnixNano: at + (20-depth)*1e6,
			}
			if depth > 1 {
				span.ParentSpanId = id(depth - 1)
			}
			if faulty && failed {
				span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
			}

			body = append(body, spanPayload(resourceWith("service.name", service), span).body...)
		}
		add("front", 1, 1, tracepb.Span_SPAN_KIND_SERVER, n%10 > 0)
		add("front", 1, 2, tracepb.Span_SPAN_KIND_CLIENT, n%10 > 0)
		add("payment", 1, 3, tracepb.Span_SPAN_KIND_SERVER, n%10 > 0)
		add("search", 2, 1, tracepb.Span_SPAN_KIND_SERVER, n%2 == 0)
		add("mail", 3, 1, tracepb.Span_SPAN_KIND_SERVER, false)
	}
	s.client(map[string]string{"TENANT": "default"}).send(s.otlpHTTP+"/v1/traces", body)
	s.gateway.await(time.Minute, "a notification about search", func() bool {
		return strings.Contains(notifications.String(), `"service":"search"`)
	})

	diagnose := func(service string) string {
		return s.mustRun("diagnose", "--service", service, "--start", start.Add(seededLength-seededFault).Format(time.RFC3339))
	}
	require.Regexp(t, `^(No symptoms found|No effect on mail)`, diagnose("mail"))
	require.NotContains(t, diagnose("search"), "No effect")
}
