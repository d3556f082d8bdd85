package jaegerapi

import (
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

const (
	// lookback is the default search range.
	lookback = 48 * time.Hour
	// dependencyLookback is the default range of dependency queries.
	dependencyLookback = 24 * time.Hour
)

// envelope wraps every response.
type envelope struct {
	Data   any        `json:"data"`
	Total  int        `json:"total"`
	Limit  int        `json:"limit"`
	Offset int        `json:"offset"`
	Errors []apiError `json:"errors"`
}

type apiError struct {
	Code    int    `json:"code,omitempty"`
	Message string `json:"msg"`
	TraceID string `json:"traceID,omitempty"`
}

// mountV1 serves the JSON API used by Jaeger UI.
func (a *API) mountV1(mux *route.Mux, prefix string) {
	mux.HandleFunc("GET "+prefix+"/api/services", a.v1Services)
	mux.HandleFunc("GET "+prefix+"/api/services/{service}/operations", a.v1OperationNames)
	mux.HandleFunc("GET "+prefix+"/api/operations", a.v1Operations)
	mux.HandleFunc("GET "+prefix+"/api/dependencies", a.v1Dependencies)
	mux.HandleFunc("GET "+prefix+"/api/traces", a.v1Traces)
	mux.HandleFunc("GET "+prefix+"/api/traces/{id}", a.v1Trace)
}

func (a *API) v1Services(w http.ResponseWriter, r *http.Request) {
	resp, err := a.Services(r.Context(), nil)
	writeList(w, resp.GetServices(), err)
}

func (a *API) v1OperationNames(w http.ResponseWriter, r *http.Request) {
	resp, err := a.Operations(r.Context(), &gatewayv1.JaegerGetOperationsRequest{Service: r.PathValue("service")})
	var names []string
	for _, o := range resp.GetOperations() {
		if len(names) == 0 || names[len(names)-1] != o.GetName() {
			names = append(names, o.GetName())
		}
	}
	writeList(w, names, err)
}

func (a *API) v1Operations(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	resp, err := a.Operations(r.Context(), &gatewayv1.JaegerGetOperationsRequest{Service: q.Get("service"), SpanKind: q.Get("spanKind")})
	type operation struct {
		Name string `json:"name"`
		Kind string `json:"spanKind"`
	}
	var all []operation

	for _, o := range resp.GetOperations() {
		all = append(all, operation{o.GetName(), o.GetSpanKind()})
	}
	writeList(w, all, err)
}

func (a *API) v1Dependencies(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	end := q.Unix("endTs", time.Millisecond, a.Now())
	back := q.Units("lookback", time.Millisecond, dependencyLookback)
	if err := q.Err(); err != nil {
		writeError(w, err)
		return
	}

	resp, err := a.Dependencies(r.Context(), &gatewayv1.JaegerGetDependenciesRequest{StartTime: timestamppb.New(end.Add(-back)), EndTime: timestamppb.New(end)})
	type dependency struct {
		Parent string `json:"parent"`
		Child  string `json:"child"`
		Calls  uint64 `json:"callCount"`
	}
	var all []dependency

	for _, d := range resp.GetDependencies() {
		if s := q.Get("service"); s == "" || s == d.GetParent() || s == d.GetChild() {
			all = append(all, dependency{d.GetParent(), d.GetChild(), d.GetCallCount()})
		}
	}
	writeList(w, all, err)
}

// writeList writes all, or err if it is not nil.
func writeList[T any](w http.ResponseWriter, all []T, err error) {
	if err != nil {
		writeError(w, err)
		return
	}
	if all == nil {
		all = []T{}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(envelope{Data: all, Total: len(all)})
}

func writeError(w http.ResponseWriter, err error) {
	s := status.Convert(err)
	writeErrorStatus(w, runtime.HTTPStatusFromCode(s.Code()), s.Message())
}

func writeErrorStatus(w http.ResponseWriter, code int, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(envelope{Errors: []apiError{{Code: code, Message: message}}})
}

func (a *API) v1Trace(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	raw := q.Bool("raw")
	if err := q.Err(); err != nil {
		writeError(w, err)
		return
	}

	trace, err := a.Trace(r.Context(), &gatewayv1.JaegerGetTraceRequest{TraceId: r.PathValue("id"), RawTraces: raw})
	writeTraces(w, func(yield func(*assemblyv1.GetTraceResponse, error) bool) { yield(trace, err) })
}

func (a *API) v1Traces(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	query := a.v1Query(&q)
	if err := q.Err(); err != nil {
		writeError(w, err)
		return
	}
	if ids := q.Values["traceID"]; len(ids) > 0 {
		writeTraces(w, a.byID(r, ids, query.GetRawTraces()))
		return
	}
	writeTraces(w, a.Find(r.Context(), query))
}

// v1Query parses search parameters.
func (a *API) v1Query(q *params.Values) *gatewayv1.JaegerQuery {
	end := q.Unix("end", time.Microsecond, a.Now())
	start := q.Unix("start", time.Microsecond, end.Add(-lookback))
	if q.Get("lookback") != "" && q.Get("start") == "" { // Jaeger UI sends both, and lookback may not be a duration
		start = end.Add(-q.Duration("lookback"))
	}

	out := &gatewayv1.JaegerQuery{
		ServiceName: q.Get("service"), OperationName: q.Get("operation"), Attributes: make(map[string]string),
		StartTimeMin: timestamppb.New(start), StartTimeMax: timestamppb.New(end),
		DurationMin: durationpb.New(q.Duration("minDuration")), DurationMax: durationpb.New(q.Duration("maxDuration")),
		SearchDepth: int32(q.Number("limit", defaultLimit)), RawTraces: q.Bool("raw"),
	}
	if longest := out.GetDurationMax().AsDuration(); longest != 0 && longest < out.GetDurationMin().AsDuration() {
		q.Reject("maxDuration", "%v, want at least minDuration", longest)
	}
	if !out.GetStartTimeMin().AsTime().Before(out.GetStartTimeMax().AsTime()) {
		q.Reject("end", "want a time after start")
	}

	for _, tag := range q.Values["tag"] {
		key, value, ok := strings.Cut(tag, ":")
		if !ok {
			q.Reject("tag", "%q, want key:value", tag)
		}

		out.Attributes[key] = value
	}

	for _, text := range q.Values["tags"] {
		if text == "" {
			continue
		}
		if err := json.Unmarshal([]byte(text), &out.Attributes); err != nil {
			q.Reject("tags", `%q, want a JSON object of strings such as {"http.method":"GET"}`, text)
		}
	}
	return out
}

// missingTraceError reports an unknown trace in a multi-trace request.
type missingTraceError struct {
	id string
	error
}

func (a *API) byID(r *http.Request, ids []string, raw bool) iter.Seq2[*assemblyv1.GetTraceResponse, error] {
	return func(yield func(*assemblyv1.GetTraceResponse, error) bool) {
		for _, id := range ids {
			trace, err := a.Trace(r.Context(), &gatewayv1.JaegerGetTraceRequest{TraceId: id, RawTraces: raw})
			if status.Code(err) == codes.NotFound {
				err = &missingTraceError{id, err}
			}
			if !yield(trace, err) {
				return
			}
		}
	}
}

// writeTraces streams traces. An error before the first trace becomes an error response. Later
// errors and missing traces are listed in the envelope.
func writeTraces(w http.ResponseWriter, all iter.Seq2[*assemblyv1.GetTraceResponse, error]) {
	w.Header().Set("Content-Type", "application/json")
	const begin = `{"data":[`
	next := begin
	var errs []apiError
	for trace, err := range all {
		var absent *missingTraceError
		switch {
		case errors.As(err, &absent):
			errs = append(errs, apiError{Message: status.Convert(absent.error).Message(), TraceID: absent.id})
			continue
		case err != nil && next == begin:
			writeError(w, err)
			return
		case err != nil:
			errs = append(errs, apiError{Message: status.Convert(err).Message()})
			continue
		}

		_, _ = io.WriteString(w, next)
		next = ","
		if jaeger.Write(w, trace.GetResourceSpans(), warnings(trace)) != nil {
			return // the client disconnected
		}
	}
	if next == begin {
		_, _ = io.WriteString(w, begin)
	}

	text, _ := json.Marshal(errs) // cannot fail
	_, _ = io.WriteString(w, `],"total":0,"limit":0,"offset":0,"errors":`+string(text)+"}\n")
}

// warnings returns findings by span ID. Trace-level warnings use the empty key.
func warnings(t *assemblyv1.GetTraceResponse) map[string][]string {
	all := make(map[string][]string)
	if reason := t.GetSummary().GetIncompleteReason(); reason != "" {
		all[""] = []string{"incomplete: " + reason}
	}

	for _, f := range t.GetFindings() {
		all[f.GetSpanId()] = append(all[f.GetSpanId()], f.GetDetail())
	}
	return all
}
