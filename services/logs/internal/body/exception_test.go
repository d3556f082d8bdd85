package body

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStackTraceReplacesMissingExceptionType(t *testing.T) {
	attributes := map[string]string{}
	get := func(key string) string { return attributes[key] }
	require.Equal(t, "failed", WithException("failed", get))

	attributes["exception.stacktrace"] = "a.E\n\tat a.B.c"
	require.Equal(t, "failed\na.E\n\tat a.B.c", WithException("failed", get))

	attributes["exception.type"] = "E"
	require.Equal(t, "failed\nexception.type=E", WithException("failed", get))
}
