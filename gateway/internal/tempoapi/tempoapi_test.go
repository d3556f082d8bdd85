package tempoapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/assemblytest"
	"github.com/triflow/triflow/gateway/internal/route"
)

// serve returns a fake backend and a function that sends a GET request with an Accept header.
func serve(t *testing.T) (*assemblytest.Fake, func(path, accept string) (int, string)) {
	s, err := assemblytest.New()
	require.NoError(t, err)

	s.Traces[1].Summary.State, s.Traces[1].Summary.IncompleteReason = assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, "1 parent is missing"
	mux := new(route.Mux)
	(&API{Assembly: s}).Mount(mux, "/tempo")
	return s, func(path, accept string) (int, string) {
		r := httptest.NewRequest(http.MethodGet, "/tempo"+path, nil)
		r.Header.Set("Accept", accept)

		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
}

func TestGrafanaHealthCheck(t *testing.T) {
	_, get := serve(t)
	code, body := get("/api/echo", "")
	require.Equal(t, []any{200, "echo"}, []any{code, body})
	_, body = get("/api/status/buildinfo", "")
	require.Contains(t, body, `"version":"2.1.0"`)
}

func TestGetTraceVersionsAndEncodings(t *testing.T) {
	_, get := serve(t)
	spans := func(d *tracev1.TracesData) (n int) {
		for _, r := range d.GetResourceSpans() {
			n += len(r.GetScopeSpans()[0].GetSpans())
		}
		return n
	}
	// The request sent by Grafana's backend.
	code, body := get("/api/traces/abc?start=1767225000&end=1767226000", "application/protobuf")
	require.Equal(t, http.StatusOK, code)

	data := new(tracev1.TracesData)
	require.NoError(t, proto.Unmarshal([]byte(body), data))
	require.Equal(t, 3, spans(data))

	code, body = get("/api/v2/traces/abc", "application/protobuf")
	require.Equal(t, http.StatusOK, code)

	fields := map[protowire.Number][]byte{}
	for b := []byte(body); len(b) > 0; {
		number, kind, n := protowire.ConsumeTag(b)
		size := protowire.ConsumeFieldValue(number, kind, b[n:])
		fields[number], b = b[n:n+size], b[n+size:]
	}

	trace, _ := protowire.ConsumeBytes(fields[1])
	require.NoError(t, proto.Unmarshal(trace, data))
	require.Equal(t, 3, spans(data))
	require.Equal(t, []byte{1}, fields[3], "it is partial")
	require.Equal(t, "1 parent is missing", string(fields[4][1:]))

	var v1 struct{ Batches json.RawMessage }
	_, body = get("/api/traces/abc", "application/json")
	require.NoError(t, json.Unmarshal([]byte(body), &v1))
	require.NoError(t, protojson.Unmarshal([]byte(`{"resourceSpans":`+string(v1.Batches)+"}"), data))
	require.Equal(t, 3, spans(data))
	var v2 struct {
		Trace           json.RawMessage
		Status, Message string
	}
	_, body = get("/api/v2/traces/abc", "")
	require.NoError(t, json.Unmarshal([]byte(body), &v2))
	require.NoError(t, protojson.Unmarshal(v2.Trace, data))
	require.Equal(t, []any{3, "PARTIAL", "1 parent is missing"}, []any{spans(data), v2.Status, v2.Message})

	_, body = get("/api/v2/traces/"+assemblytest.NewID, "")
	require.NotContains(t, body, "PARTIAL")
}

// Grafana requires resource, scope and status to be present.
func TestGetTraceFillsOptionalFields(t *testing.T) {
	s, get := serve(t)
	resources := s.Traces[0].GetResourceSpans()
	resources[0].Resource = nil
	resources[0].ScopeSpans[0].Scope = nil
	resources[0].ScopeSpans[0].Spans[0].Status = nil
	_, body := get("/api/traces/"+assemblytest.NewID, "application/protobuf")
	data := new(tracev1.TracesData)
	require.NoError(t, proto.Unmarshal([]byte(body), data))
	got := data.GetResourceSpans()
	require.Len(t, got, 2)

	for _, r := range got {
		require.NotEmpty(t, r.GetResource().GetAttributes())
		require.NotNil(t, r.GetScopeSpans()[0].GetScope())
		require.NotNil(t, r.GetScopeSpans()[0].GetSpans()[0].GetStatus())
	}
	require.Equal(t, "unknown_service", got[0].GetResource().GetAttributes()[0].GetValue().GetStringValue())
	require.Equal(t, "cart", got[1].GetResource().GetAttributes()[0].GetValue().GetStringValue())
}

func search(q string) string { return "/api/search?q=" + url.QueryEscape(q) }

func TestTraceQLSearch(t *testing.T) {
	s, get := serve(t)
	// The request sent by Grafana's query builder.
	code, body := get(search(`{resource.service.name="cart" && duration>0.5ms && status=error}`)+"&limit=20&spss=3&start=1767222000&end=1767226000", "")
	require.Equal(t, http.StatusOK, code, body)
	require.JSONEq(t, `{"traces":[{"traceID":"`+assemblytest.NewID+`","rootServiceName":"web","rootTraceName":"GET /","startTimeUnixNano":"1767225600000001000","durationMs":4,
		"spanSets":[{"matched":1,"spans":[{"spanID":"00000000000000a2","name":"add","startTimeUnixNano":"1767225600000002000","durationNanos":"1000000",
			"attributes":[{"key":"service.name","value":{"stringValue":"cart"}},{"key":"status","value":{"stringValue":"error"}}]}]}]}],
		"metrics":{"inspectedTraces":1,"completedJobs":1,"totalJobs":1}}`, body)
	require.Equal(t, []string{`resource.service.name = "cart" && duration > 500µs && status = error`}, s.LastSearch.GetFilter())
	require.EqualValues(t, 1767222000, s.LastSearch.GetStartTime().GetSeconds())

	_, body = get(search(`{}`)+"&spss=1", "")
	var all searchResponse
	require.NoError(t, json.Unmarshal([]byte(body), &all))
	require.Len(t, all.Traces, 2)
	require.Equal(t, 3, all.Traces[1].SpanSets[0].Matched)
	require.Len(t, all.Traces[1].SpanSets[0].Spans, 1)

	_, body = get(search(`{name="none"}`), "")
	require.Contains(t, body, `"traces":[]`)
}

func TestSpansetsIncludeGroupAndAggregate(t *testing.T) {
	_, get := serve(t)
	_, body := get(search(`{} >> {resource.service.name="cart"} | by(name) | max(duration) >= 1ms`), "")
	var got searchResponse
	require.NoError(t, json.Unmarshal([]byte(body), &got))
	require.Len(t, got.Traces, 2)

	for i, want := range []string{
		`[{"key":"by(name)","value":{"stringValue":"add"}},{"key":"max(duration)","value":{"stringValue":"1ms"}}]`,
		`[{"key":"by(name)","value":{"stringValue":"get"}},{"key":"max(duration)","value":{"stringValue":"2ms"}}]`,
	} {
		require.Len(t, got.Traces[i].SpanSets, 1)
		attributes, err := json.Marshal(got.Traces[i].SpanSets[0].Attributes)
		require.NoError(t, err)
		require.JSONEq(t, want, string(attributes))
	}
}

func TestTraceIDFilterSkipsSearch(t *testing.T) {
	s, get := serve(t)
	_, body := get(search(`{trace:id="`+assemblytest.OldID+`" && name="get"}`), "")
	require.Contains(t, body, `{"traces":[{"traceID":"`+assemblytest.OldID)
	_, body = get(search(`{trace:id="00000000000000000000000000000077"}`), "")
	require.Contains(t, body, `"traces":[]`)
	require.Nil(t, s.LastSearch)

	_, body = get(search(`{trace:id="`+assemblytest.OldID+`" || name="add"}`), "")
	require.Contains(t, body, assemblytest.NewID)
	_, body = get(search(`{trace:id="none"}`), "")
	require.Contains(t, body, `"traces":[]`)
}

func TestArrayAttributeBecomesString(t *testing.T) {
	s, get := serve(t)
	list := &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: []*commonv1.AnyValue{textValue("sh"), textValue("-c")}}}}
	resource := s.Traces[0].GetResourceSpans()[0].GetResource()
	resource.Attributes = append(resource.Attributes, &commonv1.KeyValue{Key: "process.command_args", Value: list})
	_, body := get(search(`{resource.process.command_args != nil}`), "")
	require.Contains(t, body, `"attributes":[{"key":"process.command_args","value":{"stringValue":"[\"sh\",\"-c\"]"}}]`)
}

func TestTagSearch(t *testing.T) {
	s, get := serve(t)
	code, body := get("/api/search?minDuration=1ms&maxDuration=1s&tags="+url.QueryEscape(`service.name=cart name="GET /" http.method=GET error=true root.service.name=web`), "")
	require.Equal(t, http.StatusOK, code, body)
	require.Contains(t, body, assemblytest.NewID)
	require.NotContains(t, body, "spanSets")

	got, err := protojson.Marshal(s.LastSearch)
	require.NoError(t, err)
	require.JSONEq(t, `{"operation":"GET /","minDuration":"0.001s","maxDuration":"1s","status":"STATUS_FILTER_ERROR","attribute":["http.method=GET","service.name=cart"],
		"filter":["rootServiceName = \"web\""],"pageSize":20}`, string(got))

	_, _ = get("/api/search?tags=root.name%3Dnone", "")
	require.Equal(t, []string{`rootName = "none"`}, s.LastSearch.GetFilter())
}

func TestTagNamesAndValues(t *testing.T) {
	s, get := serve(t)
	s.Traces[0].GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].Events = []*tracev1.Span_Event{
		{Name: "start"}, {Name: "retry", Attributes: []*commonv1.KeyValue{{Key: "try", Value: textValue("2")}}},
	}
	intrinsic := `["duration","event:name","event:timeSinceStart","instrumentation:name","instrumentation:version","kind","link:spanID","link:traceID","name","rootName","rootServiceName","span:id","span:parentID",
		"span:service","span:traceState","status","statusMessage","trace:id","traceDuration"]`
	texts := func(kind string, all ...string) string {
		values := []tagValue{}
		for _, v := range all {
			values = append(values, tagValue{kind, v})
		}

		b, _ := json.Marshal(values)
		return `{"tagValues":` + string(b) + `,"metrics":{}}`
	}

	for path, want := range map[string]string{
		"/api/search/tags": `{"tagNames":["host.name","http.response.status_code","service.name","try"],"metrics":{}}`,
		"/api/v2/search/tags?limit=5000&start=1767222000&end=1767226000": `{"scopes":[{"name":"resource","tags":["host.name","service.name"]},
			{"name":"span","tags":["http.response.status_code"]},{"name":"event","tags":["try"]},{"name":"link","tags":[]},{"name":"instrumentation","tags":[]},
			{"name":"intrinsic","tags":` + intrinsic + `}],"metrics":{}}`,
		"/api/v2/search/tags?scope=intrinsic":             `{"scopes":[{"name":"intrinsic","tags":` + intrinsic + `}],"metrics":{}}`,
		"/api/search/tag/service.name/values":             `{"tagValues":["cart","quiet","web"],"metrics":{}}`,
		"/api/search/tag/name/values":                     `{"tagValues":["GET /","add","get","lost"],"metrics":{}}`,
		"/api/search/tag/status.code/values":              `{"tagValues":["error","ok","unset"],"metrics":{}}`,
		"/api/v2/search/tag/resource.service.name/values": texts("string", "cart", "quiet", "web"),
		"/api/v2/search/tag/.service.name/values?limit=1": texts("string", "cart"),
		"/api/v2/search/tag/name/values?q=" + url.QueryEscape(`{resource.service.name="cart" && status=error}`): texts("string", "add"),
		"/api/v2/search/tag/name/values?q=" + url.QueryEscape(`{resource.service.name=}`):                       texts("string", "GET /", "add", "get", "lost"),
		"/api/v2/search/tag/status/values":                         texts("keyword", "error", "ok", "unset"),
		"/api/v2/search/tag/resource.service.name/values?q={}":     texts("string", "cart", "quiet", "web"),
		"/api/v2/search/tag/span.http.response.status_code/values": texts("int", "500"),
		"/api/v2/search/tag/duration/values":                       texts(""),
		"/api/v2/search/tag/span.none/values":                      texts(""),
		"/api/v2/search/tag/span:id/values":                        texts(""),
		"/api/v2/search/tag/event:name/values":                     texts("string", "retry", "start"),
		"/api/v2/search/tag/event.try/values":                      texts("string", "2"),
		"/api/v2/search/tag/instrumentation:name/values":           texts(""),
	} {
		code, body := get(path, "")
		require.Equal(t, http.StatusOK, code, body)
		require.JSONEq(t, want, body, path)
	}
}

func TestTagWithSlashes(t *testing.T) {
	s, get := serve(t)
	resource := s.Traces[0].GetResourceSpans()[0].GetResource()
	resource.Attributes = append(resource.Attributes, &commonv1.KeyValue{Key: "app.kubernetes.io/name", Value: textValue("shop")})

	for _, path := range []string{
		"/api/search/tag/app.kubernetes.io/name/values", "/api/v2/search/tag/resource.app.kubernetes.io/name/values",
		"/api/v2/search/tag/resource.app.kubernetes.io%2Fname/values",
	} {
		code, body := get(path, "")
		require.Equal(t, http.StatusOK, code, body)
		require.Contains(t, body, `"shop"`, path)
	}
}

func TestErrorsNameParameter(t *testing.T) {
	_, get := serve(t)
	for path, want := range map[string]string{
		search(`{name="a"} | rate()`):       `q: invalid TraceQL query: character 14: "rate" is not supported`,
		"/api/search?start=2&end=1":         "end: want a time after start",
		"/api/search?limit=0&minDuration=x": `minDuration: "x", want a duration`,
		"/api/search?tags=a":                `tags: "a", want key=value`,
		"/api/search?tags=a%3D%22b":         `want a closing quote`,
		"/api/search?tags=status.code%3Dok": `tags: status.code=ok, want error`,
		"/api/search?tags=a%3Db&q=%7B%7D":   "tags: cannot be combined with q",
		"/api/search?tags=a%3D1+b%3D1+c%3D1+d%3D1+e%3D1+f%3D1+g%3D1+h%3D1+i%3D1+j%3D1+k%3D1": "tags: 11 attributes, want at most 10",
		"/api/search/tags?scope=x":              `scope: "x", want resource`,
		"/api/v2/search/tag/parent.name/values": `tag: character 1: "parent.name" is not supported`,
		"/api/traces/xyz":                       `traceID: "xyz", want up to 32 hex digits`,
		"/api/v2/traces/1?q=%7B%7D":             "q: filtering is not supported for trace lookup",
	} {
		code, body := get(path, "")
		require.Equal(t, http.StatusBadRequest, code, path)
		require.Contains(t, body, want, path)
	}

	for _, path := range []string{"/api/traces/77", "/api/v2/traces/77", "/api/metrics/query_range", "/api/search/tag/name", "/api/v2/search/tag/name/value"} {
		code, body := get(path, "")
		require.Equal(t, http.StatusNotFound, code)
		require.NotEmpty(t, body)
	}
}
