package system

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
