package gateway

import (
	"context"
	"encoding/json"
	"net/http"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway/internal/route"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// prometheusPath is the URL prefix of the read-only Prometheus API.
const prometheusPath = "/prometheus"

// prometheusVersion is the version of the embedded engine. Grafana enables features based on it.
const prometheusVersion = "3.13.0"

// prometheus implements the Prometheus HTTP query API on top of SeriesService.
type prometheus struct{ client anomalyv1.SeriesServiceClient }

// promHandler returns the data and annotations of a response.
type promHandler func(*http.Request) (data any, notes promAnnotations, err error)

type promAnnotations struct{ warnings, infos []string }

// mountPrometheus registers the endpoints used by Prometheus data sources.
func mountPrometheus(mux *route.Mux, client anomalyv1.SeriesServiceClient) {
	p := &prometheus{client}
	for path, handler := range map[string]promHandler{
		"query": p.query, "query_range": p.queryRange, "query_exemplars": p.exemplars, "format_query": p.format,
		"series": p.series, "labels": p.labelNames,
	} {
		mux.HandleFunc("GET "+prometheusPath+"/api/v1/"+path, handler.serve)
		mux.HandleFunc("POST "+prometheusPath+"/api/v1/"+path, handler.serve)
	}
	for path, handler := range map[string]promHandler{
		"label/{name}/values": p.labelValues, "metadata": p.metadata, "status/buildinfo": buildInfo,
		"rules": emptyList("groups"), "alerts": emptyList("alerts"),
	} {
		mux.HandleFunc("GET "+prometheusPath+"/api/v1/"+path, handler.serve)
	}
	mux.HandleFunc(prometheusPath+"/", promHandler(func(r *http.Request) (any, promAnnotations, error) {
		return nil, promAnnotations{}, status.Errorf(codes.NotFound, "%s %s is not supported", r.Method, r.URL.Path)
	}).serve)
}

// serve writes the result in the Prometheus response envelope.
func (h promHandler) serve(w http.ResponseWriter, r *http.Request) {
	out := struct {
		Status    string   `json:"status"`
		Data      any      `json:"data,omitempty"`
		ErrorType string   `json:"errorType,omitempty"`
		Error     string   `json:"error,omitempty"`
		Warnings  []string `json:"warnings,omitempty"`
		Infos     []string `json:"infos,omitempty"`
	}{Status: "success"}
	code, data, more := http.StatusOK, any(nil), promAnnotations{}
	ctx, cancel := context.WithTimeout(r.Context(), compatTimeout)
	defer cancel()
	err := r.ParseForm()
	if err != nil {
		err = status.Error(codes.InvalidArgument, "error parsing form values: "+err.Error())
	} else {
		data, more, err = h(r.WithContext(ctx))
	}
	if err != nil {
		out.Status = "error"
		code, out.ErrorType, out.Error = promError(err)
	} else {
		out.Data = data
	}
	out.Warnings, out.Infos = more.warnings, more.infos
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

func (p *prometheus) query(r *http.Request) (any, promAnnotations, error) {
	f := form{values: r.Form}
	in := &anomalyv1.QueryRequest{
		Query: r.Form.Get("query"), Time: f.time("time"), Timeout: f.duration("timeout"), Limit: f.count("limit"), Lookback: f.duration("lookback_delta"),
	}
	if f.err != nil {
		return nil, promAnnotations{}, f.err
	}
	out, err := p.client.Query(r.Context(), in)
	if err != nil {
		return nil, promAnnotations{}, err
	}
	return queryData(out.GetResult()), promAnnotations{out.GetResult().GetWarnings(), out.GetResult().GetInfos()}, nil
}

func (p *prometheus) queryRange(r *http.Request) (any, promAnnotations, error) {
	f := form{values: r.Form}
	in := &anomalyv1.QueryRangeRequest{
		Query: r.Form.Get("query"), StartTime: f.time("start"), EndTime: f.time("end"), Step: f.duration("step"),
		Timeout: f.duration("timeout"), Limit: f.count("limit"), Lookback: f.duration("lookback_delta"),
	}
	if f.err != nil {
		return nil, promAnnotations{}, f.err
	}
	out, err := p.client.QueryRange(r.Context(), in)
	if err != nil {
		return nil, promAnnotations{}, err
	}
	return queryData(out.GetResult()), promAnnotations{out.GetResult().GetWarnings(), out.GetResult().GetInfos()}, nil
}

func (p *prometheus) series(r *http.Request) (any, promAnnotations, error) {
	sel, err := parseSelection(r.Form)
	if err != nil {
		return nil, promAnnotations{}, err
	}
	out, err := p.client.ListSeries(r.Context(), &anomalyv1.ListSeriesRequest{Selection: sel})
	all := make([]map[string]string, 0, len(out.GetSeries()))
	for _, s := range out.GetSeries() {
		all = append(all, s.GetLabels())
	}
	return all, promAnnotations{warnings: out.GetWarnings()}, err
}

func (p *prometheus) labelNames(r *http.Request) (any, promAnnotations, error) {
	sel, err := parseSelection(r.Form)
	if err != nil {
		return nil, promAnnotations{}, err
	}
	out, err := p.client.ListLabelNames(r.Context(), &anomalyv1.ListLabelNamesRequest{Selection: sel})
	return append([]string{}, out.GetNames()...), promAnnotations{warnings: out.GetWarnings()}, err
}

func (p *prometheus) labelValues(r *http.Request) (any, promAnnotations, error) {
	sel, err := parseSelection(r.Form)
	if err != nil {
		return nil, promAnnotations{}, err
	}
	name := r.PathValue("name")
	if strings.HasPrefix(name, "U__") { // an escaped UTF-8 label name
		name = model.UnescapeName(name, model.ValueEncodingEscaping)
	}
	out, err := p.client.ListLabelValues(r.Context(), &anomalyv1.ListLabelValuesRequest{Label: name, Selection: sel})
	return append([]string{}, out.GetValues()...), promAnnotations{warnings: out.GetWarnings()}, err
}

func (p *prometheus) metadata(r *http.Request) (any, promAnnotations, error) {
	type metadata struct {
		Type string `json:"type"`
		Unit string `json:"unit"`
		Help string `json:"help"`
	}
	f := form{values: r.Form}
	in := &anomalyv1.ListMetadataRequest{Metric: r.Form.Get("metric"), Limit: f.count("limit")}
	if f.err != nil {
		return nil, promAnnotations{}, f.err
	}
	out, err := p.client.ListMetadata(r.Context(), in)
	all := make(map[string][]metadata, len(out.GetMetrics()))
	for _, m := range out.GetMetrics() {
		all[m.GetName()] = []metadata{{m.GetType(), m.GetUnit(), m.GetHelp()}}
	}
	return all, promAnnotations{}, err
}

func (p *prometheus) exemplars(r *http.Request) (any, promAnnotations, error) {
	type exemplar struct {
		Labels    map[string]string `json:"labels"`
		Value     model.SampleValue `json:"value"`
		Timestamp model.Time        `json:"timestamp"`
	}
	type row struct {
		Labels    map[string]string `json:"seriesLabels"`
		Exemplars []exemplar        `json:"exemplars"`
	}
	f := form{values: r.Form}
	in := &anomalyv1.QueryExemplarsRequest{Query: r.Form.Get("query"), StartTime: f.time("start"), EndTime: f.time("end")}
	if f.err != nil {
		return nil, promAnnotations{}, f.err
	}
	out, err := p.client.QueryExemplars(r.Context(), in)
	all := make([]row, 0, len(out.GetSeries()))
	for _, s := range out.GetSeries() {
		entry := row{Labels: s.GetSeriesLabels()}
		for _, e := range s.GetExemplars() {
			entry.Exemplars = append(entry.Exemplars, exemplar{e.GetLabels(), model.SampleValue(e.GetValue()), model.Time(e.GetTime())})
		}
		all = append(all, entry)
	}
	return all, promAnnotations{}, err
}

func (p *prometheus) format(r *http.Request) (any, promAnnotations, error) {
	out, err := p.client.FormatQuery(r.Context(), &anomalyv1.FormatQueryRequest{Query: r.Form.Get("query")})
	return out.GetQuery(), promAnnotations{}, err
}

func buildInfo(*http.Request) (any, promAnnotations, error) {
	info := map[string]string{
		"version": prometheusVersion, "revision": "", "branch": "", "buildUser": "triflow", "buildDate": "", "goVersion": runtime.Version(),
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		info["revision"] = build.Main.Version
	}
	return info, promAnnotations{}, nil
}

// emptyList returns a handler for resources that Triflow does not have.
func emptyList(name string) promHandler {
	return func(*http.Request) (any, promAnnotations, error) {
		return map[string][]string{name: {}}, promAnnotations{}, nil
	}
}
