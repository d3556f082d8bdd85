package main

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/gateway/fanout"
	"github.com/triflow/triflow/pkg/rpc"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// ingestionSettings is an ingestion instance that serves only its settings.
type ingestionSettings struct {
	ingestionv1.UnimplementedIngestionServiceServer
	acceptsAnonymousSenders bool
}

func (s ingestionSettings) ListRuntimeConfigs(context.Context, *ingestionv1.ListRuntimeConfigsRequest) (*ingestionv1.ListRuntimeConfigsResponse, error) {
	return &ingestionv1.ListRuntimeConfigsResponse{AcceptsAnonymousSenders: s.acceptsAnonymousSenders}, nil
}

func TestOneInstanceWithAnonymousSendersBlocksPlans(t *testing.T) {
	log := slog.New(slog.DiscardHandler)

	interceptors, err := rpc.NewInterceptors(log, noop.Meter{}, rpcTimeout)
	require.NoError(t, err)

	dial := func(address string) (grpc.ClientConnInterface, func() error, error) {
		instance := rpc.NewLocal(interceptors, rpcTimeout)
		if address == "open" || address == "closed-1" || address == "closed-2" {
			ingestionv1.RegisterIngestionServiceServer(instance, ingestionSettings{acceptsAnonymousSenders: address == "open"})
		}

		return instance.Conn(), func() error { return nil }, nil
	}

	check := func(addresses ...string) error {
		conn := fanout.New(nil, func() []string { return addresses }, dial)
		p := &process{log: log, conn: func(string) grpc.ClientConnInterface { return conn }}

		return p.checkSenders(t.Context())
	}

	require.NoError(t, check("closed-1", "closed-2"))
	require.NoError(t, check("closed-1", "down-1"))
	require.ErrorContains(t, check("closed-1", "open"), "set --auth-file on every ingestion instance")
	require.ErrorContains(t, check("down-1", "down-2"), "ingestion is unreachable")
}
