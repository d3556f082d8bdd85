package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"time"

	"github.com/triflow/triflow/pkg/security/origin"
)

// newProxy returns a handler that forwards requests to the gateway. client must belong to the Network of the gateway.
func newProxy(client *http.Client, limitations Limitations) http.Handler {
	mux := http.NewServeMux()
	limitations.amend(mux, client)

	proxy := &httputil.ReverseProxy{
		// The Host header is unchanged, because the gateway compares it with Origin.
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = GatewayAddress
		},
		Transport: client.Transport,
		ErrorLog:  log.New(io.Discard, "", 0), // browsers cancel requests routinely
	}

	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		// The gateway can answer before the transport has seen the end of the request body. The server would then close
		// that body, and the transport would abort the response. The call fails only for a writer that needs no such step.
		_ = http.NewResponseController(w).EnableFullDuplex()

		proxy.ServeHTTP(w, r)
	})

	return mux
}

// serveUI serves handler on a free loopback port until ctx is canceled. onListen receives the URL, and must not
// wait for a response from it.
func serveUI(ctx context.Context, handler http.Handler, onListen func(url string) error) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("serve the web UI: %w", err)
	}

	if err := onListen("http://" + listener.Addr().String()); err != nil {
		return errors.Join(err, listener.Close())
	}

	// The gateway protects only TCP listeners against DNS rebinding.
	var guard *origin.Guard

	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: guard.Handler(handler)}

	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()

	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}
