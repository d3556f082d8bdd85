package system

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/tenant"
)

// No process uses Redis.
func TestIntegrationWatchResumesWithReplicas(t *testing.T) {
	t.Parallel()

	database := []string{"--clickhouse", clickhousetest.New(t).URL}
	s, startReplica := startWithReplicas(t, map[string][]string{
		"anomaly": database, "diagnosis": database, "remediation": append(webhookPlaybookFlags(t), database...),
	})

	active := map[string]*process{}
	for _, service := range []string{"anomaly", "diagnosis", "remediation"} {
		active[service] = startReplica(service, 0)
		active[service].match("instance is active")
		startReplica(service, 1).match("msg=serving")
	}

	c := s.client(map[string]string{"TENANT": tenant.Default})
	stream := c.watch(endpoint{method: http.MethodGet, target: "/api/v1/live"}, c)
	s.gateway.await(time.Minute, "a bookmark", func() bool { return strings.Contains(stream.String(), "BOOKMARK") })

	s.sendFailingService("cart", time.Now())

	for _, kind := range []string{"CHANGE_KIND_ANOMALY", "CHANGE_KIND_INCIDENT", "CHANGE_KIND_REMEDIATION"} {
		s.gateway.await(diagnosisTimeout, kind, func() bool { return strings.Contains(stream.String(), kind) })
	}

	// A gateway that starts after a change has that change.
	tokens := regexp.MustCompile(`"resumeToken": ?"([^"]+)"`).FindAllStringSubmatch(stream.String(), -1)
	c.vars["TOKEN"] = tokens[len(tokens)-1][1]
	c.awaitField("INCIDENT", "/api/v1/incidents?view=basic", "id")
	c.awaitWrite(http.MethodPost, "/api/v1/incidents/$INCIDENT/notes", `{"comment":"first"}`)

	second := &system{t: t, gateway: start(t, s.gateway.args...)}
	second.rest = "http://" + second.gateway.match(`serving.*service=gateway server.address=(\S+)`)[0]
	other := second.client(c.vars)

	resumed := other.watch(endpoint{method: http.MethodGet, target: "/api/v1/live?kinds=incident&resume_token=$TOKEN"}, other)
	second.gateway.await(time.Minute, "the change", func() bool { return strings.Contains(resumed.String(), c.vars["INCIDENT"]) })
	require.NotContains(t, resumed.String(), "RESYNC")

	// The events of an instance end with it.
	active["diagnosis"].kill()
	second.gateway.await(time.Minute, "a resync", func() bool { return strings.Contains(resumed.String(), "RESYNC") })

	c.awaitWrite(http.MethodPost, "/api/v1/incidents/$INCIDENT/notes", `{"comment":"second"}`)
	second.gateway.await(time.Minute, "a change of the next instance", func() bool {
		_, after, _ := strings.Cut(resumed.String(), "RESYNC")
		return strings.Contains(after, c.vars["INCIDENT"])
	})
	require.Equal(t, 1, strings.Count(resumed.String(), "RESYNC"))
}
