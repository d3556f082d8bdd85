package rca

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTestbedRecordingsCoverTwelveFaultTypes(t *testing.T) {
	t.Chdir("../..")

	faultTypes := map[string]bool{}

	for _, c := range testbedSet().Cases {
		data, err := c.Load()
		require.NoError(t, err)

		for _, fault := range data.Truth.Faults {
			faultTypes[fault.Kind] = true
		}
	}

	require.GreaterOrEqual(t, len(faultTypes), 12)
}
