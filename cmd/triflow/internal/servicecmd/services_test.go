package servicecmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestMissingStatisticsDifferFromNoRequests(t *testing.T) {
	require.Equal(t, []string{"web", "-", "-", "-", "-", "-", "-"}, redCells(nil, "web"))
	require.Equal(t, []string{"web", "0", "0.00/s", "0.0 %", "-", "-", "-"}, redCells(new(assemblyv1.Red), "web"))
}
