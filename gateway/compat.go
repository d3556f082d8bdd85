package gateway

import (
	"context"
	"io"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"

	"github.com/triflow/triflow/gateway/internal/jaegerapi"
	"github.com/triflow/triflow/gateway/internal/route"
	"github.com/triflow/triflow/gateway/internal/tempoapi"
	"github.com/triflow/triflow/pkg/membudget"
)

// compatTimeout limits requests to the Jaeger, Tempo and Prometheus APIs.
const compatTimeout = time.Minute

// jaegerPath is the URL prefix of the Jaeger API.
const jaegerPath = "/jaeger"

// bodyLimit returns the maximum request size in bytes. Jaeger UI uploads and backups have higher limits.
func bodyLimit(path string) int64 {
	switch path {
	case jaegerPath + "/api/transform":
		return jaegerapi.MaxUpload
	case "/api/v1/restore", remediationv1.BackupService_RestoreBackup_FullMethodName:
		return maxRestoreBytes
	}
	return maxBodyBytes
}

// mountCompat serves the Jaeger, Tempo and Prometheus query APIs.
func mountCompat(mux *route.Mux, conn func(string) grpc.ClientConnInterface, memory *membudget.Budget) {
	assembly := assemblyv1.NewAssemblyServiceClient(conn(assemblyv1.AssemblyService_ServiceDesc.ServiceName))
	series := anomalyv1.NewSeriesServiceClient(conn(anomalyv1.SeriesService_ServiceDesc.ServiceName))
	jaeger := &jaegerapi.API{Assembly: assembly, Series: series, Now: time.Now}
	mountQueryService(mux, jaeger)
	mountPrometheus(mux, series, memory)
	jaegerHandler := mountPrefixed(mux, jaegerPath, jaeger.Mount)
	mountPrefixed(mux, "/tempo", (&tempoapi.API{Assembly: assembly, Memory: memory}).Mount)
	// Grafana 12.1 omits the data source's path prefix when searching.
	mux.HandleFunc("GET /api/traces", func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.URL.Path = jaegerPath + r.URL.Path
		jaegerHandler.ServeHTTP(w, r)
	})
}

// mountPrefixed registers the routes of an API under prefix and returns their handler, which
// applies compatTimeout.
func mountPrefixed(mux *route.Mux, prefix string, mount func(*route.Mux, string)) http.Handler {
	local := new(route.Mux)
	mount(local, prefix)

	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), compatTimeout)
		defer cancel()
		local.ServeHTTP(w, r.WithContext(ctx))
	})
	for _, pattern := range local.Patterns {
		mux.Handle(pattern, handler)
	}
	return handler
}

// alertsRoute receives the webhooks of Alertmanager and Grafana. It is the only route for the send role.
const alertsRoute = "POST /api/v1/alerts"

// receiveAlerts is not a REST binding, because those reject the fields that senders may add.
func receiveAlerts(conn grpc.ClientConnInterface) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		in := new(diagnosisv1.ReceiveAlertsRequest)
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, in)
		}
		if err != nil {
			writeAuthError(w, r, status.Errorf(codes.InvalidArgument, "read the webhook of Alertmanager or Grafana: %v", err))
			return
		}

		_, err = diagnosisv1.NewAlertServiceClient(conn).ReceiveAlerts(r.Context(), in)

		// Alertmanager retries a 503 at once, but after a 429 it waits for its group_interval.
		if s := status.Convert(err); s.Code() == codes.ResourceExhausted {
			err = status.Error(codes.Unavailable, s.Message())
		}
		if err != nil {
			writeAuthError(w, r, err)
		}
	}
}
