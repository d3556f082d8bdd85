package system

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/restcheck"
)

// The only match is older than more traces than the gateway reads for one search.
func TestSearchesFindRareTrace(t *testing.T) {
	t.Parallel()
	s := startAll(t, t.TempDir())
	const traces = 5000
	start := time.Now().Add(-time.Minute).UnixNano()
	spans := []string{}

	for i := range traces {
		code, user := 200, "bob"
		if i == 0 {
			code, user = 503, "ann"
		}

		at := start + int64(i)*1e6
		spans = append(spans, fmt.Sprintf(`{"traceId":"f%031x","spanId":"0000000000000001","name":"GET","startTimeUnixNano":"%d","endTimeUnixNano":"%d",
			"attributes":[{"key":"http.response.status_code","value":{"intValue":%d}},{"key":"user","value":{"stringValue":%q}}]}`, i, at, at+1e6*int64(code), code, user))
	}
	// This trace starts ten minutes before its last span.
	for i, name := range []string{"enqueue", "process"} {
		at := start + int64(i-1)*int64(10*time.Minute)
		spans = append(spans, fmt.Sprintf(`{"traceId":"e%031x","spanId":"%016x","name":%q,"startTimeUnixNano":"%d","endTimeUnixNano":"%[4]d"}`, 0, i+1, name, at))
	}

	body := `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeSpans":[{"spans":[` + strings.Join(spans, ",") + `]}]}]}`
	resp, err := http.Post(s.otlpHTTP+"/v1/traces", "application/json", strings.NewReader(body))
	require.NoError(t, err)
	resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		kept := restcheck.Check{Get: "/api/v1/aggregate", Items: "groups.*.kept", Reduce: "sum", Equals: float64(len(spans))}
		assert.NoError(c, kept.Verify(t.Context(), s.rest))
	}, 2*time.Minute, 250*time.Millisecond)

	check := func(path, parameter, value, items string) {
		var response any
		require.Equal(t, http.StatusOK, s.get(path+parameter+"="+url.QueryEscape(value), &response), value)
		require.Equal(t, []any{fmt.Sprintf("f%031x", 0)}, restcheck.Select(response, items), value)
	}
	for _, q := range []string{
		`{span.http.response.status_code>=500}`,
		`{span.user="eve" || span.http.response.status_code=503}`,
		`{span.user="eve"} || {duration>500ms}`,
		`{span.user!="bob"}`,
		`{.user=~"a.*"} | count() = 1`,
	} {
		check("/tempo/api/search?", "q", q, "traces.*.traceID")
	}
	check("/tempo/api/search?", "tags", "http.response.status_code=503 root.name=GET", "traces.*.traceID")
	check("/jaeger/api/traces?service=web&", "tags", `{"http.response.status_code":"503"}`, "data.*.traceID")
	check("/jaeger/api/traces?service=web&", "minDuration", "500ms", "data.*.traceID")
	check("/api/v1/traces?", "filter", `span.user != "bob"`, "traces.*.traceId")

	// The time range of a Jaeger search applies to the matching span.
	for operation, want := range map[string]float64{"process": 1, "enqueue": 0} {
		query := map[string]string{"service": "web", "operation": operation, "lookback": "9m"}
		traces := restcheck.Check{What: operation, Get: "/jaeger/api/traces", Query: query, Items: "data.*", Reduce: "count", Equals: want}
		assert.NoError(t, traces.Verify(t.Context(), s.rest))
	}
}
