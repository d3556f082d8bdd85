package jaegerapi

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/assemblytest"
	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/trace/recording"
)

// serve returns a fake backend and a function that sends a GET request to the API.
func serve(t *testing.T) (*assemblytest.Fake, func(path string) (int, string)) {
	return serveWith(t, nil)
}

// now is a little later than the traces.
var now = time.Unix(1767225700, 0).UTC()

func serveWith(t *testing.T, series Series) (*assemblytest.Fake, func(path string) (int, string)) {
	s, err := assemblytest.New()
	require.NoError(t, err)

	s.Traces[1].Findings = []*assemblyv1.Finding{{SpanId: "00000000000000b3", Detail: "parent is missing"}}
	s.Edges = []*assemblyv1.Edge{{Client: "web", Server: "cart", Red: &assemblyv1.Red{Requests: 7}}, {Client: "cart", Server: "db", Red: &assemblyv1.Red{Requests: 5}}}
	mux := new(route.Mux)
	(&API{Assembly: s, Series: series, Now: func() time.Time { return now }}).Mount(mux, "/jaeger")
	return s, func(path string) (int, string) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/jaeger"+path, nil))
		require.Equal(t, "application/json", w.Header().Get("Content-Type"))
		return w.Code, w.Body.String()
	}
}

func TestListResponses(t *testing.T) {
	_, get := serve(t)
	for path, want := range map[string]string{
		"/api/services":                                             `{"data":["cart","quiet","web"],"total":3,"limit":0,"offset":0,"errors":null}`,
		"/api/services/cart/operations":                             `{"data":["add","get","lost","rare"],"total":4,"limit":0,"offset":0,"errors":null}`,
		"/api/services/nobody/operations":                           `{"data":[],"total":0,"limit":0,"offset":0,"errors":null}`,
		"/api/operations?service=cart&spanKind=":                    `{"data":[{"name":"add","spanKind":"server"},{"name":"get","spanKind":"client"},{"name":"lost","spanKind":"internal"},{"name":"rare","spanKind":""}],"total":4,"limit":0,"offset":0,"errors":null}`,
		"/api/operations?service=cart&spanKind=server":              `{"data":[{"name":"add","spanKind":"server"}],"total":1,"limit":0,"offset":0,"errors":null}`,
		"/api/dependencies?endTs=1767225700000&lookback=7776000000": `{"data":[{"parent":"web","child":"cart","callCount":7},{"parent":"cart","child":"db","callCount":5}],"total":2,"limit":0,"offset":0,"errors":null}`,
		"/api/dependencies?service=web":                             `{"data":[{"parent":"web","child":"cart","callCount":7}],"total":1,"limit":0,"offset":0,"errors":null}`,
		"/api/v3/services":                                          `{"services":["cart","quiet","web"]}`,
		"/api/v3/operations?service=cart&span_kind=client":          `{"operations":[{"name":"get","spanKind":"client"}]}`,
		"/api/v3/dependencies?start_time=2025-12-31T23:00:00Z&end_time=2026-01-01T00:00:00Z": `{"dependencies":[{"parent":"web","child":"cart","callCount":"7"},{"parent":"cart","child":"db","callCount":"5"}]}`,
	} {
		code, body := get(path)
		require.Equal(t, http.StatusOK, code, path)
		require.JSONEq(t, want, body, path)
	}
}

func TestIncompleteTraceHasWarning(t *testing.T) {
	s, get := serve(t)
	for _, trace := range s.Traces {
		trace.Summary.IncompleteReason = "spans were left out"
	}

	_, body := get("/api/traces/abc")
	require.Contains(t, body, `"warnings":["incomplete: spans were left out"]`)
}

func TestShortTraceIDAndUniqueSpanIDs(t *testing.T) {
	_, get := serve(t)
	code, body := get("/api/traces/abc")
	require.Equal(t, http.StatusOK, code, body)
	var r recording.Recording
	require.NoError(t, r.Add([]byte(body)))
	require.Empty(t, r.Rejected)
	trace := r.Traces()[0]
	require.Len(t, trace.Spans, 3)
	require.Equal(t, trace.Spans[0].ID, trace.Spans[1].Parent)
	require.NotEqual(t, trace.Spans[0].ID, trace.Spans[1].ID, "shared span IDs must be made unique")
	require.Contains(t, body, `"warnings":["parent is missing"]`)
	code, body = get("/api/traces/abc?raw=true")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, 2, strings.Count(body, `"spanID":"00000000000000b1","flags"`)+strings.Count(body, `"spanID":"00000000000000b1","operationName"`))

	code, body = get("/api/traces?traceID=abc&traceID=77")
	require.Equal(t, http.StatusOK, code)
	require.Contains(t, body, `"errors":[{"msg":"trace \"00000000000000000000000000000077\" not found","traceID":"77"}]`)
}

// found returns which of the two traces body contains.
func found(body string) (all []string) {
	for name, id := range map[string]string{"new": assemblytest.NewID, "old": "00000000000000b1"} {
		if strings.Contains(body, id) {
			all = append(all, name)
		}
	}
	return all
}

func TestSearchMatchesFiltersOnOneSpan(t *testing.T) {
	s, get := serve(t)
	// Jaeger UI and Grafana always send most parameters, some of them empty.
	page := "/api/traces?end=1767225700000000&limit=20&lookback=1h&start=1767222100000000"
	for query, want := range map[string][]string{
		"service=web": {"new", "old"},
		"service=web&maxDuration&minDuration&operation=GET%20%2F":                        {"new", "old"},
		"service=cart&operation=add":                                                     {"new"},
		"service=web&operation=add":                                                      nil,
		"minDuration=5ms":                                                                {"old"},
		"service=cart&minDuration=1.5ms&maxDuration=2000us":                              {"old"},
		"tags=" + url.QueryEscape(`{"error":"true"}`):                                    {"new"},
		"tags=" + url.QueryEscape(`{"http.response.status_code":"500","host.name":"a"}`): {"new"},
		"tags=" + url.QueryEscape(`{"error":"true","host.name":"a"}`):                    nil, // no single span has both
		"tag=otel.status_code:ERROR":                                                     {"new"},
		"tag=error:false&service=cart":                                                   {"old"},
		"tag=span.kind:client":                                                           {"old"},
	} {
		code, body := get(page + "&" + query)
		require.Equal(t, http.StatusOK, code, body)
		require.ElementsMatch(t, want, found(body), query)
		require.True(t, strings.HasSuffix(body, `],"total":0,"limit":0,"offset":0,"errors":null}`+"\n"), body)
	}

	_, body := get("/api/traces?service=web&limit=1&tags=" + url.QueryEscape(`{"error":"true","a":"b"}`))
	require.Equal(t, `{"data":[],"total":0,"limit":0,"offset":0,"errors":null}`, strings.TrimSpace(body))
	require.Equal(t, "web", s.LastSearch.GetService())
	require.Equal(t, []string{`span:service = "web" && (span.a = text("b") || resource.a = text("b") || event.a = text("b") || ` +
		`instrumentation.a = text("b") || link.a = text("b")) && status = error`}, s.LastSearch.GetFilter())
	require.Equal(t, now.Add(-48*time.Hour-lookup.MaxLookback), s.LastSearch.GetStartTime().AsTime())

	_, _ = get("/api/traces?lookback=90m")
	require.Equal(t, now.Add(-90*time.Minute-lookup.MaxLookback), s.LastSearch.GetStartTime().AsTime())
}

func TestV3ReturnsOTLP(t *testing.T) {
	_, get := serve(t)
	times := "?query.start_time_min=2025-12-31T23:00:00Z&query.start_time_max=2026-01-02T00:00:00Z"
	code, body := get("/api/v3/traces/abc")
	require.Equal(t, http.StatusOK, code)

	one := strings.TrimSuffix(strings.TrimPrefix(body, `{"result":`), "}")
	var r recording.Recording
	require.NoError(t, r.Add([]byte(one)), one)
	require.Len(t, r.Traces()[0].Spans, 3)

	code, body = get("/api/v3/traces" + times + "&query.service_name=web&query.duration_max=1h")
	require.Equal(t, http.StatusOK, code, body)

	r = recording.Recording{}
	require.NoError(t, r.Add([]byte(strings.TrimSuffix(strings.TrimPrefix(body, `{"result":`), "}"))))
	require.Len(t, r.Traces(), 2)

	// The request sent by Jaeger UI.
	code, body = get("/api/v3/trace-summaries?query.serviceName=cart&query.startTimeMin=2025-12-31T23:00:00.000Z&query.startTimeMax=2026-01-02T00:00:00.000Z&query.searchDepth=20&query.attributes=" + url.QueryEscape(`{"span.kind":"client"}`))
	require.Equal(t, http.StatusOK, code, body)
	require.JSONEq(t, `{"summaries":[{"traceId":"`+assemblytest.OldID+`","rootServiceName":"web","rootOperationName":"GET /",
		"minStartTimeUnixNano":"1767225500000001000","maxEndTimeUnixNano":"1767225500009001000","spanCount":3,"errorSpanCount":0,"orphanSpanCount":1,
		"services":[{"name":"cart","spanCount":2,"errorSpanCount":0},{"name":"web","spanCount":1,"errorSpanCount":0}]}]}`, body)

	code, body = get("/api/v3/traces" + times + "&query.service_name=nobody")
	require.Equal(t, http.StatusNotFound, code)
	require.JSONEq(t, `{"error":{"grpcCode":5,"httpCode":404,"message":"No traces found"}}`, body)
}

func TestErrorsNameParameter(t *testing.T) {
	_, get := serve(t)
	for path, want := range map[string]string{
		"/api/traces?start=yesterday":               `start: \"yesterday\", want a non-negative integer in units of 1µs`,
		"/api/traces?limit=0&minDuration=fast":      `minDuration: \"fast\", want a duration`,
		"/api/traces?limit=0":                       `limit: \"0\", want a positive integer`,
		"/api/traces?lookback=2d":                   `lookback: \"2d\", want a duration`,
		"/api/traces?tag=error":                     `tag: \"error\", want key:value`,
		"/api/traces?tags={":                        `tags: \"{\", want a JSON object`,
		"/api/traces?minDuration=2s&maxDuration=1s": `maxDuration: 1s, want at least minDuration`,
		"/api/traces?start=2&end=1":                 `end: want a time after start`,
		"/api/traces/xyz":                           `trace_id: \"xyz\", want up to 32 hex digits`,
		"/api/traces/0":                             `not all zero`,
		"/api/operations":                           `service: required`,
		"/api/dependencies?lookback=0":              `want after the start`,
		"/api/v3/traces":                            `query.start_time_min: required`,
		"/api/v3/traces?query.filter={}&query.start_time_min=2025-12-31T23:00:00Z&query.start_time_max=2026-01-02T00:00:00Z": "query.filter: structured filters",
		"/api/v3/traces/1?start_time=now&raw_traces=2": `rawTraces: \"2\", want true or false`,
		"/api/metrics/calls":                           "service: required",
		"/api/metrics/calls?service=":                  "service: required",
		"/api/metrics/errors?service=a&spanKind=web":   `spanKind: \"web\", want unspecified`,
		"/api/metrics/calls?service=a&ratePer=0":       "ratePer: 0, want at least 1 ms",
		"/api/metrics/latencies?service=a&quantile=95": `quantile: \"95\", want a number from 0 to 1`,
		"/api/metrics/latencies?service=a":             `quantile: \"\"`,
	} {
		code, body := get(path)
		require.Equal(t, http.StatusBadRequest, code, path)
		require.Contains(t, body, want, path)
	}

	code, body := get("/api/traces/77")
	require.Equal(t, http.StatusNotFound, code)
	require.JSONEq(t, `{"data":null,"total":0,"limit":0,"offset":0,"errors":[{"code":404,"msg":"trace \"00000000000000000000000000000077\" not found"}]}`, body)

	code, _ = get("/api/metrics/none")
	require.Equal(t, http.StatusNotFound, code)
}
