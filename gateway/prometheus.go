package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/debug"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/membudget"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// prometheusPath is the URL prefix of the read-only Prometheus API.
const prometheusPath = "/prometheus"

// prometheusVersion is the version of the embedded engine. Grafana enables features based on it.
const prometheusVersion = "3.13.0"

// largeResponseBytes is the size from which a response may not fit in the buffers of its connection.
const largeResponseBytes = 64 << 10

// promHandler returns the data and annotations of a response of the Prometheus API.
type promHandler func(*http.Request) (*anomalyv1.QueryPrometheusResponse, error)

// mountPrometheus registers the endpoints used by Prometheus data sources.
func mountPrometheus(mux *route.Mux, client anomalyv1.SeriesServiceClient, memory *membudget.Budget) {
	handle := func(pattern string, h promHandler) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, memory) })
	}
	forward := func(endpoint string) promHandler {
		return func(r *http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
			if name := r.PathValue("name"); name != "" {
				r.Form.Set("name", name)
			}
			return client.QueryPrometheus(r.Context(), &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: r.Form.Encode()})
		}
	}
	for _, endpoint := range []string{"query", "query_range", "query_exemplars", "format_query", "series", "labels"} {
		handle("GET "+prometheusPath+"/api/v1/"+endpoint, forward(endpoint))
		handle("POST "+prometheusPath+"/api/v1/"+endpoint, forward(endpoint))
	}

	for path, handler := range map[string]promHandler{
		"label/{name}/values": forward("label_values"), "metadata": forward("metadata"), "status/buildinfo": constant(buildInfo()),
		"rules": constant(map[string][]string{"groups": {}}), "alerts": constant(map[string][]string{"alerts": {}}),
	} {
		handle("GET "+prometheusPath+"/api/v1/"+path, handler)
	}
	handle(prometheusPath+"/", func(r *http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
		return nil, status.Errorf(codes.NotFound, "%s %s is not supported", r.Method, r.URL.Path)
	})
}

// serve writes the result in the Prometheus response envelope.
func (h promHandler) serve(w http.ResponseWriter, r *http.Request, memory *membudget.Budget) {
	ctx, cancel := context.WithTimeout(r.Context(), compatTimeout)
	defer cancel()

	w.Header().Set("Content-Type", "application/json")

	if err := r.ParseForm(); err != nil {
		writePromError(w, status.Error(codes.InvalidArgument, "error parsing form values: "+err.Error()))
		return
	}

	result, err := h(r.WithContext(ctx))
	if err != nil {
		writePromError(w, err)
		return
	}

	if len(result.GetData()) >= largeResponseBytes {
		stop := limitWrites(r.Context(), w, memory)
		defer stop()
	}

	// The data can have tens of megabytes, which json.Marshal would copy twice.
	_, _ = io.WriteString(w, `{"status":"success","data":`)
	_, _ = w.Write(result.GetData())

	writePromAnnotations(w, "warnings", result.GetWarnings())
	writePromAnnotations(w, "infos", result.GetInfos())

	_, _ = io.WriteString(w, "}")
}

// limitWrites makes the writes to w fail after compatTimeout, or when the memory pressure is critical, until stop is
// called. Clients that do not read their responses would otherwise keep them in memory for any time.
func limitWrites(ctx context.Context, w http.ResponseWriter, memory *membudget.Budget) (stop func()) {
	ctx, cancelTimeout := context.WithTimeout(ctx, compatTimeout)
	ctx, cancelInterrupt := memory.WithInterrupt(ctx)
	stopAbort := abortWritesWhenDone(ctx, w)

	return func() {
		stopAbort()
		cancelInterrupt()
		cancelTimeout()
	}
}

// writePromAnnotations writes a further field of the envelope, unless texts is empty.
func writePromAnnotations(w io.Writer, field string, texts []string) {
	if len(texts) == 0 {
		return
	}

	encoded, _ := json.Marshal(texts) // strings cannot fail
	_, _ = fmt.Fprintf(w, ",%q:%s", field, encoded)
}

func writePromError(w http.ResponseWriter, err error) {
	code, kind, text := promError(err)
	encoded, _ := json.Marshal(text) // a string cannot fail

	w.WriteHeader(code)
	_, _ = fmt.Fprintf(w, `{"status":"error","errorType":%q,"error":%s}`, kind, encoded)
}

// statusClientClosed is the status that Prometheus uses for canceled requests.
const statusClientClosed = 499

// promError maps a gRPC error to a Prometheus HTTP status and error type.
func promError(err error) (code int, kind, text string) {
	s := status.Convert(err)
	switch s.Code() {
	case codes.InvalidArgument, codes.OutOfRange:
		return http.StatusBadRequest, "bad_data", s.Message()
	case codes.FailedPrecondition, codes.ResourceExhausted:
		return http.StatusUnprocessableEntity, "execution", s.Message()
	case codes.DeadlineExceeded:
		return http.StatusServiceUnavailable, "timeout", s.Message()
	case codes.Canceled:
		return statusClientClosed, "canceled", s.Message()
	case codes.NotFound:
		return http.StatusNotFound, "not_found", s.Message()
	case codes.Unavailable:
		return http.StatusServiceUnavailable, "unavailable", s.Message()
	}
	return http.StatusInternalServerError, "internal", s.Message()
}

func buildInfo() map[string]string {
	info := map[string]string{
		"version": prometheusVersion, "revision": "", "branch": "", "buildUser": "triflow", "buildDate": "", "goVersion": runtime.Version(),
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		info["revision"] = build.Main.Version
	}
	return info
}

// constant returns a handler that always responds with data.
func constant(data any) promHandler {
	return func(*http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
		encoded, err := json.Marshal(data)
		return &anomalyv1.QueryPrometheusResponse{Data: encoded}, err
	}
}
