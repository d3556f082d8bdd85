package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/gateway"
)

func checkHealth(t *testing.T, base, service string) (*healthv1.HealthCheckResponse, error) {
	conn, err := grpc.NewClient(strings.TrimPrefix(base, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	return healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{Service: service})
}

func TestGRPCHealthFollowsReadiness(t *testing.T) {
	for code, want := range map[int]string{http.StatusOK: "SERVING", http.StatusServiceUnavailable: "NOT_SERVING"} {
		admin := http.NewServeMux()
		admin.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) })

		base, _ := start(t, func(d *gateway.Deps) { d.Admin = admin })

		resp, err := checkHealth(t, base, "")
		require.NoError(t, err)
		require.Equal(t, want, resp.GetStatus().String())

		_, err = checkHealth(t, base, "other")
		require.Equal(t, codes.NotFound, status.Code(err))
	}
}

func TestGRPCHealthNeedsNoToken(t *testing.T) {
	_, err := checkHealth(t, startWithAuth(t), "")
	require.NoError(t, err)
}
