package sampling

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	jaegerv2 "github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

const (
	sdkTimeout  = 10 * time.Second
	sdkMaxBytes = 64 << 10
)

// Server implements Jaeger's remote sampling protocol over gRPC and HTTP. Requests are not
// authenticated, because SDKs cannot attach a token to them.
type sdkServer struct {
	strategies *strategies
	log        *slog.Logger
	grpcAt     net.Listener
	httpAt     net.Listener

	mu    sync.Mutex        // guards requests
	asked map[string]uint64 // successful requests by service
}

// Limits on the services for which requests are counted.
const maxAsked, longestAsked = 1000, 256

// strategyFor returns the strategy of a service and counts the request.
func (v *sdkServer) answer(service string) (strategy.Response, error) {
	a, err := v.strategies.answer(service)
	if err != nil {
		return a, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, known := v.asked[service]; known || len(v.asked) < maxAsked && len(service) <= longestAsked {
		v.asked[strings.Clone(service)]++
	}
	return a, nil
}

// Samplers returns the request count of each service.
func (v *sdkServer) samplers() (all []*samplingv1.RemoteSampler) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for service, n := range v.asked {
		all = append(all, &samplingv1.RemoteSampler{Service: strings.ToValidUTF8(service, ""), Answers: n})
	}
	return all
}

// NewServer opens the listeners. An empty address disables that protocol.
func newSDKServer(cfg Config, s *strategies, deps Deps) (*sdkServer, error) {
	v := &sdkServer{strategies: s, log: deps.Log, asked: map[string]uint64{}}
	var err error
	if cfg.RemoteGRPC != "" {
		if v.grpcAt, err = deps.Access.Listen(cfg.RemoteGRPC); err != nil {
			return nil, fmt.Errorf("sampling.remote-grpc: %w", err)
		}
	}
	if cfg.RemoteHTTP != "" {
		if v.httpAt, err = deps.Access.Listen(cfg.RemoteHTTP); err != nil {
			v.close()
			return nil, fmt.Errorf("sampling.remote-http: %w", err)
		}
	}
	return v, nil
}

// Close releases the listeners, even if Run was never called.
func (v *sdkServer) close() {
	for _, l := range []net.Listener{v.grpcAt, v.httpAt} {
		if l != nil {
			_ = l.Close() // Run may already have closed it
		}
	}
}

// Run serves until ctx ends. A listener failure is only logged: SDKs keep their last strategy, and
// the voter must remain available.
func (v *sdkServer) run(ctx context.Context) {
	g := grpc.NewServer(grpc.MaxRecvMsgSize(sdkMaxBytes), grpc.ConnectionTimeout(sdkTimeout))
	jaegerv2.RegisterSamplingManagerServer(g, v)
	h := &http.Server{
		Handler: v, ReadTimeout: sdkTimeout, WriteTimeout: sdkTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: sdkMaxBytes,
	}
	var group sync.WaitGroup
	serve := func(at net.Listener, serve func(net.Listener) error) {
		if at == nil {
			return
		}
		group.Go(func() {
			if err := serve(at); ctx.Err() == nil {
				v.log.Error("remote sampling server failed", "server.address", at.Addr(), "error", err)
			}
		})
	}
	serve(v.grpcAt, g.Serve)
	serve(v.httpAt, h.Serve)
	<-ctx.Done()
	g.Stop() // no need to drain: SDKs poll again
	_ = h.Close()
	group.Wait()
}

// ServeHTTP accepts GET on any path, as Jaeger does.
func (v *sdkServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		http.Error(w, fmt.Sprintf("method must be GET, got %s", r.Method), http.StatusMethodNotAllowed)
		return
	}
	services := r.URL.Query()["service"]
	if len(services) != 1 {
		http.Error(w, fmt.Sprintf("exactly one service parameter is required, got %d", len(services)), http.StatusBadRequest)
		return
	}
	answer, err := v.answer(services[0])
	if errors.Is(err, errNoPolicies) {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the SDK retries at its next poll
}

// GetSamplingStrategy implements Jaeger's SamplingManager gRPC service.
func (v *sdkServer) GetSamplingStrategy(_ context.Context, in *jaegerv2.SamplingStrategyParameters) (*jaegerv2.SamplingStrategyResponse, error) {
	answer, err := v.answer(in.GetServiceName())
	if errors.Is(err, errNoPolicies) {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return toJaeger(answer), nil
}

func toJaeger(a strategy.Response) *jaegerv2.SamplingStrategyResponse {
	out := &jaegerv2.SamplingStrategyResponse{StrategyType: jaegerv2.SamplingStrategyType(jaegerv2.SamplingStrategyType_value[a.Type])}
	if p := a.Probability; p != nil {
		out.ProbabilisticSampling = &jaegerv2.ProbabilisticSamplingStrategy{SamplingRate: p.Rate}
	}
	if l := a.RateLimiting; l != nil {
		out.RateLimitingSampling = &jaegerv2.RateLimitingSamplingStrategy{MaxTracesPerSecond: l.MaxTracesPerSecond}
	}
	if o := a.Operations; o != nil {
		out.OperationSampling = &jaegerv2.PerOperationSamplingStrategies{
			DefaultSamplingProbability: o.Default, DefaultLowerBoundTracesPerSecond: o.LowerBound, DefaultUpperBoundTracesPerSecond: o.UpperBound,
		}
		for _, each := range o.List {
			out.OperationSampling.PerOperationStrategies = append(out.OperationSampling.PerOperationStrategies, &jaegerv2.OperationSamplingStrategy{
				Operation: each.Name, ProbabilisticSampling: &jaegerv2.ProbabilisticSamplingStrategy{SamplingRate: each.Probability.Rate},
			})
		}
	}
	return out
}
