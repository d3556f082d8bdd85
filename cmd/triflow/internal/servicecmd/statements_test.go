package servicecmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestFormatStatements(t *testing.T) {
	var resp assemblyv1.ListStatementsResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"traces": {"traces": 40}, "statements": [
		{"text": "SELECT id FROM orders WHERE ref = ?", "calls": 20, "failedCalls": 1, "seconds": 3, "maxDuration": "0.4s"}]}`), &resp))

	require.Equal(t, `TOTAL  CALLS  FAILED  MEAN   MAX    STATEMENT
3s     20     1       150ms  400ms  SELECT id FROM orders WHERE ref = ?

Estimated from the latest 40 stored traces. A sampling policy can hide statements.
`, formatStatements(&resp))
}
