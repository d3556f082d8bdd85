package jaegerapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/otlp"
)

// MaxUpload is the maximum size in bytes of an uploaded file, both as JSON and as protobuf.
const MaxUpload = 16 << 20

// transform converts an OTLP/JSON upload to Jaeger JSON without storing it. Invalid spans are
// omitted and reported in the response.
func transform(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		writeErrorStatus(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("the file has more than %d bytes", tooLarge.Limit))
		return
	case err != nil:
		writeError(w, status.Errorf(codes.InvalidArgument, "read the file: %v", err))
		return
	}

	request, err := decode(body)
	data := new(tracev1.TracesData)
	if err == nil {
		err = proto.Unmarshal(request.Sanitized(), data)
	}
	if err != nil {
		writeError(w, status.Errorf(codes.InvalidArgument, "invalid OTLP/JSON traces: %v", err))
		return
	}
	writeTraces(w, func(yield func(*assemblyv1.GetTraceResponse, error) bool) {
		for _, trace := range byTrace(data.GetResourceSpans()) {
			if !yield(&assemblyv1.GetTraceResponse{ResourceSpans: trace}, nil) {
				return
			}
		}
		if request.Rejected > 0 {
			yield(nil, status.Errorf(codes.InvalidArgument, "%d of %d spans were rejected: %s", request.Rejected, request.Items, request.Message(true)))
		}
	})
}

func decode(text []byte) (*otlp.Request, error) {
	b, marks, err := otlp.Transcode(nil, otlp.SignalTraces, text, MaxUpload)
	if err != nil {
		return nil, err
	}

	request := new(otlp.Request)
	return request, request.Scan(otlp.SignalTraces, b, marks)
}

// byTrace groups spans by trace, in order of first occurrence.
func byTrace(all []*tracev1.ResourceSpans) [][]*tracev1.ResourceSpans {
	var traces [][]*tracev1.ResourceSpans
	var from []*tracev1.ResourceSpans // source of each trace's last span
	known := make(map[string]int)
	for _, r := range all {
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				at, ok := known[string(s.GetTraceId())]
				if !ok {
					at = len(traces)
					known[string(s.GetTraceId())], traces, from = at, append(traces, nil), append(from, nil)
				}

				one := &tracev1.ScopeSpans{Scope: scope.GetScope(), Spans: []*tracev1.Span{s}}
				if n := len(traces[at]); n > 0 && from[at] == r { // the resource is written once
					traces[at][n-1].ScopeSpans = append(traces[at][n-1].ScopeSpans, one)
					continue
				}

				from[at] = r
				traces[at] = append(traces[at], &tracev1.ResourceSpans{Resource: r.GetResource(), ScopeSpans: []*tracev1.ScopeSpans{one}})
			}
		}
	}
	return traces
}
