package offline

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNetworkServesRequestsAndShutsDown(t *testing.T) {
	var network Network
	l, err := network.Listen("server:80")
	require.NoError(t, err)

	server := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()

	client := network.Client()
	defer client.CloseIdleConnections()

	for range 100 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://server", strings.NewReader("body"))
		require.NoError(t, err)
		resp, err := client.Do(req)
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
	}
	require.NoError(t, server.Shutdown(t.Context()))
	require.ErrorIs(t, <-served, http.ErrServerClosed)
}
