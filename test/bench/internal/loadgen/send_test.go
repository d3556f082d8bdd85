package loadgen

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

func TestClassifyGRPCError(t *testing.T) {
	for _, c := range []struct {
		code      codes.Code
		given     time.Duration
		want      time.Duration
		retryable bool
	}{
		{codes.Unavailable, 300 * time.Millisecond, 300 * time.Millisecond, true},
		{codes.Unavailable, 0, time.Second, true},
		{codes.ResourceExhausted, 300 * time.Millisecond, 300 * time.Millisecond, true},
		{codes.ResourceExhausted, 0, 0, false},
		{codes.InvalidArgument, 0, 0, false},
	} {
		s := status.New(c.code, "no")
		if c.given > 0 {
			var err error
			s, err = s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(c.given)})
			require.NoError(t, err)
		}
		var rejected *rejection
		require.Equal(t, c.retryable, errors.As(classifyGRPCError(s.Err()), &rejected), c.code)
		if c.retryable {
			require.Equal(t, c.want, rejected.delay)
		}
	}
}

func TestHTTPResponses(t *testing.T) {
	for name, c := range map[string]struct {
		code     int
		after    string
		response string
		want     func(t *testing.T, err error)
	}{
		"success":         {200, "", "", func(t *testing.T, err error) { require.NoError(t, err) }},
		"partial success": {200, "", "\x0a\x02\x08\x01", func(t *testing.T, err error) { require.ErrorContains(t, err, "partial success") }},
		"retry with delay": {503, "3", "", func(t *testing.T, err error) {
			var rejected *rejection
			require.ErrorAs(t, err, &rejected)
			require.Equal(t, 3*time.Second, rejected.delay)
		}},
		"retry without delay": {429, "", "", func(t *testing.T, err error) {
			var rejected *rejection
			require.ErrorAs(t, err, &rejected)
			require.Equal(t, time.Second, rejected.delay)
		}},
		"bad request": {400, "", "malformed", func(t *testing.T, err error) { require.ErrorContains(t, err, `"malformed"`) }},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				hasExpectedBody := err == nil && string(body) == "spans"
				if !hasExpectedBody || r.URL.Path != "/v1/traces" || r.Header.Get("Content-Encoding") != "zstd" {
					c.code = http.StatusTeapot
				}
				if c.after != "" {
					w.Header().Set("Retry-After", c.after)
				}
				w.WriteHeader(c.code)
				_, _ = io.WriteString(w, c.response)
			}))
			defer server.Close()

			to, err := Transport{HTTP: true, Encoding: "zstd"}.open(strings.TrimPrefix(server.URL, "http://"))
			require.NoError(t, err)
			defer to.close()
			c.want(t, to.send(t.Context(), []byte("spans")))
		})
	}
}
