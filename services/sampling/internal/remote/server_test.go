package remote

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	jaegerv2 "github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/contrib/samplers/jaegerremote"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

func TestUnavailableBeforePoliciesLoad(t *testing.T) {
	grpcAddr, httpAddr := serveSDKs(t, &fakeStore{uninitialized: true})
	resp, err := http.Get("http://" + httpAddr + "/sampling?service=a")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	http.DefaultClient.CloseIdleConnections()

	conn, err := grpc.NewClient(grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	_, err = jaegerv2.NewSamplingManagerClient(conn).GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: "a"})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func serveSDKs(t *testing.T, b *fakeStore) (grpcAddr, httpAddr string) {
	t.Helper()

	v, err := NewServer(Config{GRPC: "127.0.0.1:0", HTTP: "127.0.0.1:0"}, b.strategies, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { v.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		group.Wait()
	})
	return v.grpcListener.Addr().String(), v.httpListener.Addr().String()
}

func TestOpenTelemetrySamplerFollowsStrategy(t *testing.T) {
	b := &fakeStore{}
	b.write(SettingsDocument, fmt.Sprintf(`{
		"default_strategy": {"type": "probabilistic", "param": 0},
		"service_strategies": [
			{"service": "half", "type": "probabilistic", "param": 0.5},
			{"service": "limited", "type": "ratelimiting", "param": 5}
		],
		"adaptive": {"traces_per_second": 10},
		"boosts": [{"service": "cart", "operation": "pay", "probability": 1, "until": %q}]}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	b.write(ProbabilitiesDocument, `{"thresholds": [{"policy": "cart", "key": "list", "threshold": "c"}]}`)
	_, at := serveSDKs(t, b)
	// sampled returns how many of 4000 root spans the SDK samples.
	sampled := func(service, operation string) (n int) {
		s := jaegerremote.New(service, jaegerremote.WithSamplingServerURL("http://"+at+"/sampling"),
			jaegerremote.WithInitialSampler(sdktrace.NeverSample()), jaegerremote.WithSamplingRefreshInterval(time.Hour))
		defer s.Close()
		s.UpdateSampler()

		for i := range 4000 {
			var id trace.TraceID
			for at := range id {
				id[at] = byte((i + 1) * (2*at + 0x9e3779b1) >> 7)
			}
			if s.ShouldSample(sdktrace.SamplingParameters{ParentContext: t.Context(), TraceID: id, Name: operation}).Decision == sdktrace.RecordAndSample {
				n++
			}
		}
		return n
	}
	require.InDelta(t, 2000, sampled("half", "x"), 200)
	require.InDelta(t, 1000, sampled("cart", "list"), 200)
	require.Equal(t, 4000, sampled("cart", "pay"))
	require.Zero(t, sampled("cart", "other"))
	// The rate limiter starts with 5 tokens and refills in real time.
	start := time.Now()
	limited := sampled("limited", "x")
	require.GreaterOrEqual(t, limited, 4)
	require.LessOrEqual(t, limited, 6+int(5*time.Since(start).Seconds()))
}

func TestStrategyOverGRPC(t *testing.T) {
	b := &fakeStore{}
	at, _ := serveSDKs(t, b)
	conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	client := jaegerv2.NewSamplingManagerClient(conn)
	request := func(service string) *jaegerv2.SamplingStrategyResponse {
		out, err := client.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: service})
		require.NoError(t, err)
		return out
	}
	require.Equal(t, 1.0, request("a").GetProbabilisticSampling().GetSamplingRate(), "the default samples everything")
	b.write(SettingsDocument, `{"service_strategies": [{"service": "limited", "type": "ratelimiting", "param": 5}], "adaptive": {"traces_per_second": 10, "min_traces_per_second": 0.5}}`)
	b.write(ProbabilitiesDocument, `{"thresholds": [{"policy": "cart", "key": "list", "threshold": "c"}]}`)

	limited := request("limited")
	require.Equal(t, jaegerv2.SamplingStrategyType_RATE_LIMITING, limited.GetStrategyType())
	require.Equal(t, int32(5), limited.GetRateLimitingSampling().GetMaxTracesPerSecond())
	require.Nil(t, limited.GetOperationSampling())
	cart := request("cart").GetOperationSampling()
	require.Equal(t, 0.001, cart.GetDefaultSamplingProbability())
	require.Equal(t, 0.5, cart.GetDefaultLowerBoundTracesPerSecond())
	require.Len(t, cart.GetPerOperationStrategies(), 1)
	require.Equal(t, "list", cart.GetPerOperationStrategies()[0].GetOperation())
	require.Equal(t, 0.25, cart.GetPerOperationStrategies()[0].GetProbabilisticSampling().GetSamplingRate())
	b.write(SettingsDocument, `{"default_strategy": 7}`)

	_, err = client.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: "a"})
	require.Equal(t, codes.Internal, status.Code(err), "invalid settings must not be served")
	require.ErrorContains(t, err, "document remote-sampling, version 2: ")
}

func TestHTTPRequestValidation(t *testing.T) {
	b := &fakeStore{}
	_, at := serveSDKs(t, b)
	request := func(method, path string) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+at+path, nil)
		require.NoError(t, err)
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer response.Body.Close()

		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response.StatusCode, string(body)
	}

	for _, c := range []struct {
		method, path string
		code         int
		body         string
	}{
		{"GET", "/sampling?service=a", 200, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":1}}` + "\n"},
		{"GET", "/?service=a", 200, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":1}}` + "\n"},
		{"GET", "/sampling", 400, "exactly one service parameter is required, got 0\n"},
		{"GET", "/sampling?service=a&service=b", 400, "exactly one service parameter is required, got 2\n"},
		{"POST", "/sampling?service=a", 405, "method must be GET, got POST\n"},
	} {
		code, body := request(c.method, c.path)
		require.Equal(t, c.code, code, c.path)
		require.Equal(t, c.body, body)
	}
	b.write(SettingsDocument, `[]`)

	code, _ := request("GET", "/?service=a")
	require.Equal(t, 500, code)
	http.DefaultClient.CloseIdleConnections()
}

func TestNewServerReportsPortInUse(t *testing.T) {
	first, err := NewServer(Config{GRPC: "127.0.0.1:0", HTTP: "127.0.0.1:0"}, nil, nil)
	require.NoError(t, err)
	defer first.Close()

	_, err = NewServer(Config{GRPC: first.grpcListener.Addr().String()}, nil, nil)
	require.ErrorContains(t, err, "sampling.remote-grpc: ")
	_, err = NewServer(Config{HTTP: first.httpListener.Addr().String()}, nil, nil)
	require.ErrorContains(t, err, "sampling.remote-http: ")
}

func TestRequestsAreCountedByService(t *testing.T) {
	b := &fakeStore{}
	b.write(SettingsDocument, `{"default_strategy": {"type": "probabilistic", "param": 1}}`)
	v := &Server{strategies: b.strategies, requests: map[string]map[string]uint64{}}
	for _, service := range []string{"cart", "stock", "cart"} {
		_, err := v.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: service})
		require.NoError(t, err)
	}

	got := map[string]uint64{}
	for _, s := range v.Samplers(tenant.Default) {
		got[s.GetService()] += s.GetResponses()
	}
	require.Equal(t, map[string]uint64{"cart": 2, "stock": 1}, got)
}

// fakeStore holds documents in memory.
type fakeStore struct {
	uninitialized bool       // the initial policies are not applied yet
	mu            sync.Mutex // guards the fields below
	documents     map[string]*samplingv1.Document
}

func (s *fakeStore) Document(name string) *samplingv1.Document {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name == document.Policies && s.documents[name] == nil && !s.uninitialized {
		return &samplingv1.Document{Name: name}
	}
	return s.documents[name]
}

func (s *fakeStore) strategies(string) *Strategies { return NewStrategies(s, time.Now) }

func (s *fakeStore) write(name, content string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.documents == nil {
		s.documents = map[string]*samplingv1.Document{}
	}

	next := s.documents[name].GetVersion() + 1
	s.documents[name] = &samplingv1.Document{Name: name, Content: content, Version: next, Etag: strconv.FormatUint(next, 10)}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
