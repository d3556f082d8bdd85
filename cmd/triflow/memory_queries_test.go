package main

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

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

func TestMetricQueriesTakeTurnsWhenMemoryIsScarce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		intercept := limitQueries(membudget.New(1000))
		query := &grpc.UnaryServerInfo{FullMethod: anomalyv1.SeriesService_QueryPrometheus_FullMethodName}
		other := &grpc.UnaryServerInfo{FullMethod: diagnosisv1.DiagnosisService_Diagnose_FullMethodName}
		succeed := func(context.Context, any) (any, error) { return "result", nil }

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		_, err := intercept(ctx, nil, query, func(ctx context.Context, _ any) (any, error) {
			_, err := intercept(ctx, nil, other, succeed)
			require.NoError(t, err)

			return intercept(ctx, nil, query, succeed)
		})
		require.Equal(t, codes.DeadlineExceeded, status.Code(err))

		_, err = intercept(t.Context(), nil, query, succeed)
		require.NoError(t, err)
	})
}
