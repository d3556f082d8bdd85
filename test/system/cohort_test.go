package system

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// Without the mask, user.id and user.name would be preferred to plan, which selects the same requests.
func TestCohortOmitsMaskedAttributesAndOtherTenants(t *testing.T) {
	t.Setenv("MASK_SALT", rand.Text())

	routes := tempPath(t, "routes.yaml")
	require.NoError(t, os.WriteFile(routes, []byte(`pipelines:
- name: privacy
  signal: traces
  stages:
  - mask: {patterns: [secret]}
  - mask: {keys: [user.id], action: hash, salt_env: MASK_SALT}
`), 0o600))

	s := startAll(t, t.TempDir(), "--ingestion-routes", routes)
	markers := map[string]string{"acme": "zebra", "globex": "okapi"}

	clients := map[string]*tenantClient{}
	for name, marker := range markers {
		clients[name] = s.client(map[string]string{"TENANT": name})
		clients[name].send(s.otlpHTTP+"/v1/traces", failuresOfOnePlan(marker, time.Now()))
	}

	for name, other := range map[string]string{"acme": "globex", "globex": "acme"} {
		c := clients[name]
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			assert.Contains(collect, c.do(http.MethodGet, "/api/v1/incidents", "").text, "with plan="+markers[name]+"-0 failed")
		}, 2*time.Minute, time.Second)

		c.awaitField("INCIDENT", "/api/v1/incidents", "id")
		text := c.do(http.MethodGet, "/api/v1/incidents/$INCIDENT", "").text
		require.Contains(t, text, "Which requests?")

		for _, hidden := range []string{"secret", "user.id", "user.name", markers[other]} {
			assert.NotContains(t, text, hidden)
		}
	}
}

// failuresOfOnePlan returns 600 requests of the five minutes before now. In the last two minutes, those of one
// of four plans fail.
func failuresOfOnePlan(marker string, now time.Time) (body []byte) {
	const length, interval = 5 * time.Minute, time.Second / 2

	for n := range int(length / interval) {
		age, group := length-time.Duration(n)*interval, n%4
		id, start := []byte(rand.Text()[:16]), uint64(now.Add(-age).UnixNano())
		user := fmt.Sprint("user-", group)
		name := "ann"

		if group == 0 {
			name = "secret"
		}

		span := &tracepb.Span{
			TraceId: id, SpanId: id[:8], Name: "GET /", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: start, EndTimeUnixNano: start + uint64(20*time.Millisecond),
			Attributes: resourceWith("plan", fmt.Sprint(marker, "-", group), "user.id", user, "user.name", name).GetAttributes(),
		}
		if group == 0 && age <= 2*time.Minute {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		body = append(body, spanPayload(resourceWith("service.name", "api"), span).body...)
	}
	return body
}
