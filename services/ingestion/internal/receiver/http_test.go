package receiver

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

func TestCORS(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)

	cfg := smallConfig()
	cfg.CORSOrigins = []string{"https://*.shop.example"}
	r := start(t, cfg, sink)

	for origin, allowed := range map[string]string{"https://www.shop.example": "https://www.shop.example", "https://other.example": ""} {
		preflight, err := http.NewRequestWithContext(t.Context(), http.MethodOptions, r.URL+"/v1/traces", nil)
		require.NoError(t, err)
		preflight.Header.Set("Origin", origin)
		preflight.Header.Set("Access-Control-Request-Method", http.MethodPost)
		preflight.Header.Set("Access-Control-Request-Headers", "content-type,traceparent")
		resp, err := http.DefaultClient.Do(preflight)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, allowed, resp.Header.Get("Access-Control-Allow-Origin"))
		if allowed != "" {
			require.Equal(t, "content-type,traceparent", resp.Header.Get("Access-Control-Allow-Headers"))
		}

		send, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.URL+"/v1/traces", bytes.NewReader(ingesttest.Request(t, ingesttest.Span(1))))
		require.NoError(t, err)
		send.Header.Set("Origin", origin)
		send.Header.Set("Content-Type", typeProtobuf)
		resp, err = http.DefaultClient.Do(send)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, allowed, resp.Header.Get("Access-Control-Allow-Origin"))
		if allowed == "" {
			require.Equal(t, http.StatusForbidden, resp.StatusCode)
			continue
		}
		<-sink.Got
	}

	plain := start(t, smallConfig(), sink)
	resp, _ := plain.Do(t, http.MethodOptions, "/v1/traces", typeProtobuf, "", nil)
	require.Equal(t, http.StatusMethodNotAllowed, resp.StatusCode)
}

func TestUnencryptedHTTP2(t *testing.T) {
	sink := ingesttest.NewSink()
	close(sink.Open)
	r := start(t, smallConfig(), sink)
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: &p}
	defer transport.CloseIdleConnections()

	client := http.Client{Transport: transport}
	resp, err := client.Post(r.URL+"/v1/traces", typeProtobuf, bytes.NewReader(ingesttest.Request(t, ingesttest.Span(1))))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, 2, resp.ProtoMajor)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	<-sink.Got
}
