package gateway

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/feed"
	"github.com/triflow/triflow/pkg/tenant"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

func TestStreamLimit(t *testing.T) {
	i, err := rpc.NewInterceptors(slog.New(slog.DiscardHandler), noop.Meter{}, time.Minute)
	require.NoError(t, err)

	all := newStreamLimiter()
	defer all.close()

	feeds := Feeds{Incidents: feed.New(), Remediations: feed.New(), Anomalies: feed.New()}
	client := gatewayv1.NewLiveServiceClient(all.wrap(newLocalConns(nil, feeds, i)[gatewayv1.LiveService_ServiceDesc.ServiceName]))
	first, cancel := context.WithCancel(t.Context())

	for n := range maxStreams {
		ctx := t.Context()
		if n == 0 {
			ctx = first
		}

		_, err := client.Watch(ctx, &gatewayv1.WatchRequest{})
		require.NoError(t, err)
	}

	_, err = client.Watch(t.Context(), &gatewayv1.WatchRequest{})
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	_, err = client.Watch(tenant.NewContext(t.Context(), "acme"), &gatewayv1.WatchRequest{})
	require.NoError(t, err, "each tenant has its own limit")
	cancel()
	require.Eventually(t, func() bool {
		_, err := client.Watch(t.Context(), &gatewayv1.WatchRequest{})
		return err == nil
	}, 20*time.Second, time.Millisecond)
}
