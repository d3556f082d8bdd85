package jaegerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/gateway/internal/params"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/otlp"
)

// mountV3 serves api_v3 over HTTP.
func (a *API) mountV3(mux *route.Mux, prefix string) {
	handle := func(path string, handler func(context.Context, *params.Values) (proto.Message, error)) {
		mux.HandleFunc("GET "+prefix+"/api/v3/"+path, func(w http.ResponseWriter, r *http.Request) {
			resp, err := handler(r.Context(), v3Params(r))
			if err != nil {
				writeV3Error(w, err)
				return
			}

			text, _ := protojson.MarshalOptions{EmitUnpopulated: true}.Marshal(resp) // cannot fail
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(text)
		})
	}
	handle("services", func(ctx context.Context, _ *params.Values) (proto.Message, error) { return a.Services(ctx, nil) })
	handle("operations", func(ctx context.Context, q *params.Values) (proto.Message, error) {
		return a.Operations(ctx, &gatewayv1.JaegerGetOperationsRequest{Service: q.Get("service"), SpanKind: q.Get("spanKind")})
	})
	handle("dependencies", func(ctx context.Context, q *params.Values) (proto.Message, error) {
		req := &gatewayv1.JaegerGetDependenciesRequest{StartTime: timestamppb.New(q.Time("startTime")), EndTime: timestamppb.New(q.Time("endTime"))}
		if err := q.Err(); err != nil {
			return nil, err
		}
		return a.Dependencies(ctx, req)
	})
	handle("trace-summaries", func(ctx context.Context, q *params.Values) (proto.Message, error) {
		query := v3Query(q)
		if err := q.Err(); err != nil {
			return nil, err
		}

		resp := new(gatewayv1.JaegerFindTraceSummariesResponse)
		for trace, err := range a.Find(ctx, query) {
			if err != nil && !isPartial(err) {
				return nil, err
			}
			if err == nil {
				resp.Summaries = append(resp.Summaries, Summary(trace))
			}
		}
		return resp, nil
	})
	mux.HandleFunc("GET "+prefix+"/api/v3/traces", a.v3Traces)
	mux.HandleFunc("GET "+prefix+"/api/v3/traces/{id}", a.v3Trace)
}

// snake matches word boundaries in snake_case names.
var snake = regexp.MustCompile(`_[a-z]`)

// v3Params returns the query parameters with snake_case names also available in camelCase.
func v3Params(r *http.Request) *params.Values {
	q := params.Values{Values: r.URL.Query()}
	for name, texts := range q.Values {
		if camel := snake.ReplaceAllStringFunc(name, func(s string) string { return strings.ToUpper(s[1:]) }); camel != name && !q.Has(camel) {
			q.Values[camel] = texts
		}
	}
	return &q
}

// v3Query parses search parameters.
func v3Query(q *params.Values) *gatewayv1.JaegerQuery {
	out := &gatewayv1.JaegerQuery{
		ServiceName: q.Get("query.serviceName"), OperationName: q.Get("query.operationName"),
		DurationMin: durationpb.New(q.Duration("query.durationMin")), DurationMax: durationpb.New(q.Duration("query.durationMax")),
		SearchDepth: int32(q.Number("query.searchDepth", q.Number("query.numTraces", defaultLimit))),
		RawTraces:   q.Bool("query.rawTraces"), Filter: []byte(q.Get("query.filter")),
	}
	if t := q.Time("query.startTimeMin"); !t.IsZero() {
		out.StartTimeMin = timestamppb.New(t)
	}
	if t := q.Time("query.startTimeMax"); !t.IsZero() {
		out.StartTimeMax = timestamppb.New(t)
	}
	if text := q.Get("query.attributes"); text != "" {
		if err := json.Unmarshal([]byte(text), &out.Attributes); err != nil {
			q.Reject("query.attributes", `%q, want a JSON object of strings such as {"http.method":"GET"}`, text)
		}
	}
	return out
}

func (a *API) v3Trace(w http.ResponseWriter, r *http.Request) {
	q := v3Params(r)
	raw := q.Bool("rawTraces")
	if err := q.Err(); err != nil {
		writeV3Error(w, err)
		return
	}

	trace, err := a.Trace(r.Context(), &gatewayv1.JaegerGetTraceRequest{TraceId: r.PathValue("id"), RawTraces: raw})
	if err != nil {
		writeV3Error(w, err)
		return
	}

	out := v3Writer{w: w}
	out.trace(trace)
	out.end()
}

func (a *API) v3Traces(w http.ResponseWriter, r *http.Request) {
	q := v3Params(r)
	query := v3Query(q)
	if err := q.Err(); err != nil {
		writeV3Error(w, err)
		return
	}

	out := v3Writer{w: w}
	for trace, err := range a.Find(r.Context(), query) {
		switch {
		case err == nil:
			out.trace(trace)
		case !out.started:
			writeV3Error(w, err)
			return
		case !isPartial(err):
			panic(http.ErrAbortHandler) // a truncated response must not appear complete
		}
	}
	if !out.started {
		writeV3Error(w, status.Error(codes.NotFound, "No traces found"))
		return
	}
	out.end()
}

// v3Writer streams the spans of several traces as one list.
type v3Writer struct {
	w       http.ResponseWriter
	started bool
}

func (w *v3Writer) trace(t *assemblyv1.GetTraceResponse) {
	b, _ := proto.Marshal(&tracev1.TracesData{ResourceSpans: t.GetResourceSpans()}) // cannot fail for a decoded message
	text, _ := otlp.AppendJSON(nil, otlp.SignalTraces, b)
	before := ","
	if !w.started {
		w.w.Header().Set("Content-Type", "application/json")
		before, w.started = `{"result":{"resourceSpans":[`, true
	}

	_, _ = io.WriteString(w.w, before)
	_, _ = w.w.Write(bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(`{"resourceSpans":[`)), []byte("]}")))
}

func (w *v3Writer) end() { _, _ = io.WriteString(w.w, "]}}") }

func writeV3Error(w http.ResponseWriter, err error) {
	s := status.Convert(err)
	code := runtime.HTTPStatusFromCode(s.Code())
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]any{"grpcCode": s.Code(), "httpCode": code, "message": s.Message()}})
}

// isPartial reports whether a search found traces before reaching the scan limit.
func isPartial(err error) bool {
	var tooMany *lookup.TooManyError
	return errors.As(err, &tooMany) && tooMany.Found > 0
}
