package web_test

import (
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// The link of a fact finds the counted spans only if it searches every attribute from which a status is read.
func TestFactLinksSearchEveryStatusAttribute(t *testing.T) {
	source, err := os.ReadFile("src/model/difference.ts")
	require.NoError(t, err)

	for _, key := range slices.Concat(semconv.HTTPStatusCode.Keys(), semconv.RPCStatusCode.Keys()) {
		require.Contains(t, string(source), strconv.Quote(key))
	}
}
