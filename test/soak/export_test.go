package soak

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSequenceNumbersRoundTrip(t *testing.T) {
	for s := range numSignals {
		e, err := newExport(s, 3, 100)
		require.NoError(t, err)
		e.renumber(1 << 40)
		got, err := appendSequenceNumbers(nil, s, e.body)
		require.NoError(t, err)
		require.Equal(t, []uint64{1 << 40, 1<<40 + 1, 1<<40 + 2}, got)
		require.Greater(t, len(e.body), 300)
	}
}
