package jaegerapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/trace/recording"
)

func upload(text string) (int, string) {
	mux := new(route.Mux)
	new(API).Mount(mux, "")

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/api/transform", strings.NewReader(text)))
	return w.Code, w.Body.String()
}

func TestTransformOTLP(t *testing.T) {
	const (
		one = `"traceId":"5b8efff798038103d269b633813fc60c"`
		two = `"traceId":"00000000000000000000000000000abc"`
		web = `{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"web"}}]},"scopeSpans":[{"scope":{"name":"http"},"spans":[
			{` + one + `,"spanId":"00000000000000a1","name":"GET /","kind":2,"startTimeUnixNano":"1767225600000000000","endTimeUnixNano":"1767225600004000000"},
			{` + two + `,"spanId":"00000000000000b1","name":"GET /","kind":2,"startTimeUnixNano":"1767225600000000000","endTimeUnixNano":"1767225600004000000"}]}]}`
		cart = `{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"cart"}}]},"scopeSpans":[{"spans":[
			{` + one + `,"spanId":"00000000000000a2","parentSpanId":"00000000000000a1","name":"add","startTimeUnixNano":"1767225600000000000","endTimeUnixNano":"1767225600001000000"},
			{` + one + `,"spanId":"a3","name":"short"}]}]}`
	)
	code, body := upload(`{"resourceSpans":[` + web + "," + cart + "]}")
	require.Equal(t, http.StatusOK, code, body)
	var r recording.Recording
	require.NoError(t, r.Add([]byte(body)))
	traces := r.Traces()
	require.Len(t, traces, 2)
	require.Len(t, traces[0].Spans, 1)
	require.Len(t, traces[1].Spans, 2)
	require.Equal(t, traces[1].Spans[0].ID, traces[1].Spans[1].Parent)
	require.Contains(t, body, `{"p1":{"serviceName":"web","tags":[]},"p2":{"serviceName":"cart","tags":[]}}`)
	require.Contains(t, body, `"msg":"1 of 4 spans were rejected: resourceSpans[1].scopeSpans[0].spans[1].spanId: `)
}

func TestTransformRejectsInvalidInput(t *testing.T) {
	for text, want := range map[string]string{
		``:               "invalid OTLP/JSON traces: ",
		`{"resourceSpan`: "invalid OTLP/JSON traces: ",
		`{"data":[]}`:    `want \"resourceSpans\"`,
		`{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"a"}]}]}]}`: "1 of 1 spans were rejected",
	} {
		code, body := upload(text)
		require.Equal(t, http.StatusBadRequest, code, text)
		require.Contains(t, body, want, text)
	}

	code, body := upload(`{"resourceSpans":[]}`)
	require.Equal(t, http.StatusOK, code)
	require.Contains(t, body, `{"data":[]`)
}
