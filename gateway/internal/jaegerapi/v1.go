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
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

const (
	// lookback is how far a search goes back that does not say it.
	lookback = 48 * time.Hour
	// dependencyLookback is the same for dependencies.
	dependencyLookback = 24 * time.Hour
)

// envelope is around every answer.
type envelope struct {
	Data   any     `json:"data"`
	Total  int     `json:"total"`
	Limit  int     `json:"limit"`
	Offset int     `json:"offset"`
	Errors []fault `json:"errors"`
}

type fault struct {
	Code    int    `json:"code,omitempty"`
	Message string `json:"msg"`
	TraceID string `json:"traceID,omitempty"`
}

// mountV1 serves the JSON of Jaeger's page.
func (a *API) mountV1(mux *http.ServeMux, prefix string) {
	mux.HandleFunc("GET "+prefix+"/api/services", a.v1Services)
	mux.HandleFunc("GET "+prefix+"/api/services/{service}/operations", a.v1OperationNames)
	mux.HandleFunc("GET "+prefix+"/api/operations", a.v1Operations)
	mux.HandleFunc("GET "+prefix+"/api/dependencies", a.v1Dependencies)
	mux.HandleFunc("GET "+prefix+"/api/traces", a.v1Traces)
	mux.HandleFunc("GET "+prefix+"/api/traces/{id}", a.v1Trace)
}

func (a *API) v1Services(w http.ResponseWriter, r *http.Request) {
	resp, err := a.Services(r.Context(), nil)
	list(w, resp.GetServices(), err)
}

func (a *API) v1OperationNames(w http.ResponseWriter, r *http.Request) {
	resp, err := a.Operations(r.Context(), &gatewayv1.JaegerGetOperationsRequest{Service: r.PathValue("service")})
	var names []string
	for _, o := range resp.GetOperations() {
		if len(names) == 0 || names[len(names)-1] != o.GetName() {
			names = append(names, o.GetName())
		}
	}
	list(w, names, err)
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
	list(w, all, err)
}

func (a *API) v1Dependencies(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	end := q.Unix("endTs", time.Millisecond, a.Now())
	back := q.Units("lookback", time.Millisecond, dependencyLookback)
	if err := q.Err(); err != nil {
		refuse(w, err)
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
	list(w, all, err)
}

// list answers with all, or the error.
func list[T any](w http.ResponseWriter, all []T, err error) {
	if err != nil {
		refuse(w, err)
		return
	}
	if all == nil {
		all = []T{}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(envelope{Data: all, Total: len(all)})
}

// refuse answers with an error.
func refuse(w http.ResponseWriter, err error) {
	s := status.Convert(err)
	refuseWith(w, runtime.HTTPStatusFromCode(s.Code()), s.Message())
}

func refuseWith(w http.ResponseWriter, code int, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(envelope{Errors: []fault{{Code: code, Message: message}}})
}

func (a *API) v1Trace(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	raw := q.Bool("raw")
	if err := q.Err(); err != nil {
		refuse(w, err)
		return
	}
	trace, err := a.Trace(r.Context(), &gatewayv1.JaegerGetTraceRequest{TraceId: r.PathValue("id"), RawTraces: raw})
	writeTraces(w, func(yield func(*assemblyv1.GetTraceResponse, error) bool) { yield(trace, err) })
}

func (a *API) v1Traces(w http.ResponseWriter, r *http.Request) {
	q := params.Values{Values: r.URL.Query()}
	query := a.v1Query(&q)
	if err := q.Err(); err != nil {
		refuse(w, err)
		return
	}
	if ids := q.Values["traceID"]; len(ids) > 0 {
		writeTraces(w, a.byID(r, ids, query.GetRawTraces()))
		return
	}
	writeTraces(w, a.Find(r.Context(), query))
}

// v1Query reads a search.
func (a *API) v1Query(q *params.Values) *gatewayv1.JaegerQuery {
	end := q.Unix("end", time.Microsecond, a.Now())
	start := q.Unix("start", time.Microsecond, end.Add(-lookback))
	if q.Get("lookback") != "" && q.Get("start") == "" { // Jaeger's page sends both, and not always a duration
		start = end.Add(-q.Duration("lookback"))
	}
	out := &gatewayv1.JaegerQuery{
		ServiceName: q.Get("service"), OperationName: q.Get("operation"), Attributes: make(map[string]string),
		StartTimeMin: timestamppb.New(start), StartTimeMax: timestamppb.New(end),
		DurationMin: durationpb.New(q.Duration("minDuration")), DurationMax: durationpb.New(q.Duration("maxDuration")),
		SearchDepth: int32(q.Number("limit", defaultLimit)), RawTraces: q.Bool("raw"),
	}
	if longest := out.GetDurationMax().AsDuration(); longest != 0 && longest < out.GetDurationMin().AsDuration() {
		q.Refuse("maxDuration", "%v, want at least minDuration", longest)
	}
	if !out.GetStartTimeMin().AsTime().Before(out.GetStartTimeMax().AsTime()) {
		q.Refuse("end", "want a time after start")
	}
	for _, tag := range q.Values["tag"] {
		key, value, ok := strings.Cut(tag, ":")
		if !ok {
			q.Refuse("tag", "%q, want key:value", tag)
		}
		out.Attributes[key] = value
	}
	for _, text := range q.Values["tags"] {
		if text == "" {
			continue
		}
		if err := json.Unmarshal([]byte(text), &out.Attributes); err != nil {
			q.Refuse("tags", `%q, want a JSON object of texts such as {"http.method":"GET"}`, text)
		}
	}
	return out
}

// absentError tells of a trace that was asked for among others.
type absentError struct {
	id string
	error
}

func (a *API) byID(r *http.Request, ids []string, raw bool) iter.Seq2[*assemblyv1.GetTraceResponse, error] {
	return func(yield func(*assemblyv1.GetTraceResponse, error) bool) {
		for _, id := range ids {
			trace, err := a.Trace(r.Context(), &gatewayv1.JaegerGetTraceRequest{TraceId: id, RawTraces: raw})
			if status.Code(err) == codes.NotFound {
				err = &absentError{id, err}
			}
			if !yield(trace, err) {
				return
			}
		}
	}
}

// writeTraces writes traces as they come. An error before the first is an answer of its own; later ones stand in the envelope,
// and so does it if a trace was not found among others.
func writeTraces(w http.ResponseWriter, all iter.Seq2[*assemblyv1.GetTraceResponse, error]) {
	w.Header().Set("Content-Type", "application/json")
	const begin = `{"data":[`
	next := begin
	var faults []fault
	for trace, err := range all {
		var absent *absentError
		switch {
		case errors.As(err, &absent):
			faults = append(faults, fault{Message: status.Convert(absent.error).Message(), TraceID: absent.id})
			continue
		case err != nil && next == begin:
			refuse(w, err)
			return
		case err != nil:
			faults = append(faults, fault{Message: status.Convert(err).Message()})
			continue
		}
		_, _ = io.WriteString(w, next)
		if next = ","; jaeger.Write(w, trace.GetResourceSpans(), warnings(trace)) != nil {
			return // the client has left
		}
	}
	if next == begin {
		_, _ = io.WriteString(w, begin)
	}
	text, _ := json.Marshal(faults) // texts and numbers
	_, _ = io.WriteString(w, `],"total":0,"limit":0,"offset":0,"errors":`+string(text)+"}\n")
}

// warnings gives what is wrong with the spans of a trace, and by the empty id what it lacks.
func warnings(t *assemblyv1.GetTraceResponse) map[string][]string {
	all := make(map[string][]string)
	if lacks := t.GetSummary().GetIncompleteReason(); lacks != "" {
		all[""] = []string{"incomplete: " + lacks}
	}
	for _, f := range t.GetFindings() {
		all[f.GetSpanId()] = append(all[f.GetSpanId()], f.GetDetail())
	}
	return all
}
