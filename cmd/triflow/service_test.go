package main

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
)

func TestShutdownDuringStartup(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	for range 100 { // shutdown races with Serve
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)

		d := &rpcServer{server: grpc.NewServer(), health: health.NewServer(), ready: func() error { return nil }}
		require.NoError(t, d.serve(ctx, listener))
	}
}
