package system

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBannerPattern(t *testing.T) {
	output := "Triflow v1 is ready.\n  Home page  http://127.0.0.1:1\n  REST     http://127.0.0.1:1/api/v1/services (OpenAPI: /openapi.json)\n" +
		"  OTLP     127.0.0.1:2 over gRPC, http://127.0.0.1:3 over HTTP\n  Data     /tmp/x\n"
	require.Equal(t, []string{"http://127.0.0.1:1", "127.0.0.1:2", "http://127.0.0.1:3"}, regexp.MustCompile(bannerPattern).FindStringSubmatch(output)[1:])
	require.NotRegexp(t, bannerPattern, "Triflow v1 is ready.\n")
}
