package receiver

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/diskspace"
)

func TestFullDiskIsReportedAfterTheBodyIsRead(t *testing.T) {
	rcv := newReceiver(t, smallConfig(), func(d *Deps) { d.DiskErr = func() error { return diskspace.ErrFull } })
	body, w := bytes.NewReader(make([]byte, 50_000)), httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPost, "/v1/traces", body)
	r.Header.Set("Content-Type", "application/x-protobuf")
	rcv.ServeHTTP(w, r)

	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	require.Equal(t, "5", w.Header().Get("Retry-After"))
	require.Contains(t, w.Body.String(), "disk is full")
	require.Zero(t, body.Len())
}
