package main

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// poorRecording has two unnamed programs. One calls the other without an address and without trace context.
func poorRecording(t *testing.T) string {
	const request = `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"unknown_service:node"}},` +
		`{"key":"telemetry.sdk.language","value":{"stringValue":"nodejs"}}]},"scopeSpans":[{"spans":[` +
		`{"traceId":"%032x","spanId":"%016x","parentSpanId":%q,"name":%q,"kind":%d,"startTimeUnixNano":%d,"endTimeUnixNano":%d,` +
		`"attributes":[{"key":"http.request.method","value":{"stringValue":"POST"}},{"key":"http.response.status_code","value":{"intValue":200}}]}]}]}]}`
	const server, client = 2, 3

	var lines []string

	for i := range 300 {
		at := func(ms int) int64 { return recordingStart.Add(time.Duration(500*i+ms) * time.Millisecond).UnixNano() }

		lines = append(lines,
			fmt.Sprintf(request, 2*i+1, 1, "", fmt.Sprint("POST /checkout/", i), server, at(0), at(40)),
			fmt.Sprintf(request, 2*i+1, 2, "0000000000000001", "POST", client, at(5), at(35)),
			fmt.Sprintf(request, 2*i+2, 3, "", fmt.Sprint("POST /orders/", i), server, at(7), at(33)))
	}
	return writeRecording(t, lines)
}

func TestDiagnoseNamesInstrumentationGapsInOrderOfEffect(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	code, out, stderr := triflow("diagnose", "--gaps", poorRecording(t))
	require.Zero(t, code, stderr)

	var titles []string
	for _, match := range regexp.MustCompile(`(?m)^ +\d+\. +(.+): unknown_service:node\.`).FindAllStringSubmatch(out, -1) {
		titles = append(titles, match[1])
	}

	require.Equal(t, []string{
		"The service has no name (RES-005)", "Calls lose the trace context", "Span names contain IDs (SPA-003)", "Requests have no route",
		"Calls have no address", "No version", "No instance ID (RES-001)", "No metrics", "No logs",
	}, titles, out)
	require.Contains(t, out, "Faults may go undetected")
	require.Contains(t, out, "Node.js: ")
}

func TestDiagnoseExpectsRoutesOfAFrontEndButNotOfAProxy(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()

	const request = `{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}}]},"scopeSpans":[{"spans":[` +
		`{"traceId":"%032x","spanId":"%016x","parentSpanId":%q,"name":%q,"kind":2,"startTimeUnixNano":%d,"endTimeUnixNano":%d,` +
		`"attributes":[{"key":"http.request.method","value":{"stringValue":"GET"}},{"key":"url.path","value":{"stringValue":%q}}]}]}]}]}`

	var lines []string

	for i := range 200 {
		start := recordingStart.Add(time.Duration(i) * time.Second).UnixNano()

		service, path := "proxy", "/api/stock"
		if i%2 == 0 {
			service, path = "web", "/item"
		}

		lines = append(lines,
			fmt.Sprintf(request, service, i+1, 1, "", "GET", start, start+9e6, path),
			fmt.Sprintf(request, "stock", i+1, 2, "0000000000000001", "GET /stock", start+1e6, start+8e6, "/stock"))
	}

	_, out, stderr := triflow("diagnose", "--gaps", writeRecording(t, lines))
	require.Contains(t, out, "Requests have no route: web.", stderr)
}
