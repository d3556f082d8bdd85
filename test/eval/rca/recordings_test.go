package rca

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

func TestTestbedRecordingsCoverTwelveFaultTypes(t *testing.T) {
	t.Chdir("../..")

	faultTypes := map[string]bool{}

	for _, dir := range []string{examplesDir, testbedDir} {
		paths, err := filepath.Glob(dir + "/*/truth.json")
		require.NoError(t, err)

		for _, path := range paths {
			text, err := os.ReadFile(path)
			require.NoError(t, err)

			var truth grade.Truth
			require.NoError(t, json.Unmarshal(text, &truth))

			for _, fault := range truth.Faults {
				faultTypes[fault.Kind] = true
			}
		}
	}

	require.GreaterOrEqual(t, len(faultTypes), 12)
}
