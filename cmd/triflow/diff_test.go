package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// queryRecording has four minutes of one request per second, with two queries. Two libraries report the first query, and
// the second links to the span that prepared it. In the last minute, both are slow, and half of the requests get the
// status 429 and log the reason. resource has further attributes as alternating keys and values.
func queryRecording(t *testing.T, resource ...string) string {
	attributes := func(pairs ...string) string {
		var all []string
		for i := 0; i < len(pairs); i += 2 {
			all = append(all, fmt.Sprintf(`{"key":%q,"value":{"stringValue":%q}}`, pairs[i], pairs[i+1]))
		}
		return `"attributes":[` + strings.Join(all, ",") + "]"
	}
	call := func(host, statement string) string {
		return `"kind":3,"parentSpanId":"0000000000000001",` + attributes("db.system", "postgresql", "server.address", host, "db.statement", statement)
	}

	var lines []string

	sender := `"resource":{` + attributes(append(resource, "service.name", "web")...) + "}"

	for second := range 240 {
		trace := fmt.Sprintf(`"traceId":"%032x"`, second+1)
		at := func(millis int) int64 {
			return recordingStart.UnixNano() + int64(1000*second+millis)*int64(time.Millisecond)
		}
		span := func(id int, name string, startMillis, endMillis int, rest string) string {
			return fmt.Sprintf(`{%s,"spanId":"%016x","name":%q,"startTimeUnixNano":%d,"endTimeUnixNano":%d,%s}`, trace, id, name, at(startMillis), at(endMillis), rest)
		}

		queryMillis, status := 4, "200"
		if second >= 180 {
			queryMillis = 400
		}
		if second >= 180 && second%2 == 0 {
			status = "429"
			lines = append(lines, fmt.Sprintf(`{"resourceLogs":[{%s,"scopeLogs":[{"logRecords":[{%s,"timeUnixNano":%d,"severityNumber":17,"body":{"stringValue":"request failed"},%s}]}]}]}`,
				sender, trace, at(1), attributes("err", "quota is used up for password=opensesame")))
		}

		first := call("users", fmt.Sprint("SELECT name FROM users WHERE id = ", second))
		spans := []string{
			span(1, "GET /cart", 0, 10+2*queryMillis, `"kind":2,`+attributes("http.response.status_code", status)),
			span(2, "SELECT shop", 1, 3+queryMillis, first),
			span(3, "SELECT", 2, 2+queryMillis, first),
			span(4, "prepare", 4+queryMillis, 5+queryMillis, call("orders", "SELECT total FROM orders")),
			span(5, "execute", 6+queryMillis, 6+2*queryMillis, call("orders", "")+`,"links":[{`+trace+`,"spanId":"0000000000000004"}]`),
		}
		lines = append(lines, fmt.Sprintf(`{"resourceSpans":[{%s,"scopeSpans":[{"spans":[%s]}]}]}`, sender, strings.Join(spans, ",")))
	}

	return writeRecording(t, lines)
}

func TestFactsOfFiles(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	const lastMinute = "--start=2026-01-01T00:03:00Z"

	facts := []string{
		`\* +postgresql@users .* 4.0 ms -> 400 ms .*\n +"SELECT name FROM users WHERE id = \?"`,
		`\* +postgresql@orders .* 4.0 ms -> 400 ms .*\n +"SELECT total FROM orders"`,
		`web .* 0 of \d+ -> 30 of 60`, "429", "quota is used up for password=",
	}
	plain := queryRecording(t)
	qualified := queryRecording(t, "service.namespace", "shop", "deployment.environment.name", "prod")

	tests := map[string]struct{ args, want []string }{
		"fault":               {args: []string{"diff", lastMinute, plain}, want: facts},
		"constant attributes": {args: []string{"diff", lastMinute, qualified}, want: facts},
		"incident":            {args: []string{"diagnose", "--all", plain}, want: []string{`postgresql@orders .* -> 400 ms`}},
		"no baseline":         {args: []string{"diff", "--start=2026-01-01T00:00:00Z", plain}, want: []string{"There is no baseline", "30 of 240"}},
		"short file":          {args: []string{"diff", plain}, want: []string{"The baseline is 2m0s", "0 of 120 -> 30 of 120"}},
		"empty period":        {args: []string{"diff", "--end=2025-01-01T00:00:00Z", plain}, want: []string{"the period has no telemetry"}},
		"oversized period":    {args: []string{"diff", "--start=2025-01-01T00:00:00Z", plain}, want: []string{"must be at most 6 hours"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			_, stdout, stderr := triflow(test.args...)
			require.NotContains(t, stdout, "opensesame")

			for _, want := range test.want {
				require.Regexp(t, want, stdout+stderr)
			}
		})
	}
}

func TestSecondOpinionOnFiles(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	const (
		lastMinute = "--start=2026-01-01T00:03:00Z"
		answer     = `{"facts":[1],"what_happened":"It is slow.","entity":"dns","next_step":"Look."}`
	)

	recording := queryRecording(t)

	tests := map[string]struct {
		args []string
		want string
	}{
		"facts":        {args: []string{"diff", lastMinute}, want: `Second opinion\n +Language model: +small\n +Answer: +dns\n`},
		"facts, JSON":  {args: []string{"diff", lastMinute, "-o", "json"}, want: `"whatHappened": +"It is slow."`},
		"incidents":    {args: []string{"diagnose"}, want: `Second opinion on .*\n.*\n +Answer: +dns`},
		"a time range": {args: []string{"diagnose", lastMinute}, want: `Answer: +dns`},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			prompts := make(chan string, 10)

			model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var request struct{ Messages []struct{ Content string } }
				assert.NoError(t, json.NewDecoder(r.Body).Decode(&request))

				prompts <- request.Messages[0].Content

				fmt.Fprintf(w, `{"choices":[{"message":{"content":%q}}]}`, answer)
			}))
			defer model.Close()

			args := append(test.args, recording, "--diagnosis-model-url", model.URL, "--diagnosis-model-name", "small")

			code, stdout, stderr := triflow(args...)
			require.Zero(t, code, stderr)
			require.Regexp(t, test.want, stdout)

			sent := <-prompts
			require.NotContains(t, sent, "opensesame")

			if name == "facts" {
				require.Contains(t, sent, "quota is used up")
			}

			if name == "facts" || name == "incidents" {
				_, stdout, _ = triflow(append(args, "--prompt")...)
				require.Equal(t, sent, stdout)
				require.Empty(t, prompts)
			}
		})
	}
}

// Telemetry that follows a page must not change its prompt.
func TestPromptOfPageHasNoLaterFacts(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	recording := queryRecording(t)

	code, prompt, stderr := triflow("diagnose", recording, "--prompt")
	require.Zero(t, code, stderr)
	require.Regexp(t, `\n1\. \* \[\+\d+ s\] `, prompt)

	text, err := os.ReadFile(recording)
	require.NoError(t, err)

	// The last ten seconds of the fault have ten traces and five log records.
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")

	code, shortened, stderr := triflow("diagnose", writeRecording(t, lines[:len(lines)-15]), "--prompt")
	require.Zero(t, code, stderr)
	require.Equal(t, prompt, shortened)
}
