package origin_test

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/security/origin"
)

// request returns a request that arrived on the given local IP address.
func request(method, local, host string) *http.Request {
	ctx := context.WithValue(context.Background(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(local), Port: 8080})
	r := httptest.NewRequestWithContext(ctx, method, "/", nil)
	r.Host = host
	return r
}

func TestCheckHost(t *testing.T) {
	var log strings.Builder
	guard := origin.NewGuard([]string{"Triflow.Example"}, slog.New(slog.NewTextHandler(&log, nil)))

	for host, allowed := range map[string]bool{
		"127.0.0.1:8080": true, "[::1]:8080": true, "[::1]": true, "192.0.2.1": true, "LocalHost:1": true, "localhost.": true,
		"ui.localhost:8080": true, "": true, "triflow.example:443": true, "triflow.example.": true,
		"other.example": false, "localhost.example:8080": false, "127.0.0.1.example": false, "a.triflow.example": false, "notlocalhost": false,
	} {
		for _, local := range []string{"127.0.0.1", "::1", "::ffff:127.0.1.1"} {
			err := guard.CheckHost(request(http.MethodGet, local, host))
			require.Equal(t, allowed, err == nil, "%q on %s", host, local)
		}
		require.NoError(t, guard.CheckHost(request(http.MethodGet, "10.0.0.1", host)), "not a loopback address")
	}
	require.Equal(t, 1, strings.Count(log.String(), "--allowed-hosts"), "warnings are rate-limited")

	r := request(http.MethodGet, "127.0.0.1", "other.example")
	require.ErrorContains(t, (*origin.Guard)(nil).CheckHost(r), `host "other.example" is not allowed`)
	require.NoError(t, origin.NewGuard([]string{"*"}, nil).CheckHost(r))
	r.TLS = new(tls.ConnectionState)
	require.NoError(t, guard.CheckHost(r))
}

func TestHandlerRejectsCrossOriginChanges(t *testing.T) {
	handler := (*origin.Guard)(nil).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for site, want := range map[string]int{"": http.StatusOK, "same-origin": http.StatusOK, "same-site": http.StatusForbidden, "cross-site": http.StatusForbidden} {
		w, r := httptest.NewRecorder(), request(http.MethodPost, "127.0.0.1", "localhost")
		r.Header.Set("Sec-Fetch-Site", site)
		handler.ServeHTTP(w, r)
		require.Equal(t, want, w.Code, site)
	}
}

func TestValidateHosts(t *testing.T) {
	require.NoError(t, origin.ValidateHosts([]string{"*", "host.docker.internal"}))

	for _, name := range []string{"", "https://a.example", "a.example:8080", "*.example"} {
		require.ErrorContains(t, origin.ValidateHosts([]string{name}), "allowed-hosts must be")
	}
}

func TestLoopbackOnly(t *testing.T) {
	handler := origin.LoopbackOnly(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))

	for ip, want := range map[string]int{"127.0.0.1": http.StatusOK, "::1": http.StatusOK, "192.0.2.1": http.StatusForbidden} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(ip)})
		response := httptest.NewRecorder()

		handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/", http.NoBody))
		require.Equal(t, want, response.Code, ip)
	}
}
