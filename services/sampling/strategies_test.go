package sampling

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
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
)

// fakeStore holds documents in memory.
type book struct {
	unborn bool       // the initial policies are not applied yet
	mu     sync.Mutex // guards the fields below
	follow bool
	set    *samplingv1.PolicySet
	at     map[string]*samplingv1.Document
}

func (b *book) leads() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.follow
}

func (b *book) policies() *samplingv1.PolicySet {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.set
}

func (b *book) document(name string) *samplingv1.Document {
	b.mu.Lock()
	defer b.mu.Unlock()
	if name == document.Policies && b.at[name] == nil && !b.unborn {
		return &samplingv1.Document{Name: name}
	}
	return b.at[name]
}

func (b *book) put(name, etag, content string) (*samplingv1.Document, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.follow {
		return nil, errNotLeader
	}
	if b.at[name].GetEtag() != etag {
		return nil, document.ErrStale
	}
	next := b.at[name].GetVersion() + 1
	if b.at == nil {
		b.at = map[string]*samplingv1.Document{}
	}
	b.at[name] = &samplingv1.Document{Name: name, Content: content, Version: next, Etag: strconv.FormatUint(next, 10)}
	return b.at[name], nil
}

// write replaces a document.
func (b *book) write(t testing.TB, name, content string) {
	t.Helper()
	_, err := b.put(name, b.document(name).GetEtag(), content)
	require.NoError(t, err)
}

func TestUnavailableBeforePoliciesLoad(t *testing.T) {
	grpcAt, httpAt := serveSDKs(t, &book{unborn: true})
	resp, err := http.Get("http://" + httpAt + "/sampling?service=a")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	http.DefaultClient.CloseIdleConnections()
	conn, err := grpc.NewClient(grpcAt, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	_, err = jaegerv2.NewSamplingManagerClient(conn).GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: "a"})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func serveSDKs(t *testing.T, b *book) (grpcAt, httpAt string) {
	t.Helper()
	v, err := newSDKServer(Config{RemoteGRPC: "127.0.0.1:0", RemoteHTTP: "127.0.0.1:0"}, &strategies{documents: b, now: time.Now}, Deps{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { v.run(ctx) })
	t.Cleanup(func() {
		cancel()
		group.Wait()
	})
	return v.grpcAt.Addr().String(), v.httpAt.Addr().String()
}

func TestOpenTelemetrySamplerFollowsStrategy(t *testing.T) {
	b := &book{}
	b.write(t, settingsName, fmt.Sprintf(`{
		"default_strategy": {"type": "probabilistic", "param": 0},
		"service_strategies": [
			{"service": "half", "type": "probabilistic", "param": 0.5},
			{"service": "limited", "type": "ratelimiting", "param": 5}
		],
		"adaptive": {"traces_per_second": 10},
		"boosts": [{"service": "cart", "operation": "pay", "probability": 1, "until": %q}]}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	b.write(t, sharesName, `{"thresholds": [{"policy": "cart", "key": "list", "threshold": "c"}]}`)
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
	require.InDelta(t, 5, sampled("limited", "x"), 1)
}

func TestStrategyOverGRPC(t *testing.T) {
	b := &book{}
	at, _ := serveSDKs(t, b)
	conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	client := jaegerv2.NewSamplingManagerClient(conn)
	ask := func(service string) *jaegerv2.SamplingStrategyResponse {
		out, err := client.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: service})
		require.NoError(t, err)
		return out
	}
	require.Equal(t, 1.0, ask("a").GetProbabilisticSampling().GetSamplingRate(), "the default samples everything")
	b.write(t, settingsName, `{"service_strategies": [{"service": "limited", "type": "ratelimiting", "param": 5}], "adaptive": {"traces_per_second": 10, "min_traces_per_second": 0.5}}`)
	b.write(t, sharesName, `{"thresholds": [{"policy": "cart", "key": "list", "threshold": "c"}]}`)
	limited := ask("limited")
	require.Equal(t, jaegerv2.SamplingStrategyType_RATE_LIMITING, limited.GetStrategyType())
	require.Equal(t, int32(5), limited.GetRateLimitingSampling().GetMaxTracesPerSecond())
	require.Nil(t, limited.GetOperationSampling())
	cart := ask("cart").GetOperationSampling()
	require.Equal(t, 0.001, cart.GetDefaultSamplingProbability())
	require.Equal(t, 0.5, cart.GetDefaultLowerBoundTracesPerSecond())
	require.Len(t, cart.GetPerOperationStrategies(), 1)
	require.Equal(t, "list", cart.GetPerOperationStrategies()[0].GetOperation())
	require.Equal(t, 0.25, cart.GetPerOperationStrategies()[0].GetProbabilisticSampling().GetSamplingRate())
	b.write(t, settingsName, `{"default_strategy": 7}`)
	_, err = client.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: "a"})
	require.Equal(t, codes.Internal, status.Code(err), "invalid settings must not be served")
	require.ErrorContains(t, err, "document remote-sampling, version 2: ")
}

func TestHTTPRequestValidation(t *testing.T) {
	b := &book{}
	_, at := serveSDKs(t, b)
	ask := func(method, path string) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+at+path, nil)
		require.NoError(t, err)
		answer, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		return answer.StatusCode, string(body)
	}
	for _, c := range []struct {
		method, path string
		code         int
		body         string
	}{
		{"GET", "/sampling?service=a", 200, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":1}}` + "\n"},
		{"GET", "/?service=a", 200, `{"strategyType":"PROBABILISTIC","probabilisticSampling":{"samplingRate":1}}` + "\n"},
		{"GET", "/sampling", 400, "exactly one service parameter is required, got 0\n"},
		{"GET", "exactly one service parameter is required, got 2\n", 400, "service: 2 values, want 1\n"},
		{"POST", "/sampling?service=a", 405, "method must be GET, got POST\n"},
	} {
		code, body := ask(c.method, c.path)
		require.Equal(t, c.code, code, c.path)
		require.Equal(t, c.body, body)
	}
	b.write(t, settingsName, `[]`)
	code, _ := ask("GET", "/?service=a")
	require.Equal(t, 500, code)
	http.DefaultClient.CloseIdleConnections()
}

func TestNewServerReportsPortInUse(t *testing.T) {
	first, err := newSDKServer(Config{RemoteGRPC: "127.0.0.1:0", RemoteHTTP: "127.0.0.1:0"}, nil, Deps{})
	require.NoError(t, err)
	defer first.close()
	_, err = newSDKServer(Config{RemoteGRPC: first.grpcAt.Addr().String()}, nil, Deps{})
	require.ErrorContains(t, err, "sampling.remote-grpc: ")
	_, err = newSDKServer(Config{RemoteHTTP: first.httpAt.Addr().String()}, nil, Deps{})
	require.ErrorContains(t, err, "sampling.remote-http: ")
}

func TestRequestsAreCountedByService(t *testing.T) {
	b := &book{}
	b.write(t, settingsName, `{"default_strategy": {"type": "probabilistic", "param": 1}}`)
	v := &sdkServer{strategies: &strategies{documents: b, now: time.Now}, asked: map[string]uint64{}}
	for _, service := range []string{"cart", "stock", "cart"} {
		_, err := v.GetSamplingStrategy(t.Context(), &jaegerv2.SamplingStrategyParameters{ServiceName: service})
		require.NoError(t, err)
	}
	require.EqualExportedValues(t, []*samplingv1.RemoteSampler{{Service: "cart", Answers: 4}, {Service: "stock", Answers: 2}},
		summed(append(v.samplers(), v.samplers()...)), "two voters")
}
