package truncate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRuneBoundary(t *testing.T) {
	for n, want := range []string{"", "a", "a", "aé", "aé"} {
		require.Equal(t, want, Prefix("aé", n))
		require.Equal(t, want, Valid("aé", n))
	}
}

func TestInvalidBytes(t *testing.T) {
	require.Equal(t, "a\xffb", Prefix("a\xffbc", 3))
	require.Equal(t, "ab", Valid("a\xffbc", 3))
}
