package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJaegerUploadSizeLimit(t *testing.T) {
	base, _ := start(t)
	for spaces, want := range map[int]int{5 << 20: http.StatusOK, 16 << 20: http.StatusRequestEntityTooLarge} {
		code, body := call(t, http.MethodPost, base+"/jaeger/api/transform", strings.Repeat(" ", spaces)+`{"resourceSpans":[]}`)
		require.Equal(t, want, code, body)
		require.Contains(t, body, map[int]string{http.StatusOK: `"data":[]`, http.StatusRequestEntityTooLarge: "more than 16777216 bytes"}[want])
	}
}
