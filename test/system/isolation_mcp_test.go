package system

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// toolArguments has a call of each MCP tool whose result contains the marker of the owner.
var toolArguments = map[string]string{
	"list_incidents":      `{"only_open":true}`,
	"get_incident_report": `{"id":"$INCIDENT"}`,
	"diagnose":            `{"start":"$FAULT","end":"$END"}`,
	"diff":                `{"start":"$FAULT","end":"$END"}`,
	"list_services":       `{"start":"$START","end":"now"}`,
	"get_service":         `{"service":"api","start":"$START"}`,
	"list_changes":        `{"start":"now-1d"}`,
	"list_metrics":        `{"contains":"queue","service":"api"}`,
	"query_metrics":       `{"query":"queue_depth","start":"$START","end":"$END"}`,
	"search_traces":       `{"query":"status=error","start":"$START"}`,
	"get_trace":           byTrace,
	"search_logs":         `{"query":"trace_id=$TRACE"}`,
}

// unmarkedResults has the expected text of the tools whose result has no marker.
var unmarkedResults = map[string]string{"list_incidents": "id=$INCIDENT", "list_metrics": "queue_depth"}

// RoundTrip adds the credentials of the tenant to a request.
func (c *tenantClient) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	maps.Copy(r.Header, c.header)
	return c.client.Transport.RoundTrip(r)
}

func (c *tenantClient) connectMCP() (*mcp.ClientSession, error) {
	transport := &mcp.StreamableClientTransport{Endpoint: c.rest + "/mcp", HTTPClient: &http.Client{Transport: c}}
	return mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(c.t.Context(), transport, nil)
}

// callTool asks for the data of owner, and returns the result or the error as text.
func (c *tenantClient) callTool(name string, owner *tenantClient) string {
	session, err := c.connectMCP()
	require.NoError(c.t, err)
	defer session.Close()

	result, err := session.CallTool(c.t.Context(), &mcp.CallToolParams{Name: name, Arguments: json.RawMessage(owner.expand(toolArguments[name]))})
	require.NoError(c.t, err)

	text := result.Content[0].(*mcp.TextContent).Text
	if !result.IsError {
		assert.Contains(c.t, text, "<untrusted-data>", name)
	}
	return text
}

// checkTools lists and calls every MCP tool with the client of the SDK.
func (d *tenantDeployment) checkTools() {
	session, err := d.restricted[len(d.restricted)-1].connectMCP()
	require.NoError(d.t, err)
	defer session.Close()
	var names []string
	for tool, err := range session.Tools(d.t.Context(), nil) {
		require.NoError(d.t, err)
		assert.True(d.t, tool.Annotations.ReadOnlyHint, tool.Name)
		names = append(names, tool.Name)
	}
	require.ElementsMatch(d.t, slices.Collect(maps.Keys(toolArguments)), names)

	deadline := time.Now().Add(time.Minute)
	for _, owner := range d.owners() {
		assert.Contains(d.t, owner.callTool("get_incident_report", owner), owner.expand("id=$PLAN"))

		for _, name := range names {
			e := endpoint{target: name}
			if want, ok := unmarkedResults[name]; ok {
				e.want = want
				assert.NotContains(d.t, d.empty.callTool(name, owner), owner.expand(want))
			}
			d.awaitVisible(deadline, owner, e, func() string { return owner.callTool(name, owner) })

			for _, c := range d.others(owner) {
				d.assertHidden(owner, c.callTool(name, owner), name)
			}
		}
	}
	if d.named.header.Get("Authorization") != "" {
		for _, authorization := range []string{"", "Bearer send-acme"} {
			denied := *d.named
			denied.header = http.Header{"Authorization": {authorization}}
			_, err := denied.connectMCP()
			assert.Error(d.t, err, authorization)
		}
	}
}
