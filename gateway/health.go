package gateway

import (
	"context"
	"net/http"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/pkg/rpc"
)

const healthRoute = "POST " + healthv1.Health_Check_FullMethodName

// mountHealth serves grpc.health.v1.Health/Check for the whole server, with the result of /readyz.
func mountHealth(mux *route.Mux, admin http.Handler) {
	handleUnary(mux, healthv1.Health_Check_FullMethodName, func(ctx context.Context, req *healthv1.HealthCheckRequest) (*healthv1.HealthCheckResponse, error) {
		if req.GetService() != "" {
			return nil, rpc.NotFound("service", req.GetService())
		}

		probe, err := http.NewRequestWithContext(ctx, http.MethodGet, "/readyz", http.NoBody)
		if err != nil {
			return nil, err
		}

		result := statusRecorder{code: http.StatusOK}
		admin.ServeHTTP(&result, probe)

		if result.code != http.StatusOK {
			return &healthv1.HealthCheckResponse{Status: healthv1.HealthCheckResponse_NOT_SERVING}, nil
		}
		return &healthv1.HealthCheckResponse{Status: healthv1.HealthCheckResponse_SERVING}, nil
	})
}

// statusRecorder is an http.ResponseWriter that keeps only the status code.
type statusRecorder struct{ code int }

func (*statusRecorder) Header() http.Header         { return http.Header{} }
func (*statusRecorder) Write(b []byte) (int, error) { return len(b), nil }
func (r *statusRecorder) WriteHeader(code int)      { r.code = code }
