// Package tempoapi implements the Tempo HTTP API used by Grafana: trace lookup, search by TraceQL
// or tags, and tag completion. As in Tempo, errors are plain text.
package tempoapi

import (
	"encoding/json"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/membudget"
)

// version is the last Tempo release without gRPC streaming search, which makes Grafana use HTTP.
const version = "2.1.0"

// API serves Tempo queries. It is safe for concurrent use.
type API struct {
	Assembly lookup.Assembly
	// Memory limits the searches. It may be nil.
	Memory *membudget.Budget
}

// Mount registers the HTTP handlers under prefix.
func (a *API) Mount(mux *route.Mux, prefix string) {
	for path, handle := range map[string]http.HandlerFunc{
		"/api/echo":                    echo,
		"/api/status/buildinfo":        serveJSON(buildInfo),
		"/api/traces/{id}":             a.trace,
		"/api/v2/traces/{id}":          a.traceV2,
		"/api/search":                  serveJSON(a.search),
		"/api/search/tags":             serveJSON(a.tags),
		"/api/v2/search/tags":          serveJSON(a.tagsV2),
		"/api/search/tag/{rest...}":    serveJSON(a.values),
		"/api/v2/search/tag/{rest...}": serveJSON(a.valuesV2),
	} {
		mux.HandleFunc("GET "+prefix+path, handle)
	}
	mux.HandleFunc(prefix+"/", func(w http.ResponseWriter, r *http.Request) { writeError(w, notFound(r)) })
}

func notFound(r *http.Request) error {
	return status.Errorf(codes.NotFound, "%s %s is not supported, see docs/how-to/web-ui.md#grafana-and-jaeger", r.Method, r.URL.Path)
}

func echo(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte("echo"))
}

func buildInfo(*http.Request) (any, error) {
	return map[string]string{"version": version, "revision": "", "branch": "", "buildUser": "", "buildDate": "", "goVersion": ""}, nil
}

// serveJSON returns a handler that writes the result of respond.
func serveJSON(respond func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response, err := respond(r)
		if err != nil {
			writeError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}
}

func writeError(w http.ResponseWriter, err error) {
	s := status.Convert(err)
	http.Error(w, s.Message(), runtime.HTTPStatusFromCode(s.Code()))
}
