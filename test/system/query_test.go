package system

import (
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/restcheck"
)

func TestSearchQueries(t *testing.T) {
	t.Parallel()
	s := startAll(t, t.TempDir())
	post := func(signal, service, items string) {
		names := map[string][2]string{"traces": {"Spans", "spans"}, "logs": {"Logs", "logRecords"}}[signal]
		body := fmt.Sprintf(`{"resource%s":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}}]},"scope%s":[{%q:[%s]}]}]}`,
			names[0], service, names[0], names[1], items)
		resp, err := http.Post(s.otlpHTTP+"/v1/"+signal, "application/json", strings.NewReader(body))
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode)
	}
	start := time.Now().UnixNano()
	span := func(trace, id int, more string) string {
		return fmt.Sprintf(`{"traceId":"%032x","spanId":"%016x","name":"GET","startTimeUnixNano":"%d","endTimeUnixNano":"%d"%s}`, trace, id, start, start+1e6, more)
	}
	const childOfFirst = `,"parentSpanId":"0000000000000001"`
	post("traces", "web", span(1, 1, "")+","+span(2, 2, childOfFirst))
	post("traces", "db", span(1, 2, childOfFirst)+","+span(2, 1, ""))

	search := func(query string) (int, any) {
		var response any
		return s.get("/api/v1/traces?query="+url.QueryEscape(query), &response), response
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for query, trace := range map[string]int{
			`{ span:service = "web" } > { span:service = "db" }`:                1,
			`{ span:service = "db" } >> { span:service = "web" } | count() = 1`: 2,
			`root.service=db service=web`:                                       2,
		} {
			_, response := search(query)
			assert.Equal(c, []any{fmt.Sprintf("%032x", trace)}, restcheck.Select(response, "traces.*.traceId"), query)
		}
	}, time.Minute, 100*time.Millisecond)

	run := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), binaryPath, append(append([]string{"search"}, args...), "--server", s.rest)...)
	}
	for query, want := range map[string]string{
		`service=web duration>5`: "character 22: duration must be",
		`{} >> { .a = }`:         "character 14: ",
		`{} | rate()`:            `character 6: "rate" is not supported`,
	} {
		out, err := run("traces", query).CombinedOutput()
		require.Error(t, err, query)
		require.Contains(t, string(out), want)
	}

	record := func(body string, age time.Duration) {
		post("logs", "web", fmt.Sprintf(`{"timeUnixNano":"%d","severityNumber":17,"body":{"stringValue":%q}}`, time.Now().Add(-age).UnixNano(), body))
	}
	followed, follow := new(output), run("logs", "--follow", "severity>=error", "NOT ignored")
	follow.Stdout = followed
	require.NoError(t, follow.Start())
	t.Cleanup(func() { _ = follow.Wait() })

	for age, body := range []string{"first", "late"} {
		record("ignored "+body, 0)
		record(body, time.Duration(age)*time.Minute)
		require.Eventually(t, func() bool { return strings.Contains(followed.String(), body) }, time.Minute, 50*time.Millisecond)
	}
	require.Regexp(t, `^\S+ ERROR web first\n\S+ ERROR web late\n$`, followed.String())

	out, err := run("logs", "NOT ignored").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, `^\S+ ERROR web late\n\S+ ERROR web first\n$`, string(out))
}

// measure returns the result of a check, or 0 while its query fails.
func (s *system) measure(check restcheck.Check) float64 {
	value, err := check.Measure(s.t.Context(), s.rest)
	if err != nil {
		s.t.Log(err)
	}
	return value
}
