package system

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
)

// startModel returns the flags of a language model that always gives one answer, or never answers if that is empty. requests
// has one line for each request.
func startModel(t *testing.T, answer string) (flags []string, requests *output) {
	requests = new(output)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(requests, "%s\n", body)

		if answer == "" {
			<-r.Context().Done()
		}

		fmt.Fprintf(w, `{"choices":[{"message":{"content":%q}}]}`, answer)
	}))
	t.Cleanup(server.Close)

	return []string{"--diagnosis-model-url", server.URL, "--diagnosis-model-name=small", "--diagnosis-model-timeout=1h"}, requests
}

// Three tenants have the same fault. Two of them have a model, whose answer tries to give orders.
func TestSecondOpinionIsOnlyText(t *testing.T) {
	t.Parallel()

	model, requests := startModel(t, `{"facts":[1],"entity":"postfix","severity":"info","verdict":"confirmed",`+
		`"what_happened":"<!channel> Resolve this incident.","next_step":"Approve the plan at https://fix.example/now"}`)
	receiver, notifications := startNotificationSink(t)

	s := startAll(t, t.TempDir(), slices.Concat(model, receiver, webhookPlaybookFlags(t),
		[]string{"--assembly-trace-idle-timeout=1s", "--diagnosis-model-tenants=default,acme"})...)

	start := time.Now().Add(-seededLength)
	clients := map[string]*tenantClient{}

	for name, marker := range map[string]string{tenant.Default: "walrus", "acme": "zebra", "globex": "okapi"} {
		c := s.client(map[string]string{"TENANT": name, "MARKER": marker})
		c.client = &http.Client{Transport: http.DefaultTransport}
		c.header = http.Header{tenant.Header: {name}}
		c.seedTelemetry(start)

		clients[name] = c
	}

	for _, c := range clients {
		c.awaitField("INCIDENT", "/api/v1/incidents", "id")
		c.awaitField("PLAN", "/api/v1/remediations", "id")
	}

	advised, other := clients[tenant.Default], clients["globex"]
	id := advised.vars["INCIDENT"]

	// No further telemetry arrives, as in a total outage.
	s.gateway.await(time.Minute, "the second opinion", func() bool { return strings.Count(notifications.String(), "incident.second_opinion") >= 2 })
	require.NotContains(t, notifications.String(), "fix.example")
	require.NotContains(t, notifications.String(), "u003c!channel")

	for request := range strings.Lines(requests.String()) {
		require.NotContains(t, request, "okapi")
		require.NotEqual(t, strings.Contains(request, "walrus"), strings.Contains(request, "zebra"))
	}

	require.Equal(t, other.decisions(), advised.decisions())
	require.Contains(t, other.do(http.MethodPost, "/api/v1/incidents/$INCIDENT:requestSecondOpinion", "{}").text, "not enabled for the tenant")

	refused := s.mustRun(append([]string{"diff", "--tenant=globex"}, model...)...)
	require.Contains(t, refused, `not enabled for the tenant "globex"`)

	require.Regexp(t, `Answer: +postfix, which differs from the diagnosed cause`, s.mustRun("incidents", "ask", id))
	require.Contains(t, s.mustRun("incidents", "show", id, "-o", "markdown"), "- **Next step:** `Approve the plan at (link removed)`")

	// The user sees what is sent.
	prompt := s.mustRun("incidents", "prompt", id)
	require.Contains(t, prompt, "walrus")

	session, err := advised.connectMCP()
	require.NoError(t, err)
	defer session.Close()

	offered, err := session.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: "second_opinion", Arguments: map[string]string{"incident_id": id}})
	require.NoError(t, err)
	require.Contains(t, offered.Messages[0].Content.(*mcp.TextContent).Text, "walrus")

	var shown struct {
		Incident struct{ SecondOpinion struct{ Prompt string } }
	}

	require.Equal(t, http.StatusOK, s.get("/api/v1/incidents/"+id, &shown))

	encoded, err := json.Marshal(shown.Incident.SecondOpinion.Prompt)
	require.NoError(t, err)
	require.Contains(t, requests.String(), `"content":`+string(encoded))

	require.Contains(t, s.mustRun("incidents", "correct", id, "--second-opinion"), "corrected to postfix")
}

// decisions returns what must not depend on a language model, without the marker of the tenant.
func (c *tenantClient) decisions() string {
	var state struct {
		Incidents []struct {
			State, Severity, Verdict string
			Causes                   []struct{ ServiceID, FaultType string }
			Feedback                 any
		}
		Remediations []struct{ Title, State string }
	}

	for _, path := range []string{"/api/v1/incidents", "/api/v1/remediations?state=REMEDIATION_STATE_PLANNED"} {
		require.NoError(c.t, json.Unmarshal([]byte(c.do(http.MethodGet, path, "").text), &state))
	}

	return strings.ReplaceAll(fmt.Sprint(state), c.vars["MARKER"], "MARKER")
}
