package receiver

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// startDiscarding starts a receiver whose output is discarded.
func startDiscarding(f *testing.F) *testReceiver {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(f, smallConfig(), sink)
	ctx, cancel := context.WithCancel(f.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)

		for {
			select {
			case <-sink.Got:
			case <-ctx.Done():
				return
			}
		}
	}()
	f.Cleanup(func() { cancel(); <-ended })
	return r
}

func FuzzHTTP(f *testing.F) {
	good := ingesttest.Request(f, ingesttest.Span(1))
	f.Add("POST", "/v1/traces", typeProtobuf, "", good)
	f.Add("POST", "/v1/logs", typeProtobuf, "gzip", ingesttest.Gzip(f, good))
	f.Add("POST", "/v1/metrics", typeJSON+"; charset=utf-8", "", []byte(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"gauge":{"dataPoints":[{}]}}]}]}]}`))
	f.Add("POST", "/v1/traces", typeJSON, "identity", []byte(`{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"zz"}]}]}]}`))
	f.Add("POST", zipkinPath, typeJSON, "", []byte(`[{"traceId":"1","id":"1"},{"traceId":"zz","id":"1"}]`))
	f.Add("POST", zipkinPath, typeProtobuf, "", []byte(nil))
	f.Add("GET", "/", "text/plain;", "br", []byte(nil))
	r := startDiscarding(f)
	f.Fuzz(func(t *testing.T, method, path, kind, encoding string, body []byte) {
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", bytes.NewReader(body))
		req.Method, req.URL.Path = method, path
		req.Header.Set("Content-Type", kind)
		req.Header.Set("Content-Encoding", encoding)

		resp := httptest.NewRecorder()
		r.ServeHTTP(resp, req)

		known := []int{200, 202, 400, 404, 405, 413, 415, 503}
		require.True(t, slices.Contains(known, resp.Code), "%d, want one of %v", resp.Code, known)
		if resp.Code == http.StatusAccepted {
			require.Equal(t, zipkinPath, path)
			require.Empty(t, resp.Body.Bytes())
		} else {
			require.Contains(t, []string{typeProtobuf, typeJSON}, resp.Header().Get("Content-Type"))
		}
		require.Zero(t, r.deps.Admission.InFlightBytes())
	})
}

func FuzzGRPC(f *testing.F) {
	good := ingesttest.Request(f, ingesttest.Span(1))
	for signal := range uint8(3) {
		f.Add(signal, "", ingesttest.Frame(0, good))
		f.Add(signal, "gzip", ingesttest.Frame(1, ingesttest.Gzip(f, good)))
		f.Add(signal, "gzip", ingesttest.Frame(1, good))
		f.Add(signal, "identity", ingesttest.Frame(2, good)[:7])
	}

	r := startDiscarding(f)
	w := ingesttest.NewRawClient(f, r.Client)
	known := []codes.Code{codes.OK, codes.InvalidArgument, codes.ResourceExhausted, codes.Unavailable, codes.Unimplemented}
	f.Fuzz(func(t *testing.T, signal uint8, encoding string, body []byte) {
		if encoding != "gzip" {
			encoding = "" // grpc-go rejects unknown encodings
		}

		code, text := w.Send(t, ingesttest.ExportMethods[otlp.Signal(signal%3)], encoding, body)
		if code == codes.Internal { // invalid message framing
			require.NotContains(t, text, "internal error", "the handler panicked")
			return
		}
		require.Contains(t, known, code, text)
	})
}
