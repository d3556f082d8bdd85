package main

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/membudget"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestCriticalPressureInterruptsOnlyQueries(t *testing.T) {
	p, err := newProcess("diagnosis", commonFlags{LogLevel: "info", LogFormat: "text"}, io.Discard)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.close()) })

	memory := p.memory
	intercept := p.interceptors.Unary
	calls := 0

	// The handler fills the heap, and returns what it has read so far.
	handler := func(context.Context, any) (any, error) {
		calls++

		memory.ObserveHeap(900, 1000)
		return "partial", nil
	}

	query := &grpc.UnaryServerInfo{FullMethod: diagnosisv1.DiagnosisService_Diagnose_FullMethodName}

	for range 2 {
		resp, err := intercept(t.Context(), nil, query, handler)
		require.Nil(t, resp)
		require.Equal(t, codes.Unavailable, status.Code(err))
		require.ErrorContains(t, err, "memory limit")
		require.Equal(t, 1, calls, "the second query does not start")
	}

	other := &grpc.UnaryServerInfo{FullMethod: diagnosisv1.DiagnosisService_ListIncidents_FullMethodName}
	_, err = intercept(t.Context(), nil, other, handler)
	require.NoError(t, err)
}

func TestOnlyMetricQueriesAreLimitedByTheirShare(t *testing.T) {
	intercept := limitQueries(membudget.New(400 << 20))
	query := &grpc.UnaryServerInfo{FullMethod: anomalyv1.SeriesService_QueryPrometheus_FullMethodName}
	diagnosisRead := &grpc.UnaryServerInfo{FullMethod: anomalyv1.SeriesService_ReadIncrements_FullMethodName}

	hold := func(ctx context.Context, bytes any) (any, error) {
		return "result", membudget.Hold(ctx, int64(bytes.(int)))
	}

	resp, err := intercept(t.Context(), 76<<20, query, hold)
	require.Nil(t, resp)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "exceeding the limit of 75.0 MiB")
	require.ErrorContains(t, err, "--memory-limit")

	// The other calls run while the largest possible query does.
	_, err = intercept(t.Context(), 75<<20, query, func(ctx context.Context, bytes any) (any, error) {
		_, err := hold(ctx, bytes)
		require.NoError(t, err)

		_, err = intercept(t.Context(), 76<<20, diagnosisRead, hold)
		require.NoError(t, err)

		return intercept(t.Context(), 1<<20, query, hold)
	})
	require.NoError(t, err)
}
