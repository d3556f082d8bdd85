package system

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/pkg/translator/jaeger"
)

// jaegerTraces holds two traces in Jaeger JSON; cart fails in the first. START is a placeholder for
// a timestamp in microseconds.
const jaegerTraces = `[{"traceID":"5b8efff798038103d269b633813fc60c","spans":[
{"traceID":"5b8efff798038103d269b633813fc60c","spanID":"00000000000000a1","flags":1,"operationName":"GET /","references":[],"startTime":START,"duration":40000,
 "tags":[{"key":"http.response.status_code","type":"int64","value":500},{"key":"span.kind","type":"string","value":"server"}],"logs":[],"processID":"p1"},
{"traceID":"5b8efff798038103d269b633813fc60c","spanID":"00000000000000a2","flags":1,"operationName":"add item","references":[{"refType":"CHILD_OF","traceID":"5b8efff798038103d269b633813fc60c","spanID":"00000000000000a1"}],
 "startTime":START,"duration":10000,"tags":[{"key":"user","type":"string","value":"ann"},{"key":"span.kind","type":"string","value":"server"},{"key":"error","type":"bool","value":true}],
 "logs":[{"timestamp":START,"fields":[{"key":"event","type":"string","value":"retry"},{"key":"left","type":"float64","value":0.5}]}],"processID":"p2"}],
"processes":{"p1":{"serviceName":"web","tags":[{"key":"host.name","type":"string","value":"a"}]},"p2":{"serviceName":"cart","tags":[]}}},
{"traceID":"00000000000000000000000000000abc","spans":[
{"traceID":"00000000000000000000000000000abc","spanID":"00000000000000b1","flags":1,"operationName":"GET /","references":[],"startTime":START,"duration":90000,
 "tags":[{"key":"http.response.status_code","type":"int64","value":200},{"key":"span.kind","type":"string","value":"server"}],"logs":[],"processID":"p1"},
{"traceID":"00000000000000000000000000000abc","spanID":"00000000000000b2","flags":1,"operationName":"get","references":[{"refType":"CHILD_OF","traceID":"00000000000000000000000000000abc","spanID":"00000000000000b1"}],
 "startTime":START,"duration":20000,"tags":[{"key":"user","type":"string","value":"bob"},{"key":"span.kind","type":"string","value":"server"}],"logs":[],"processID":"p2"}],
"processes":{"p1":{"serviceName":"web","tags":[{"key":"host.name","type":"string","value":"a"}]},"p2":{"serviceName":"cart","tags":[]}}}]`

// sendJaegerTraces exports jaegerTraces and waits until they are stored and counted.
func sendJaegerTraces(t *testing.T, s *system, start time.Time) *collectorpb.ExportTraceServiceRequest {
	data, err := jaeger.Read([]byte(strings.ReplaceAll(jaegerTraces, "START", fmt.Sprint(start.UnixMicro()))))
	require.NoError(t, err)

	request := &collectorpb.ExportTraceServiceRequest{ResourceSpans: data.GetResourceSpans()}
	conn, err := grpc.NewClient(s.otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	_, err = collectorpb.NewTraceServiceClient(conn).Export(t.Context(), request)
	require.NoError(t, err)
	s.gateway.await(time.Minute, "kept traces", func() bool { return s.ledger().Kept == 4 })
	s.gateway.await(time.Minute, "the service graph", func() bool {
		var graph struct{ Edges []struct{} }
		s.get("/api/v1/graph", &graph)
		return len(graph.Edges) > 0
	})
	return request
}

// The requests mirror those of the Jaeger UI and of Grafana's Jaeger and Tempo data sources.
func TestJaegerAndTempoAPIs(t *testing.T) {
	t.Parallel()
	s := startAll(t, tempPath(t, "data"), "--assembly-trace-idle-timeout", "1s")
	start := time.Now().Add(-time.Minute)
	sent := sendJaegerTraces(t, s, start)
	from, until := start.Add(-time.Hour), start.Add(time.Hour)

	code, text := s.getText("/jaeger/api/traces/abc")
	require.Equal(t, http.StatusOK, code)
	var one struct{ Data json.RawMessage }
	require.NoError(t, json.Unmarshal([]byte(text), &one))
	got, err := jaeger.Read(one.Data)
	require.NoError(t, err)

	spans := 0
	for _, r := range got.GetResourceSpans() {
		for _, span := range r.GetScopeSpans()[0].GetSpans() {
			span.TraceState = "" // sampling adds its threshold
			for _, sent := range sent.GetResourceSpans()[2:] {
				if proto.Equal(sent.GetScopeSpans()[0].GetSpans()[0], span) {
					spans++
				}
			}
		}
	}
	require.Equal(t, 2, spans, "spans must round-trip unchanged: %s", text)

	v1 := fmt.Sprintf("/jaeger/api/traces?end=%d&limit=20&lookback=1h&start=%d&", until.UnixMicro(), from.UnixMicro())
	v3 := fmt.Sprintf("/jaeger/api/v3/trace-summaries?query.startTimeMin=%s&query.startTimeMax=%s&query.searchDepth=20&", from.UTC().Format(time.RFC3339Nano), until.UTC().Format(time.RFC3339Nano))
	tempo := fmt.Sprintf("/tempo/api/search?limit=20&spss=3&start=%d&end=%d&", from.Unix(), until.Unix())
	for query, want := range map[string][2]bool{ // whether each trace matches
		v1 + "service=web&maxDuration&minDuration":                                                        {true, true},
		v1 + "service=cart&operation=add%20item&tags=" + url.QueryEscape(`{"error":"true"}`):              {true, false},
		v1 + "service=cart&minDuration=15ms":                                                              {false, true},
		v1 + "service=web&tags=" + url.QueryEscape(`{"http.response.status_code":"500","host.name":"a"}`): {true, false},
		v1 + "service=web&tags=" + url.QueryEscape(`{"user":"ann"}`):                                      {false, false}, // the tag is on a span of cart
		v3 + "query.serviceName=cart&query.attributes=" + url.QueryEscape(`{"user":"bob"}`):               {false, true},
		v3 + "query.durationMin=50ms":                                                                     {false, true},
		tempo + "q=" + url.QueryEscape(`{}`):                                                              {true, true},
		tempo + "q=" + url.QueryEscape(`{resource.service.name="cart" && name="get"}`):                    {false, true},
		tempo + "q=" + url.QueryEscape(`{status=error && span.user=~"a.*"}`):                              {true, false},
		tempo + "q=" + url.QueryEscape(`{span.http.response.status_code=500 && kind=server}`):             {true, false},
		tempo + "q=" + url.QueryEscape(`{span.http.response.status_code=200 || span.user="ann"}`):         {true, true},
		tempo + "q=" + url.QueryEscape(`{traceDuration<50ms && duration>=40ms}`):                          {true, false},
		tempo + "q=" + url.QueryEscape(`{event.name="retry"}`):                                            {true, false},
		tempo + "q=" + url.QueryEscape(`{event.left=0.5}`):                                                {true, false},
		tempo + "q=" + url.QueryEscape(`{name="GET /"} > {span.user!=nil && status!=error}`):              {false, true},
		tempo + "q=" + url.QueryEscape(`{span.user="ann"} && {span.http.response.status_code=500}`):       {true, false},
		tempo + "q=" + url.QueryEscape(`{} | avg(duration) > 30ms`):                                       {false, true},
		tempo + "tags=" + url.QueryEscape(`service.name=cart http.response.status_code=200`):              {false, true},
		tempo + "tags=" + url.QueryEscape(`status.code=error name="GET /"`) + "&minDuration=1ms":          {true, false},
	} {
		code, text := s.getText(query)
		require.Equal(t, http.StatusOK, code, text)
		found := [2]bool{strings.Contains(text, `"5b8efff798038103d269b633813fc60c"`), strings.Contains(text, `0abc"`)}
		require.Equal(t, want, found, "%s: %s", query, text)
	}

	conn, err := grpc.NewClient(strings.TrimPrefix(s.rest, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/jaeger.api_v3.QueryService/FindTraces")
	require.NoError(t, err)
	require.NoError(t, stream.SendMsg(&gatewayv1.JaegerFindTracesRequest{Query: &gatewayv1.JaegerQuery{
		Attributes: map[string]string{"user": "ann"}, StartTimeMin: timestamppb.New(from), StartTimeMax: timestamppb.New(until),
	}}))
	require.NoError(t, stream.CloseSend())
	require.NoError(t, stream.RecvMsg(new(tracepb.TracesData)))
	require.ErrorIs(t, stream.RecvMsg(new(tracepb.TracesData)), io.EOF)

	for _, path := range documentedPaths(t, "web-ui.md") {
		code, text := s.getText(path)
		require.Equal(t, http.StatusOK, code, "%s: %s", path, text)
	}

	for path, want := range map[string]string{
		"/jaeger/api/services":                 `"data":["cart","web"]`,
		"/jaeger/api/services/cart/operations": `"data":["add item","get"]`,
		fmt.Sprintf("/jaeger/api/dependencies?endTs=%d&lookback=604800000", time.Now().UnixMilli()): `{"parent":"web","child":"cart","callCount":2}`,
		"/tempo/api/v2/search/tag/span.user/values":                                                 `[{"type":"string","value":"ann"},{"type":"string","value":"bob"}]`,
		"/tempo/api/echo": "echo",
	} {
		code, text := s.getText(path)
		require.Equal(t, http.StatusOK, code, text)
		require.Contains(t, text, want, path)
	}
}

// documentedPaths returns the paths of a guide's curl commands and of the health checks of its
// Grafana data sources.
func documentedPaths(t *testing.T, document string) []string {
	text, err := os.ReadFile(root + "/docs/how-to/" + document)
	require.NoError(t, err)
	const gateway = `http://127.0.0.1:8080`
	var paths []string
	for _, m := range regexp.MustCompile(`(?m)^curl (?:-G --data-urlencode '(.+)' )?'?`+gateway+`([^'\n]+)`).FindAllStringSubmatch(string(text), -1) {
		if key, value, ok := strings.Cut(m[1], "="); ok {
			m[2] += "?" + key + "=" + url.QueryEscape(value)
		}

		paths = append(paths, m[2])
	}

	for _, m := range regexp.MustCompile(`type: (\w+)\n(?: +uid: \S+\n)? +url: `+gateway+`(/\w+)`).FindAllStringSubmatch(string(text), -1) {
		paths = append(paths, m[2]+map[string]string{"jaeger": "/api/services", "tempo": "/api/echo", "prometheus": "/api/v1/status/buildinfo"}[m[1]])
	}
	require.NotEmpty(t, paths)
	return paths
}
