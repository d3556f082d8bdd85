package offline

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServeUIReachesTheGatewayOnlyForLocalHostNames(t *testing.T) {
	var network Network

	listener, err := network.Listen(GatewayAddress)
	require.NoError(t, err)

	gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })}
	go gateway.Serve(listener)
	defer gateway.Close()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	urls := make(chan string, 1)
	result := make(chan error, 1)
	go func() { result <- serveUI(ctx, network.Client(), func(url string) { urls <- url }) }()

	url := <-urls
	for host, want := range map[string]int{"localhost": http.StatusNoContent, "other.example": http.StatusForbidden} {
		req, err := http.NewRequest(http.MethodGet, url, nil)
		require.NoError(t, err)

		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, want, resp.StatusCode, host)
	}

	stop()
	require.NoError(t, <-result)
}
