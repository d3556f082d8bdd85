package gateway

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/membudget"
)

// connWriter writes a response body to a connection.
type connWriter struct {
	http.ResponseWriter
	conn net.Conn
}

func (w connWriter) Write(b []byte) (int, error)        { return w.conn.Write(b) }
func (w connWriter) SetWriteDeadline(t time.Time) error { return w.conn.SetWriteDeadline(t) }

func TestUnreadResponseIsAbortedForAWaitingQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := membudget.New(400 << 20)
		largestQuery := func(ctx context.Context) error { return membudget.ReserveResponse(ctx, memory.MaxQueryBytes()) }

		result := make(chan error, 1)
		handler := reserveResponses(memory, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			err := memory.RunQuery(r.Context(), largestQuery)
			if err == nil {
				_, err = w.Write([]byte("trace"))
			}

			result <- err
		}))

		unread, _ := net.Pipe()
		go handler.ServeHTTP(connWriter{conn: unread}, httptest.NewRequest(http.MethodGet, "/", nil))

		synctest.Wait()

		require.NoError(t, memory.RunQuery(t.Context(), largestQuery))
		require.ErrorIs(t, <-result, os.ErrDeadlineExceeded)
	})
}

func TestSlowEncodingDoesNotAbortAResponse(t *testing.T) {
	w := &reclaimableWriter{ResponseWriter: httptest.NewRecorder(), abort: func() { t.Error("aborted") }}

	_, err := w.Write([]byte("{"))
	require.NoError(t, err)

	for range 2 * maxBlockedSeconds {
		w.reclaim()
	}
}
