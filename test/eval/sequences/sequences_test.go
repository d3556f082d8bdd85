package sequences

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrefixSpanEqualsReferenceFiles(t *testing.T) {
	got, err := Run(t.Context(), "testdata", "")
	require.NoError(t, err)
	t.Log(got)
	require.Contains(t, got, "| 3560 / 3560, equal | 2017 / 2017, equal |")
	require.NotContains(t, got, "different")
}
