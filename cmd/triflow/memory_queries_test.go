package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/membudget"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestCriticalPressureInterruptsOnlyQueries(t *testing.T) {
	memory := membudget.New(1000)
	intercept := interruptQueries(memory)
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
	_, err := intercept(t.Context(), nil, other, handler)
	require.NoError(t, err)
}
