package gateway_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/pkg/rpc"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const traceID = "0102030405060708090a0b0c0d0e0fff"

// assembly is a fake with one trace.
type assembly struct {
	assemblyv1.UnimplementedAssemblyServiceServer
	searched *assemblyv1.SearchTracesRequest
}

func (a *assembly) GetTrace(_ context.Context, r *assemblyv1.GetTraceRequest) (*assemblyv1.GetTraceResponse, error) {
	if r.GetTraceId() != traceID {
		return nil, rpc.NotFound("trace", r.GetTraceId())
	}

	span := &tracepb.Span{
		TraceId: []byte("\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\xff"),
		SpanId:  []byte("\x00\x01\x02\x03\x04\x05\x06\xfe"),
		Links:   []*tracepb.Span_Link{{TraceId: []byte(strings.Repeat("\xaa", 16)), SpanId: []byte(strings.Repeat("\xbb", 8))}},
	}
	return &assemblyv1.GetTraceResponse{ResourceSpans: []*tracepb.ResourceSpans{{
		ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}},
	}}}, nil
}

func (a *assembly) SearchTraces(_ context.Context, r *assemblyv1.SearchTracesRequest) (*assemblyv1.SearchTracesResponse, error) {
	a.searched = r
	if r.GetPageSize() > 200 {
		return nil, rpc.InvalidArgument("page_size", "500, want 1 to 200")
	}
	return &assemblyv1.SearchTracesResponse{}, nil
}

// partialHeader lists the replicas that the fake reports as unreachable.
var partialHeader = metadata.Pairs(rpc.PartialHeader, "10.0.0.2:7403", rpc.PartialHeader, "10.0.0.3:7403")

func (a *assembly) ListServices(ctx context.Context, _ *assemblyv1.ListServicesRequest) (*assemblyv1.ListServicesResponse, error) {
	return &assemblyv1.ListServicesResponse{}, grpc.SetHeader(ctx, partialHeader)
}

func (a *assembly) GetGraph(ctx context.Context, _ *assemblyv1.GetGraphRequest) (*assemblyv1.GetGraphResponse, error) {
	return &assemblyv1.GetGraphResponse{}, grpc.SetHeader(ctx, partialHeader)
}

func (a *assembly) GetFlameGraph(_ context.Context, r *assemblyv1.GetFlameGraphRequest) (*assemblyv1.GetFlameGraphResponse, error) {
	a.searched = r.GetTraces()
	if r.GetFormat() == assemblyv1.FlameFormat_FLAME_FORMAT_SVG {
		return &assemblyv1.GetFlameGraphResponse{File: []byte("<svg/>"), MediaType: "image/svg+xml"}, nil
	}
	return &assemblyv1.GetFlameGraphResponse{Traces: 1}, nil
}

// documents is a fake with one document.
type documents struct {
	samplingv1.UnimplementedDocumentServiceServer
}

func (documents) UpdateDocument(_ context.Context, in *samplingv1.UpdateDocumentRequest) (*samplingv1.UpdateDocumentResponse, error) {
	if in.GetEtag() != "e1" {
		return nil, status.Error(codes.Aborted, "etag mismatch")
	}
	return &samplingv1.UpdateDocumentResponse{Document: &samplingv1.Document{Name: in.GetName(), Content: in.GetContent()}}, nil
}

// WatchDocuments sends one document and blocks until the call is canceled.
func (documents) WatchDocuments(in *samplingv1.WatchDocumentsRequest, to grpc.ServerStreamingServer[samplingv1.WatchDocumentsResponse]) error {
	if err := to.Send(&samplingv1.WatchDocumentsResponse{Document: &samplingv1.Document{Name: in.GetPrefix() + "edge"}}); err != nil {
		return err
	}
	<-to.Context().Done()
	return status.FromContextError(to.Context().Err()).Err()
}

// start runs a gateway with fake backends until the test ends and returns its URL.
func start(t *testing.T, with ...func(*gateway.Deps)) (base string, backend *assembly) {
	t.Helper()
	base, backend, _ = startStoppable(t, with...)
	return base, backend
}

// startStoppable is like start but also returns a function that stops the gateway.
func startStoppable(t *testing.T, with ...func(*gateway.Deps)) (base string, backend *assembly, end func()) {
	t.Helper()

	i, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	local := rpc.NewLocal(i, time.Minute)
	backend = &assembly{}
	assemblyv1.RegisterAssemblyServiceServer(local, backend)
	samplingv1.RegisterDocumentServiceServer(local, documents{})
	anomalyv1.RegisterSeriesServiceServer(local, &series{})

	deps := gateway.Deps{
		Log: slog.New(slog.DiscardHandler), Interceptors: i, Feeds: newFeeds(),
		Conn:     func(string) grpc.ClientConnInterface { return local.Conn() },
		Admin:    http.NotFoundHandler(),
		Settings: []*gatewayv1.Setting{{Name: "data", Value: "/data"}},
		UI: fstest.MapFS{
			"index.html":      {Data: []byte("<!doctype html><title>Triflow</title>")},
			"assets/app-1.js": {Data: []byte("let a")},
		},
	}
	for _, change := range with {
		change(&deps)
	}

	g, err := gateway.New(gateway.Config{Listen: "127.0.0.1:0"}, deps)
	require.NoError(t, err)
	require.Error(t, g.Ready())

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx) }()

	end = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
		http.DefaultClient.CloseIdleConnections()
	})
	t.Cleanup(end)
	return "http://" + g.Addr().String(), backend, end
}

func get(t *testing.T, url string) (code int, header http.Header, body string) {
	t.Helper()

	resp, err := http.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, resp.Header, string(b)
}

func TestRESTTraceHasHexIDs(t *testing.T) {
	base, _ := start(t)
	code, header, body := get(t, base+"/api/v1/traces/"+traceID)
	require.Equal(t, http.StatusOK, code, body)
	require.Equal(t, "application/json", header.Get("Content-Type"))
	require.Equal(t, "nosniff", header.Get("X-Content-Type-Options"))
	var got struct {
		ResourceSpans []struct {
			ScopeSpans []struct {
				Spans []struct {
					TraceID, SpanID, ParentSpanID string
					Links                         []struct{ TraceID, SpanID string }
				}
			}
		}
	}
	require.NoError(t, json.Unmarshal([]byte(body), &got))
	span := got.ResourceSpans[0].ScopeSpans[0].Spans[0]
	require.Equal(t, traceID, span.TraceID)
	require.Equal(t, "00010203040506fe", span.SpanID)
	require.Empty(t, span.ParentSpanID)
	require.Equal(t, strings.Repeat("bb", 8), span.Links[0].SpanID)
}

func TestRESTFlameGraphFormats(t *testing.T) {
	base, backend := start(t)
	code, header, body := get(t, base+"/api/v1/flame-graph?traces.service=cart&format=FLAME_FORMAT_SVG")
	require.Equal(t, []any{200, "image/svg+xml", "<svg/>"}, []any{code, header.Get("Content-Type"), body})
	require.Equal(t, "cart", backend.searched.GetService())
	code, header, body = get(t, base+"/api/v1/traces/"+traceID+"/flame-graph")
	require.Equal(t, []any{200, "application/json"}, []any{code, header.Get("Content-Type")})
	require.Contains(t, body, `"traces":1`)
}

func TestRESTErrorsNameField(t *testing.T) {
	base, backend := start(t)
	for name, c := range map[string]struct {
		path, field, message string
		code                 int
	}{
		"by the service":      {"/api/v1/traces?page_size=500", "page_size", "500, want 1 to 200", 400},
		"not a number":        {"/api/v1/traces?page_size=many", "page_size", `"many"`, 400},
		"not a time":          {"/api/v1/traces?start_time=yesterday", "start_time", `"yesterday", want a time such as`, 400},
		"invalid enum":        {"/api/v1/traces?status=bad", "status", `"bad", want one of STATUS_FILTER_`, 400},
		"not a duration":      {"/api/v1/traces?min_duration=long", "min_duration", `want seconds such as 0.25s`, 400},
		"unknown parameter":   {"/api/v1/traces?colour=red", "colour", "unknown parameter", 400},
		"an unknown trace":    {"/api/v1/traces/00", "", `trace "00" not found`, 404},
		"an unknown path":     {"/api/v1/rockets", "", "no route for /api/v1/rockets", 404},
		"the path of plans":   {"/api/v1/plans/p1", "", "plans are at /api/v1/remediations/p1", 404},
		"unknown API version": {"/api/v2/traces", "", "no route", 404},
	} {
		t.Run(name, func(t *testing.T) {
			code, _, body := get(t, base+c.path)
			require.Equal(t, c.code, code, body)
			var got struct {
				Code    int
				Message string
				Details []struct {
					Type            string `json:"@type"`
					FieldViolations []struct{ Field, Description string }
				}
			}
			require.NoError(t, json.Unmarshal([]byte(body), &got), body)
			require.Contains(t, got.Message, c.message)
			if c.field != "" {
				require.Equal(t, "type.googleapis.com/google.rpc.BadRequest", got.Details[0].Type)
				require.Equal(t, c.field, got.Details[0].FieldViolations[0].Field)
			}
		})
	}

	code, _, body := get(t, base+"/api/v1/traces?service=cart&minDuration=0.5s&pageSize=20&status=error")
	require.Equal(t, 200, code, body)
	require.Equal(t, "STATUS_FILTER_ERROR", backend.searched.GetStatus().String())
	require.Equal(t, "cart", backend.searched.GetService())
	require.Equal(t, 500*time.Millisecond, backend.searched.GetMinDuration().AsDuration())
	require.Equal(t, int32(20), backend.searched.GetPageSize())

	resp, err := http.Post(base+"/api/v1/traces", "application/json", strings.NewReader("{}"))
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusMethodNotAllowed, resp.StatusCode)
}

func TestRESTUpdateDocumentChecksEtag(t *testing.T) {
	base, _ := start(t)
	for etag, want := range map[string]struct {
		code int
		text string
	}{"e1": {http.StatusOK, `"name":"agent.edge","content":"a: 1"`}, "e0": {http.StatusConflict, "etag mismatch"}} {
		r, err := http.NewRequest(http.MethodPut, base+"/api/v1/documents/agent.edge", strings.NewReader(`{"content": "a: 1", "etag": "`+etag+`"}`))
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		require.Equal(t, want.code, resp.StatusCode)
		require.Contains(t, strings.ReplaceAll(string(body), `, "`, `,"`), want.text)
	}
}

func TestConnectAndGRPCSharePort(t *testing.T) {
	base, _ := start(t)
	ctx := context.Background()
	for name, options := range map[string][]connect.ClientOption{
		"connect": nil, "connect with JSON": {connect.WithProtoJSON()}, "gRPC-Web": {connect.WithGRPCWeb()},
	} {
		t.Run(name, func(t *testing.T) {
			client := assemblyv1connect.NewAssemblyServiceClient(http.DefaultClient, base, options...)
			got, err := client.GetTrace(ctx, connect.NewRequest(&assemblyv1.GetTraceRequest{TraceId: traceID}))
			require.NoError(t, err)
			require.Equal(t, byte(0xff), got.Msg.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetTraceId()[15])

			_, err = client.SearchTraces(ctx, connect.NewRequest(&assemblyv1.SearchTracesRequest{PageSize: 500}))
			require.Equal(t, connect.CodeInvalidArgument, connect.CodeOf(err))
			var ce *connect.Error
			require.ErrorAs(t, err, &ce)
			require.Len(t, ce.Details(), 2)
			require.Equal(t, "google.rpc.BadRequest", ce.Details()[0].Type())
		})
	}

	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	_, err = assemblyv1.NewAssemblyServiceClient(conn).GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: "00"})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = samplingv1.NewSamplingServiceClient(conn).Decide(ctx, &samplingv1.DecideRequest{})
	require.Equal(t, codes.Unimplemented, status.Code(err), "internal methods must not be exposed")
}

func TestPartialHeaderIsForwarded(t *testing.T) {
	base, _ := start(t)
	unreachable := partialHeader.Get(rpc.PartialHeader)
	for _, path := range []string{"/api/v1/services", "/jaeger/api/dependencies"} {
		_, header, _ := get(t, base+path)
		require.Equal(t, unreachable, header.Values(rpc.PartialHeader), path)
	}

	for _, options := range [][]connect.ClientOption{nil, {connect.WithGRPCWeb()}} {
		client := assemblyv1connect.NewAssemblyServiceClient(http.DefaultClient, base, options...)
		got, err := client.ListServices(t.Context(), connect.NewRequest(&assemblyv1.ListServicesRequest{}))
		require.NoError(t, err)
		require.Equal(t, unreachable, got.Header().Values(rpc.PartialHeader))
	}
}

func TestJaegerGetTraceOverGRPC(t *testing.T) {
	base, _ := start(t)
	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	read := func(id string) (*tracepb.TracesData, error) {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/jaeger.api_v3.QueryService/GetTrace")
		require.NoError(t, err)
		require.NoError(t, stream.SendMsg(&gatewayv1.JaegerGetTraceRequest{TraceId: id}))
		require.NoError(t, stream.CloseSend())

		got := new(tracepb.TracesData)
		return got, stream.RecvMsg(got)
	}
	got, err := read(traceID[1:])
	require.NoError(t, err)
	require.Equal(t, byte(0xfe), got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[0].GetSpanId()[7])

	_, err = read("1")
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = read("x")
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestJaegerSearchWithoutPrefix(t *testing.T) {
	base, backend := start(t)
	code, _, body := get(t, base+"/api/traces?service=cart&limit=20")
	require.Equal(t, http.StatusOK, code, body)
	require.JSONEq(t, `{"data":[],"total":0,"limit":0,"offset":0,"errors":null}`, body)
	require.Equal(t, "cart", backend.searched.GetService())
	code, _, _ = get(t, base+"/api/services")
	require.Equal(t, http.StatusNotFound, code)
}

func TestGetConfig(t *testing.T) {
	base, _ := start(t)
	code, _, body := get(t, base+"/api/v1/config")
	require.Equal(t, 200, code)
	require.Contains(t, body, `"/data"`)
}

func TestUIRoutesServeIndex(t *testing.T) {
	base, _ := start(t)
	for _, path := range []string{"/", "/incidents/20261125T0", "/traces/" + traceID} {
		code, header, body := get(t, base+path)
		require.Equal(t, 200, code)
		require.Contains(t, body, "<title>Triflow")
		require.Equal(t, "no-cache", header.Get("Cache-Control"))
		require.Contains(t, header.Get("Content-Security-Policy"), "default-src 'none'")
	}

	code, header, body := get(t, base+"/assets/app-1.js")
	require.Equal(t, 200, code)
	require.Equal(t, "let a", body)
	require.Contains(t, header.Get("Cache-Control"), "immutable")
	code, _, _ = get(t, base+"/assets/app-0.js")
	require.Equal(t, 404, code, "a missing asset must not fall back to index.html")
	code, _, body = get(t, base+"/openapi.json")
	require.Equal(t, 200, code)
	require.True(t, json.Valid([]byte(body)))
}

func TestUIRoutesExplainMissingUI(t *testing.T) {
	base, _ := start(t, func(d *gateway.Deps) { d.UI = nil })

	for _, path := range []string{"/", "/incidents/20261125T0", "/alerts?fingerprint=1"} {
		code, _, body := get(t, base+path)
		require.Equal(t, http.StatusOK, code, path)
		require.Contains(t, body, "This binary does not include the web UI.", path)
	}

	code, _, _ := get(t, base+"/api/v1/unknown")
	require.Equal(t, http.StatusNotFound, code)
}

func TestRejectsCrossSiteRequests(t *testing.T) {
	base, _ := start(t)
	r, err := http.NewRequest(http.MethodPost, base+"/api/v1/remediations/x:approve", strings.NewReader("{}"))
	require.NoError(t, err)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusForbidden, resp.StatusCode)
}

func TestNewReportsListenErrors(t *testing.T) {
	base, _ := start(t)
	_, err := gateway.New(gateway.Config{Listen: strings.TrimPrefix(base, "http://")}, gateway.Deps{})
	require.ErrorContains(t, err, "gateway.listen: ")
	_, err = gateway.New(gateway.Config{Listen: "8080"}, gateway.Deps{})
	require.EqualError(t, err, `gateway.listen must be host:port, got "8080"`)
}

func TestRESTAcceptsRelativeTimes(t *testing.T) {
	base, backend := start(t)
	before := time.Now()

	code, _, body := get(t, base+"/api/v1/traces?start_time=now-2h&end_time=now")
	require.Equal(t, http.StatusOK, code, body)

	end := backend.searched.GetEndTime().AsTime()
	require.WithinRange(t, end, before, time.Now())
	require.Equal(t, end.Add(-2*time.Hour), backend.searched.GetStartTime().AsTime())
}
