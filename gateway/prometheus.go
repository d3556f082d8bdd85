package gateway

import (
	"context"
	"encoding/json"
	"net/http"
	"runtime"
	"runtime/debug"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/internal/route"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// prometheusPath is the URL prefix of the read-only Prometheus API.
const prometheusPath = "/prometheus"

// prometheusVersion is the version of the embedded engine. Grafana enables features based on it.
const prometheusVersion = "3.13.0"

// promHandler returns the data and annotations of a response of the Prometheus API.
type promHandler func(*http.Request) (*anomalyv1.QueryPrometheusResponse, error)

// mountPrometheus registers the endpoints used by Prometheus data sources.
func mountPrometheus(mux *route.Mux, client anomalyv1.SeriesServiceClient) {
	forward := func(endpoint string) promHandler {
		return func(r *http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
			if name := r.PathValue("name"); name != "" {
				r.Form.Set("name", name)
			}
			return client.QueryPrometheus(r.Context(), &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: r.Form.Encode()})
		}
	}
	for _, endpoint := range []string{"query", "query_range", "query_exemplars", "format_query", "series", "labels"} {
		mux.HandleFunc("GET "+prometheusPath+"/api/v1/"+endpoint, forward(endpoint).serve)
		mux.HandleFunc("POST "+prometheusPath+"/api/v1/"+endpoint, forward(endpoint).serve)
	}

	for path, handler := range map[string]promHandler{
		"label/{name}/values": forward("label_values"), "metadata": forward("metadata"), "status/buildinfo": constant(buildInfo()),
		"rules": constant(map[string][]string{"groups": {}}), "alerts": constant(map[string][]string{"alerts": {}}),
	} {
		mux.HandleFunc("GET "+prometheusPath+"/api/v1/"+path, handler.serve)
	}
	mux.HandleFunc(prometheusPath+"/", promHandler(func(r *http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
		return nil, status.Errorf(codes.NotFound, "%s %s is not supported", r.Method, r.URL.Path)
	}).serve)
}

// serve writes the result in the Prometheus response envelope.
func (h promHandler) serve(w http.ResponseWriter, r *http.Request) {
	out := struct {
		Status    string          `json:"status"`
		Data      json.RawMessage `json:"data,omitempty"`
		ErrorType string          `json:"errorType,omitempty"`
		Error     string          `json:"error,omitempty"`
		Warnings  []string        `json:"warnings,omitempty"`
		Infos     []string        `json:"infos,omitempty"`
	}{Status: "success"}
	var result *anomalyv1.QueryPrometheusResponse
	ctx, cancel := context.WithTimeout(r.Context(), compatTimeout)
	defer cancel()

	err := r.ParseForm()
	if err != nil {
		err = status.Error(codes.InvalidArgument, "error parsing form values: "+err.Error())
	} else {
		result, err = h(r.WithContext(ctx))
	}

	code := http.StatusOK
	if err != nil {
		out.Status = "error"
		code, out.ErrorType, out.Error = promError(err)
	} else {
		out.Data = result.GetData()
		out.Warnings = result.GetWarnings()
		out.Infos = result.GetInfos()
	}

	body, err := json.Marshal(out)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(body)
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
