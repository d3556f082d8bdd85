package receiver

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func modifiedRequest(t testing.TB, f func(*tracev1.Span)) []byte {
	s := ingesttest.Span(2)
	f(s)
	return ingesttest.Request(t, s)
}

func TestMalformedRequests(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	good := ingesttest.Request(t, ingesttest.Span(1))
	js := func(s string) []byte { return []byte(s) }
	wrapped := func(s string) []byte { return js(`{"resourceSpans":[{"scopeSpans":[{"spans":[` + s + `]}]}]}`) }
	const okIDs = `"traceId":"01010101010101010101010101010101","spanId":"0101010101010101"`
	broken := []struct {
		name string
		body []byte
		text string
	}{
		{"truncated", good[:len(good)-3], "past the end"},
		{"trailing garbage", append(bytes.Clone(good), 0xff), "varint"},
		{"field number zero", []byte{2, 0}, "field number"},
		{"no wire type", []byte{0x0f}, "wire type"},
		{"open group", []byte{0x9b, 6}, "group"},
		{"text", js("hello"), "wire type"},
		{"bad nested length", []byte{10, 4, 18, 2, 18, 9}, "past the end"},
		{"varint too long", bytes.Repeat([]byte{0xff}, 12), "varint"},
		{"two resources", []byte{10, 4, 10, 0, 10, 0}, "given twice"},
		{"a tag alone", []byte{10}, "varint"},
	}
	invalidItems := []struct {
		name string
		body []byte
		text string
	}{
		{"no trace id", modifiedRequest(t, func(s *tracev1.Span) { s.TraceId = nil }), "trace_id: missing"},
		{"zero trace id", modifiedRequest(t, func(s *tracev1.Span) { s.TraceId = make([]byte, 16) }), "trace_id: all zero"},
		{"short trace id", modifiedRequest(t, func(s *tracev1.Span) { s.TraceId = s.TraceId[:7] }), "7 bytes, want 16"},
		{"zero span id", modifiedRequest(t, func(s *tracev1.Span) { s.SpanId = make([]byte, 8) }), "span_id: all zero"},
		{"long span id", modifiedRequest(t, func(s *tracev1.Span) { s.SpanId = make([]byte, 9) }), "9 bytes, want 8"},
		{"long parent id", modifiedRequest(t, func(s *tracev1.Span) { s.ParentSpanId = make([]byte, 16) }), "16 bytes, want 8"},
	}

	for _, c := range broken {
		t.Run("gRPC "+c.name, func(t *testing.T) {
			_, err := r.Export(t, c.body)
			require.Equal(t, codes.InvalidArgument, status.Code(err))
			require.ErrorContains(t, err, c.text)
			r.RequireServing(t)
		})
	}

	for _, c := range invalidItems {
		t.Run("gRPC "+c.name, func(t *testing.T) {
			out, err := r.Export(t, c.body)
			require.NoError(t, err)
			var m collectorv1.ExportTraceServiceResponse
			require.NoError(t, proto.Unmarshal(out, &m))
			require.EqualValues(t, 1, m.GetPartialSuccess().GetRejectedSpans())
			require.Contains(t, m.GetPartialSuccess().GetErrorMessage(), "resource_spans[0].scope_spans[0].spans[0]")
			require.Contains(t, m.GetPartialSuccess().GetErrorMessage(), c.text)
			r.RequireServing(t)
		})
	}

	large := ingesttest.Request(t, &tracev1.Span{Name: strings.Repeat("x", 1<<17)})
	for name, opts := range map[string][]grpc.CallOption{"oversized": nil, "bomb": {grpc.UseCompressor(gzip.Name)}} {
		t.Run("gRPC "+name, func(t *testing.T) {
			_, err := r.Export(t, large, opts...)
			require.Equal(t, codes.ResourceExhausted, status.Code(err))
			require.Empty(t, status.Convert(err).Details(), "must not be retryable")
			r.RequireServing(t)
		})
	}
	type bad struct {
		name, method, path, kind, encoding string
		body                               []byte
		code                               int
		text                               string
	}
	const P, J, T = typeProtobuf, typeJSON, "/v1/traces"
	cases := []bad{
		{"wrong path", "POST", "/v1/trace", P, "", good, 404, "/v1/trace"},
		{"root path", "POST", "/", J, "", good, 404, "/v1/traces"},
		{"GET", "GET", T, P, "", nil, 405, "must be POST"},
		{"PUT", "PUT", T, J, "", good, 405, "must be POST"},
		{"no type", "POST", T, "", "", good, 415, "content-type"},
		{"wrong type", "POST", T, "text/plain", "", good, 415, "text/plain"},
		{"wrong encoding", "POST", T, P, "br", good, 415, "br"},
		{"oversized", "POST", T, P, "", large, 413, "65536"},
		{"bomb", "POST", T, P, "gzip", ingesttest.Gzip(t, large), 413, "65536"},
		{"bad gzip", "POST", T, P, "gzip", good, 400, "gzip"},
		{"truncated gzip", "POST", T, P, "gzip", ingesttest.Gzip(t, good)[:20], 400, "unexpected EOF"},
		{"empty gzip", "POST", T, P, "gzip", nil, 400, "gzip"},
		{"empty JSON", "POST", T, J, "", nil, 400, "ends early"},
		{"truncated JSON", "POST", T, J, "", js(`{"resourceSpans":[`), 400, "ends early"},
		{"JSON array", "POST", T, J, "", js(`[]`), 400, "object"},
		{"trailing data after JSON", "POST", T, J, "", js(`{}x`), 400, "end of the JSON"},
		{"unrelated JSON", "POST", T, J, "", js(`{"a":1}`), 400, "resourceSpans"},
		{"wrong JSON type", "POST", T, J, "", js(`{"resourceSpans":1}`), 400, "resourceSpans"},
		{"deep JSON", "POST", T, J, "", js(strings.Repeat(`{"a":`, 500)), 400, "nested deeper"},
		{"protobuf as JSON", "POST", T, J, "", good, 400, "at byte"},
		{"JSON as protobuf", "POST", T, P, "", js(`{}`), 400, "at byte"},
		{"JSON short id", "POST", T, J, "", wrapped(`{"traceId":"01","spanId":"0101010101010101"}`), 200, "resourceSpans[0].scopeSpans[0].spans[0].traceId"},
		{"JSON base64 id", "POST", T, J, "", wrapped(`{"traceId":"AQEBAQEBAQEBAQEBAQEBAQ==","spanId":"0101010101010101"}`), 200, "hex"},
		{"JSON bad time", "POST", T, J, "", wrapped(`{` + okIDs + `,"startTimeUnixNano":"soon"}`), 200, "startTimeUnixNano"},
	}
	for _, c := range broken {
		cases = append(cases, bad{c.name, "POST", T, P, "", c.body, 400, c.text})
	}

	for _, c := range invalidItems {
		cases = append(cases, bad{c.name, "POST", T, P, "", c.body, 200, c.text})
	}

	for _, c := range cases {
		t.Run("HTTP "+c.name, func(t *testing.T) {
			resp, body := r.Do(t, c.method, c.path, c.kind, c.encoding, c.body)
			require.Equal(t, c.code, resp.StatusCode, body)
			require.Contains(t, body, c.text)
			want := c.kind
			if want != J {
				want = P
			}
			require.Equal(t, want, resp.Header.Get("Content-Type"))
			r.RequireServing(t)
		})
	}

	resp, _ := r.Do(t, http.MethodPost, T, P, "", nil)
	require.Equal(t, 200, resp.StatusCode, "an empty request is valid")
}
