package gateway

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/membudget"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestUnreadResponseIsGivenUpUnderCriticalPressure(t *testing.T) {
	const responseBytes = 64 << 20 // more than the buffers of a connection

	memory := membudget.New(1000)
	handler := promHandler(func(*http.Request) (*anomalyv1.QueryPrometheusResponse, error) {
		return &anomalyv1.QueryPrometheusResponse{Data: make([]byte, responseBytes)}, nil
	})

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler.serve(w, r, memory) }))
	defer server.Close()

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, http.NoBody)
	require.NoError(t, err)

	response, err := server.Client().Do(request)
	require.NoError(t, err)

	defer response.Body.Close()

	memory.ObserveHeap(900, 1000)
	server.Close() // waits for the handler

	_, err = io.Copy(io.Discard, response.Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}
