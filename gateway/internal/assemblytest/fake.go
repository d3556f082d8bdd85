// Package assemblytest provides a fake assembly client for tests.
package assemblytest

import (
	"context"
	"encoding/hex"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/translator/jaeger"
)

// Fake serves a fixed list of traces, newest first.
type Fake struct {
	Traces []*assemblyv1.GetTraceResponse
	Edges  []*assemblyv1.Edge
	// LastSearch is the most recent search request.
	LastSearch *assemblyv1.SearchTracesRequest
}

// fromJaegerJSON parses traces whose first span is the root.
func fromJaegerJSON(traces ...string) (*Fake, error) {
	s := new(Fake)
	for _, text := range traces {
		data, err := jaeger.Read([]byte("[" + text + "]"))
		if err != nil {
			return nil, err
		}

		s.Traces = append(s.Traces, trace(data.GetResourceSpans()))
	}
	return s, nil
}

// IDs of the traces returned by New. OldID has leading zeros.
const (
	NewID = "5b8efff798038103d269b633813fc60c"
	OldID = "00000000000000000000000000000abc"
)

const (
	processes = `"processes":{"p1":{"serviceName":"web","tags":[{"key":"host.name","type":"string","value":"a"}]},"p2":{"serviceName":"cart","tags":[]}}`

	newTrace = `{"traceID":"` + NewID + `","spans":[
{"traceID":"` + NewID + `","spanID":"a1","operationName":"GET /","references":[],"startTime":1767225600000001,"duration":4000,"processID":"p1",
 "tags":[{"key":"span.kind","type":"string","value":"server"},{"key":"http.response.status_code","type":"int64","value":500}]},
{"traceID":"` + NewID + `","spanID":"a2","operationName":"add","references":[{"refType":"CHILD_OF","traceID":"` + NewID + `","spanID":"a1"}],
 "startTime":1767225600000002,"duration":1000,"processID":"p2","tags":[{"key":"span.kind","type":"string","value":"server"},{"key":"error","type":"bool","value":true}]}],` + processes + `}`

	oldTrace = `{"traceID":"abc","spans":[
{"traceID":"abc","spanID":"b1","operationName":"GET /","references":[],"startTime":1767225500000001,"duration":9000,"processID":"p1",
 "tags":[{"key":"span.kind","type":"string","value":"server"}]},
{"traceID":"abc","spanID":"b1","operationName":"get","references":[{"refType":"CHILD_OF","traceID":"abc","spanID":"b1"}],
 "startTime":1767225500000002,"duration":2000,"processID":"p2","tags":[{"key":"span.kind","type":"string","value":"client"}]},
{"traceID":"abc","spanID":"b3","operationName":"lost","references":[{"refType":"CHILD_OF","traceID":"abc","spanID":"dead"}],
 "startTime":1767225500000003,"duration":1,"processID":"p2","tags":[]}],` + processes + `}`
)

// New returns a Fake with two traces. The newer has a failed span in cart. The older has a shared
// span ID and an orphan span.
func New() (*Fake, error) { return fromJaegerJSON(newTrace, oldTrace) }

// trace derives the summary and span notes as assembly would.
func trace(resources []*tracev1.ResourceSpans) *assemblyv1.GetTraceResponse {
	t := &assemblyv1.GetTraceResponse{ResourceSpans: resources, Summary: new(assemblyv1.TraceSummary)}
	at := make(map[string]uint32)
	for _, r := range resources {
		service := jaeger.ProcessOf(r.GetResource()).ServiceName
		t.Summary.Services = append(t.Summary.Services, service)
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				duration := durationpb.New(time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()))
				note := &assemblyv1.SpanNote{Service: service, Duration: duration, Place: assemblyv1.SpanPlace_SPAN_PLACE_CHILD}
				if up, known := at[string(s.GetParentSpanId())]; known {
					note.Parent = &up
				} else if note.Place = assemblyv1.SpanPlace_SPAN_PLACE_ROOT; len(s.GetParentSpanId()) > 0 {
					note.Place = assemblyv1.SpanPlace_SPAN_PLACE_ORPHAN
				}
				if len(t.GetSpanNotes()) == 0 {
					t.Summary.TraceId, t.Summary.Duration = hex.EncodeToString(s.GetTraceId()), duration
					t.Summary.RootService, t.Summary.RootOperation = service, s.GetName()
					t.Summary.StartTime = timestamppb.New(time.Unix(0, int64(s.GetStartTimeUnixNano())))
				}

				at[string(s.GetSpanId())] = uint32(len(t.GetSpanNotes()))
				t.SpanNotes = append(t.SpanNotes, note)
				t.Summary.SpanCount++
			}
		}
	}
	return t
}

// SearchTraces ignores all filters and returns one trace per page.
func (f *Fake) SearchTraces(_ context.Context, in *assemblyv1.SearchTracesRequest, _ ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	f.LastSearch = in
	at, _ := strconv.Atoi(in.GetPageToken())
	if at >= len(f.Traces) {
		return new(assemblyv1.SearchTracesResponse), nil
	}
	return &assemblyv1.SearchTracesResponse{
		Traces: []*assemblyv1.TraceSummary{f.Traces[at].GetSummary()}, NextPageToken: strconv.Itoa(at + 1),
	}, nil
}

// GetTrace returns a copy of a trace.
func (f *Fake) GetTrace(_ context.Context, in *assemblyv1.GetTraceRequest, _ ...grpc.CallOption) (*assemblyv1.GetTraceResponse, error) {
	for _, t := range f.Traces {
		if t.GetSummary().GetTraceId() == in.GetTraceId() {
			return proto.CloneOf(t), nil
		}
	}
	return nil, rpc.NotFound("trace", in.GetTraceId())
}

// ListServices returns two services named cart, a service without stored traces, one that sends no
// spans and a database.
func (f *Fake) ListServices(context.Context, *assemblyv1.ListServicesRequest, ...grpc.CallOption) (*assemblyv1.ListServicesResponse, error) {
	red := new(assemblyv1.Red)

	return &assemblyv1.ListServicesResponse{Services: []*assemblyv1.Service{
		{Id: "cart,namespace=a", Name: "cart", Red: red, Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE},
		{Id: "cart,namespace=b", Name: "cart", Red: red, Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE},
		{Name: "quiet", Red: red, Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE},
		{Name: "logs-only", Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE},
		{Name: "postgresql", Red: red, Kind: assemblyv1.NodeKind_NODE_KIND_DATABASE},
	}}, nil
}

// GetService returns cart's operations, one of which occurs in no trace.
func (f *Fake) GetService(_ context.Context, in *assemblyv1.GetServiceRequest, _ ...grpc.CallOption) (*assemblyv1.GetServiceResponse, error) {
	if in.GetService() != "cart,namespace=b" {
		return nil, rpc.NotFound("service", in.GetService())
	}
	return &assemblyv1.GetServiceResponse{Operations: []*assemblyv1.Operation{{Name: "add"}, {Name: "rare"}}}, nil
}

// GetGraph returns f.Edges.
func (f *Fake) GetGraph(context.Context, *assemblyv1.GetGraphRequest, ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error) {
	return &assemblyv1.GetGraphResponse{Edges: f.Edges}, nil
}
